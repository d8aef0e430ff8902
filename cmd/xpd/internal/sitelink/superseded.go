package sitelink

import (
	"fmt"
	"hash/crc32"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/siteterm"
)

// RejectIfSuperseded is middleware that reports the site's term. In an active site, it refuses the clients that have seen a later
// term. The refusals end when the site becomes the standby site, or removes the other site.
func RejectIfSuperseded(state func() *failover.State, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isFenced(r.URL.Path) {
			next.ServeHTTP(w, r)
			return
		}
		s, seen := state(), siteterm.Read(r.Header)
		switch {
		case !admitClient(w, s, seen):
		case seen.Pair == "" || seen == termOf(s):
			next.ServeHTTP(w, r)
		default: // A starting node learns its term only while the request waits for the primary.
			fenced := &fencedWriter{ResponseWriter: w, admit: sync.OnceValue(func() bool { return admitClient(w, state(), seen) })}
			next.ServeHTTP(fenced, r)
			fenced.admit()
		}
	})
}

// termOf returns the site's term, or the zero value if the site has no other site. s may be nil.
func termOf(s *failover.State) siteterm.Term {
	if s == nil || s.Site == nil || s.Site.Peer.Pairing == "" {
		return siteterm.Term{}
	}
	pair := crc32.ChecksumIEEE(fmt.Append(nil, s.SystemID, " ", s.Site.Peer.Pairing))
	return siteterm.Term{Pair: strconv.FormatUint(uint64(pair), 16), Number: s.Site.Term}
}

// admitClient adds the site's term to the response. If the site must refuse a client that has seen the given term, admitClient
// writes the refusal and returns false.
func admitClient(w http.ResponseWriter, s *failover.State, seen siteterm.Term) bool {
	own := termOf(s)
	if own.Pair == "" {
		return true
	}
	own.Write(w.Header())
	if s.IsStandbySite() || !seen.Supersedes(own) {
		return true
	}
	for _, name := range []string{"Content-Encoding", "Content-Length", "ETag"} { // These headers describe the discarded response.
		w.Header().Del(name)
	}
	p := problem.Problem{
		Kind:   problem.Kind{Slug: "unavailable", Title: "The other site was promoted", Status: http.StatusServiceUnavailable},
		Detail: "writes to this site would be lost: use the promoted site, or run pgctl site remove in this site if you have discarded the promoted site",
	}
	_ = p.Write(w) // A write error means that the client has disconnected.
	return false
}

// fencedWriter discards a response unless admit returns true. The request may have changed this site's data, but the client gets no
// acknowledgment, and so repeats the request in the promoted site.
type fencedWriter struct {
	http.ResponseWriter

	admit func() bool
}

func (w *fencedWriter) WriteHeader(status int) {
	if w.admit() {
		w.ResponseWriter.WriteHeader(status)
	}
}

func (w *fencedWriter) Write(p []byte) (int, error) {
	if !w.admit() {
		return len(p), nil
	}
	return w.ResponseWriter.Write(p)
}

// Flush implements http.Flusher.
func (w *fencedWriter) Flush() {
	w.admit()
	_ = http.NewResponseController(w.ResponseWriter).Flush() // The next write reports the error.
}

// Unwrap lets an http.ResponseController set deadlines.
func (w *fencedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// isFenced reports whether a route serves applications. The routes of DBAs and of other nodes must work in both sites.
func isFenced(path string) bool {
	return strings.HasPrefix(path, "/ofrep/") ||
		strings.HasPrefix(path, "/v1/") && !strings.HasPrefix(path, "/v1/cluster") && !strings.HasPrefix(path, "/v1/node/")
}
