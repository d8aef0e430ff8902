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

// Pages get half of the places, and give way to servers but never the other way round.
func TestConnLimiter_browserClients(t *testing.T) {
	t.Parallel()
	c := newLimited(t, 8)
	for _, name := range []string{"s1", "s2"} {
		c.comes(name, addrOne, "")
		c.was(name, rankService)
	}
	for _, name := range []string{"p1", "p2", "p3", "p4"} {
		c.comes(name, addrOne, "")
		c.shows(name, rankBrowser, "", true)
	}
	c.comes("p5", addrOne, "")
	c.shows("p5", rankBrowser, "", false)
	c.ends("p1", http.StateIdle)
	c.shows("p5", rankBrowser, "p1", true)
	c.ends("p5", http.StateIdle)
	c.comes("s3", addrOne, "")
	c.was("s3", rankService)
	c.comes("s4", addrOne, "")
	c.shows("s4", rankService, "p5", true)
}

// pipes is a listener without a network, so that time can be simulated.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error { close(p); return nil }
func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

// A page has little time for its body, but as much as others to wait for a failover.
func TestListener_slowBodies(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		page *access.BrowserClient
		body string
		want time.Duration
	}{{&access.BrowserClient{}, "{", browserBodyTimeout}, {nil, "{", readTimeout}, {&access.BrowserClient{}, "{}", 15 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			ln, start, took := make(pipes), time.Now(), make(chan time.Duration)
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

// The daemon takes ids that are signed with the key of its secret, at the rate that it is given.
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
