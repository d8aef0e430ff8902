package edge

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

const (
	maxForwardedBody = 1 << 20                // the largest body that a node accepts on the forwarded routes
	attemptTimeout   = 5 * time.Second        // how long one node may take to begin its response
	slowAttempt      = 200 * time.Millisecond // if the caller gives up after this long, the next request starts at another node
)

// forwardReason says why a request is passed to a node unchanged. It is a metric label.
type forwardReason string

const (
	servedLocally  forwardReason = ""
	reasonBrowser  forwardReason = "browser"       // the request has a browser's token or an Origin header
	reasonToken    forwardReason = "unknown_token" // the edge's token file lacks the token, which the cluster may know
	reasonNotLocal forwardReason = "not_local"     // the edge requires no token, and the request may come from another host
)

// chooseForwardReason returns servedLocally if the edge can authorize or refuse r itself. Only nodes can verify signed user tokens,
// know the cluster's tokens and allowed origins, and apply the rate limits for browsers. tokens is nil if the edge requires no token.
func chooseForwardReason(r *http.Request, tokens *access.Tokens) forwardReason {
	token := callerToken(r)
	switch {
	case r.Method == http.MethodOptions, access.IsSigned(token), r.URL.RawQuery != "" && r.URL.Query().Has("token"):
		return reasonBrowser
	case tokens == nil && len(r.Header["Origin"]) > 0:
		return reasonBrowser
	case tokens == nil && (len(r.Header["X-Forwarded-For"]) > 0 || len(r.Header["Forwarded"]) > 0 || hasForeignHost(r)):
		return reasonNotLocal
	case tokens == nil || token == "":
		return servedLocally
	}
	switch roles := tokens.Roles(token, time.Now()); {
	case roles == nil:
		return reasonToken
	case access.Has(roles, access.RolePage):
		return reasonBrowser
	}
	return servedLocally
}

// callerToken returns the token in the headers of r, or "". OpenFeature providers may send it as X-API-Key.
func callerToken(r *http.Request) string {
	if key := r.Header.Get("X-Api-Key"); key != "" && strings.HasPrefix(r.URL.Path, ofrepPrefix) {
		return key
	}
	_, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return token
}

// hasForeignHost reports whether a request over TCP names a host other than localhost or an IP address, as after DNS rebinding.
func hasForeignHost(r *http.Request) bool {
	if _, isUnix := r.Context().Value(http.LocalAddrContextKey).(*net.UnixAddr); isUnix {
		return false
	}
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if strings.EqualFold(host, "localhost") {
		return false
	}
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err != nil
}

// newForwarder returns a reverse proxy to the nodes. It passes on the caller's credentials, and never adds the edge's token.
// If keepForeignHost is set, the node sees a suspicious Host header, and can apply its own check against DNS rebinding.
func newForwarder(nodes []string, transport http.RoundTripper, keepForeignHost bool, logger *slog.Logger) (http.Handler, error) {
	failover := &failoverTransport{next: transport}
	for _, node := range nodes {
		u, err := url.Parse(strings.TrimSuffix(node, "/"))
		if err != nil {
			return nil, fmt.Errorf("--server: %w", err)
		}
		failover.nodes = append(failover.nodes, u)
	}
	proxy := &httputil.ReverseProxy{
		Transport: failover,
		ErrorLog:  slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.Header["X-Forwarded-For"] = r.In.Header["X-Forwarded-For"]
			// A caller on this host is a proxy, which has already added the visitor's address.
			if peer, err := netip.ParseAddrPort(r.In.RemoteAddr); err == nil && !peer.Addr().IsLoopback() {
				r.SetXForwarded()
			}
			if !keepForeignHost || !hasForeignHost(r.In) {
				r.Out.Host = ""
			}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			p := problem.Classify(unavailableError{"the edge forwards this request to a node, and no node responded; it is safe to retry"})
			if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
				p = &problem.Problem{Kind: problem.TooLarge(), Detail: fmt.Sprintf("the body exceeds this route's limit of %d bytes", tooLarge.Limit)}
			}
			_ = p.Write(w) // A problem can always be encoded.
		},
	}
	return problem.Limit(maxForwardedBody)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet { // An event stream outlasts the server's write timeout.
			_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // Fails only on a closed connection.
		}
		proxy.ServeHTTP(w, r)
	})), nil
}

// failoverTransport tries each node once, starting with the node that last responded. Repeating a request is safe, because
// all routes of an edge are idempotent.
type failoverTransport struct {
	nodes     []*url.URL
	next      http.RoundTripper
	preferred atomic.Int64 // an index into nodes
}

// RoundTrip implements http.RoundTripper. It returns the last node's result if every node fails.
func (t *failoverTransport) RoundTrip(r *http.Request) (resp *http.Response, err error) {
	var body []byte
	if r.Body != nil {
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
	}
	first, count := t.preferred.Load(), int64(len(t.nodes))
	for tried := int64(0); ; tried++ {
		node, began := (first+tried)%count, time.Now()
		resp, err = t.attempt(r, t.nodes[node], body)
		if err == nil && resp.StatusCode != http.StatusBadGateway && resp.StatusCode != http.StatusServiceUnavailable {
			return resp, nil
		}
		callerLeft := r.Context().Err() != nil
		if !callerLeft || time.Since(began) >= slowAttempt {
			t.preferred.CompareAndSwap(node, (node+1)%count)
		}
		if callerLeft || tried == count-1 {
			return resp, err
		}
		if err == nil {
			_ = resp.Body.Close() // The next node's response replaces this one.
		}
	}
}

// attempt sends r to one node. The timeout covers only the response header, because the body can be an event stream.
func (t *failoverTransport) attempt(r *http.Request, node *url.URL, body []byte) (*http.Response, error) {
	ctx, cancel := context.WithCancel(r.Context()) // The context also ends with the request.
	defer time.AfterFunc(attemptTimeout, cancel).Stop()
	out := r.Clone(ctx)
	out.URL.Scheme, out.URL.Host, out.URL.Path = node.Scheme, node.Host, node.Path+r.URL.Path
	if out.URL.RawPath != "" {
		out.URL.RawPath = node.EscapedPath() + out.URL.RawPath
	}
	if len(body) > 0 {
		out.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
		out.Body = io.NopCloser(bytes.NewReader(body))
	}
	out.Header["Idempotency-Key"] = nil // Lets net/http repeat the request if an idle connection was closed. No header is sent.
	return t.next.RoundTrip(out)
}
