package conformance

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
)

// balancerTimeoutMS is shorter than the second that Retry-After requests, so an SDK cannot simply wait.
const balancerTimeoutMS = 850

// startBalancer returns the URL of a proxy that balances connections, not requests. The first connection leads to a broken edge, on
// which fail handles every request. All other connections lead to target.
func startBalancer(t *testing.T, target string, fail http.HandlerFunc) string {
	t.Helper()
	edge := testkit.Must(url.Parse(target))(t)
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(edge) }}
	var choose sync.Once
	var broken string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if choose.Do(func() { broken = r.RemoteAddr }); r.RemoteAddr == broken {
			fail(w, r)
		} else {
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// An application knows only a load balancer. One failure neither gives a user the defaults nor opens the circuit breaker.
func testBalancer(t *testing.T, f *fixture) {
	t.Helper()
	for name, fail := range map[string]http.HandlerFunc{
		"starting edge": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "1")
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = w.Write([]byte(`{"type": "/problems/unavailable", "status": 503}`))
		},
		"gateway timeout": func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", http.StatusGatewayTimeout) },
		"reset": func(w http.ResponseWriter, _ *http.Request) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_ = conn.(*net.TCPConn).SetLinger(0)
				_ = conn.Close()
			}
		},
	} {
		for _, language := range slices.Concat(languages, []string{"asyncio"}) {
			t.Run(name+"/"+language, func(t *testing.T) {
				d := startDriver(t, language, config{Addresses: []string{startBalancer(t, f.edge.URL, fail)}, TimeoutMS: balancerTimeoutMS})
				show(t, d, f.newUser())
				show(t, d, f.newUser())
				flush(t, d, 0)
			})
		}
	}
}
