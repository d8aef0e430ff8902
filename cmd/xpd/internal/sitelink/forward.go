package sitelink

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

// responseTimeout is the time that a client gets to read a forwarded response.
const responseTimeout = 30 * time.Second

// Forwarder sends a standby site's changes to the primary's node, so that their transactions hold no locks across the link.
// Local serves all other requests. Local can also serve a change, because the connection pools reach the other site, and
// does so if no primary is known or its node refuses the connection.
type Forwarder struct {
	Link      *Link
	Local     http.Handler
	Guard     *access.Guard
	Transport http.RoundTripper
	Secure    bool // the nodes use HTTPS
}

// isForwardable reports whether r may need a transaction with several round trips.
func isForwardable(r *http.Request) bool {
	path, isAPI := strings.CutPrefix(r.URL.Path, "/v1/")
	if !isAPI || path == "events" || slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodOptions}, r.Method) {
		return false
	}
	local := []string{"treatments", "exposures", "explain", "power", "cluster", "node", "access", "notify"}
	return !slices.ContainsFunc(local, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
}

// servesApplications reports whether path belongs to the API of applications, and not to the control of the cluster.
func servesApplications(path string) bool {
	isControl := strings.HasPrefix(path, "/v1/cluster") || strings.HasPrefix(path, "/v1/node")
	return !isControl && (strings.HasPrefix(path, "/v1/") || strings.HasPrefix(path, "/ofrep/"))
}

func (f Forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s, _ := f.Link.State()
	if !s.IsStandbySite() {
		f.Local.ServeHTTP(w, r)
		return
	}
	switch m, known := s.MemberOfAnySite(s.Site.Source.Node); {
	case s.Site.Removed && servesApplications(r.URL.Path): // The flags would stay outdated forever, so clients must try another node.
		p := problem.Problem{
			Kind:   problem.Kind{Slug: "removed", Title: "The site was removed from the cluster", Status: http.StatusServiceUnavailable},
			Detail: "this site no longer receives changes: send requests to site " + s.Site.Peer.Name,
		}
		_ = p.Write(w) // A write error means that the client has disconnected.
	case s.Site.Source.Open && known && isForwardable(r) && !f.Guard.Forwarded(r):
		f.forward(w, r, m)
	default:
		f.Local.ServeHTTP(w, r)
	}
}

func (f Forwarder) forward(w http.ResponseWriter, r *http.Request, to pgcluster.Member) {
	ctx, cancel := context.WithCancel(certs.Expect(r.Context(), to.ID))
	defer cancel()
	go poll.Every(ctx, longPoll, 1, func(context.Context) {
		if !f.Link.reaches(to.ID) {
			cancel()
		}
	})
	var connected atomic.Bool
	out := r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}))
	out.Body = io.NopCloser(r.Body) // Local needs the body if there is no connection.
	// The server's deadline is short until a local handler has authorized the request. The console's requests have no deadline.
	extendDeadline := func() { _ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(responseTimeout)) }
	proxy := httputil.ReverseProxy{
		Transport: f.Transport, ErrorLog: slog.NewLogLogger(f.Link.Logger.Handler(), slog.LevelDebug),
		Rewrite: func(p *httputil.ProxyRequest) {
			if p.Out.URL.Scheme, p.Out.URL.Host = "http", to.HTTPAddr(); f.Secure {
				p.Out.URL.Scheme = "https"
			}
			p.Out.Header["X-Forwarded-For"] = r.Header["X-Forwarded-For"] // The receiver trusts it only for a configured proxy.
			f.Guard.Forward(p.Out, r)
		},
		ModifyResponse: func(*http.Response) error {
			extendDeadline()
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) {
			if extendDeadline(); !connected.Load() {
				f.Local.ServeHTTP(w, r)
				return
			}
			p := problem.Problem{
				Kind:   problem.Kind{Slug: "unavailable", Title: "The active site did not respond", Status: http.StatusServiceUnavailable},
				Detail: "the connection to the active site was lost, so the request may or may not have taken effect",
			}
			_ = p.Write(w) // A write error means that the client has disconnected.
		},
	}
	proxy.ServeHTTP(w, out)
}
