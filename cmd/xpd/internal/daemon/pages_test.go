package daemon

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
)

// Browser clients get at most half of the connections. Servers can evict browsers, but browsers never evict servers.
func TestConnLimiter_browserClients(t *testing.T) {
	t.Parallel()
	c := newLimiterFixture(t, 8)
	for _, name := range []string{"s1", "s2"} {
		c.openConn(name, addrOne, "")
		c.completeAuthorizedRequest(name, rankService)
	}
	for _, name := range []string{"p1", "p2", "p3", "p4"} {
		c.openConn(name, addrOne, "")
		c.startAuthorizedRequest(name, rankBrowser, "", true)
	}
	c.openConn("p5", addrOne, "")
	c.startAuthorizedRequest("p5", rankBrowser, "", false)
	c.setState("p1", http.StateIdle)
	c.startAuthorizedRequest("p5", rankBrowser, "p1", true)
	c.setState("p5", http.StateIdle)
	c.openConn("s3", addrOne, "")
	c.completeAuthorizedRequest("s3", rankService)
	c.openConn("s4", addrOne, "")
	c.startAuthorizedRequest("s4", rankService, "p5", true)
}

// pipeListener is an in-memory listener, so that a test can use simulated time.
type pipeListener chan net.Conn

func (p pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (p pipeListener) Close() error { close(p); return nil }
func (pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// A browser client has a short timeout for its body, but can wait for a failover as long as other clients.
func TestListener_slowBodies(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		page *access.BrowserClient
		body string
		want time.Duration
	}{{&access.BrowserClient{}, "{", browserBodyTimeout}, {nil, "{", readTimeout}, {&access.BrowserClient{}, "{}", 15 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			ln, start, took := make(pipeListener), time.Now(), make(chan time.Duration)
			l := listener{ln: ln, maxConns: 8, handler: func() http.Handler {
				return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					admit(r.Context(), access.Principal{Browser: tt.page})
					if _, err := io.ReadAll(r.Body); err == nil {
						select {
						case <-r.Context().Done():
						case <-time.After(15 * time.Second):
						}
					}
					took <- time.Since(start)
				})
			}}
			ended := make(chan error)
			go func() { ended <- l.serve(t.Context(), time.Minute, slog.New(slog.DiscardHandler)) }()
			t.Cleanup(func() {
				if err := <-ended; err != nil {
					t.Error(err)
				}
			})
			browser, server := net.Pipe()
			defer browser.Close()
			ln <- server
			fmt.Fprint(browser, "POST / HTTP/1.1\r\nHost: xpd\r\nContent-Length: 2\r\n\r\n"+tt.body)
			if got := <-took; got != tt.want {
				t.Errorf("page %v with the body %s: ended after %v, want %v", tt.page != nil, tt.body, got, tt.want)
			}
		})
	}
}

// The daemon accepts user tokens that are signed with the key derived from its secret, and applies the configured rate
// limit.
func TestHandler_signedPages(t *testing.T) {
	t.Parallel()
	shop := access.Entry{Name: "shop", Roles: []access.Role{access.RoleAssign, access.RoleIngest}, Hash: "sha256:" + strings.Repeat("0", 64)}
	file := filepath.Join(t.TempDir(), "tokens")
	if err := access.Add(t.Context(), file, shop); err != nil {
		t.Fatal(err)
	}
	d, now := newDaemon(t, func(o *Options) { o.TokenFile, o.PageRate = file, 1 }), time.Now()
	d.guard.Now = func() time.Time { return now }
	key, errKey := access.SigningKey(d.Secret, shop)
	token, err := client.SignUnit(key, now.Add(time.Hour), client.Unit{Type: "user", ID: "ann"})
	if err := errors.Join(errKey, err); err != nil {
		t.Fatal(err)
	}
	h, got := d.handler(), map[int]int{}
	for range 26 {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v1/treatments", strings.NewReader(`{"unit":{"type":"user","id":"bob"}}`))
		r.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
		h.ServeHTTP(w, r)
		got[w.Code]++
	}
	if got[http.StatusForbidden] != 25 || got[http.StatusTooManyRequests] != 1 {
		t.Errorf("answers about another unit, by status: %v", got)
	}
}
