package sitelink

import (
	"fmt"
	"hash/crc32"
	"net/http"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/siteterm"
)

// RejectIfSuperseded is middleware that reports the site's term. In an active site, it refuses the clients that have seen a later
// term. The refusals end when the site becomes the standby site, or removes the other site.
func RejectIfSuperseded(state func() *failover.State, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s := state()
		if s == nil || s.Site == nil || s.Site.Peer.Pairing == "" || !isFenced(r.URL.Path) {
			next.ServeHTTP(w, r)
			return
		}
		pair := crc32.ChecksumIEEE(fmt.Append(nil, s.SystemID, " ", s.Site.Peer.Pairing))
		own := siteterm.Term{Pair: strconv.FormatUint(uint64(pair), 16), Number: s.Site.Term}
		own.Write(w.Header())
		if s.IsStandbySite() || !siteterm.Read(r.Header).Supersedes(own) {
			next.ServeHTTP(w, r)
			return
		}
		p := problem.Problem{
			Kind:   problem.Kind{Slug: "unavailable", Title: "The other site was promoted", Status: http.StatusServiceUnavailable},
			Detail: "writes to this site would be lost: use the promoted site, or run pgctl site remove in this site if you have discarded the promoted site",
		}
		_ = p.Write(w) // A write error means that the client has disconnected.
	})
}

// isFenced reports whether a route serves applications. The routes of DBAs and of other nodes must work in both sites.
func isFenced(path string) bool {
	return strings.HasPrefix(path, "/ofrep/") ||
		strings.HasPrefix(path, "/v1/") && !strings.HasPrefix(path, "/v1/cluster") && !strings.HasPrefix(path, "/v1/node/")
}
