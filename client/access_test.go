package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
)

const token = "xpd_QWxsIHlvdXIgYmFzZSBhcmUgYmVsb25nIHRvIHVzIQ"

// serveTLS starts a TLS server. It returns the server's URL and a client configuration that trusts the server.
func serveTLS(t *testing.T, h http.HandlerFunc) (string, *tls.Config) {
	t.Helper()
	srv := httptest.NewUnstartedServer(h)
	srv.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	srv.StartTLS()
	t.Cleanup(srv.Close)
	pool := x509.NewCertPool()
	pool.AddCert(srv.Certificate())
	return srv.URL, &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS13}
}

func TestNewWith_guardsTheToken(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name, url, token string
		ok               bool
	}{
		{"https", "https://db1:8300", token, true},
		{"loopback", "http://127.0.0.1:8300", token, true},
		{"another loopback", "http://127.0.9.1:8300", token, true},
		{"loopback of IPv6", "http://[::1]:8300", token, true},
		{"loopback by name", "http://localhost:8300", token, true},
		{"http to a host", "http://db1:8300", token, false},
		{"http to an address", "http://10.0.0.1:8300", token, false},
		{"a name with the prefix localhost", "http://localhost.example:8300", token, false},
		{"a name with the prefix 127.0.0.1", "http://127.0.0.1.example:8300", token, false},
		{"two lines", "https://db1", token + "\n" + token, false},
		{"a trailing space", "https://db1", token + " ", false},
		{"http to a host without a token", "http://db1:8300", "", true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			_, err := client.NewWith([]string{"https://first", tt.url}, client.Options{Token: tt.token})
			if (err == nil) != tt.ok {
				t.Errorf("NewWith(%q) = %v, want ok %v", tt.url, err, tt.ok)
			}
			if err != nil && strings.Contains(err.Error(), token) {
				t.Errorf("the error shows the token: %v", err)
			}
		})
	}
}

func TestNewWith_wantsOneTLSConfiguration(t *testing.T) {
	t.Parallel()
	o := client.Options{HTTP: http.DefaultClient, TLS: &tls.Config{MinVersion: tls.VersionTLS13}}
	if _, err := client.NewWith([]string{"https://db1"}, o); err == nil {
		t.Error("NewWith() = nil, want an error: Options.TLS would be ignored")
	}
}

// The client sends the token with reads and with cluster changes.
func TestToken_isSent(t *testing.T) {
	t.Parallel()
	var got []string
	url, trust := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		got = append(got, r.Method+" "+r.Header.Get("Authorization"))
		_, _ = io.WriteString(w, `{}`)
	})
	c, err := client.NewWith([]string{url}, client.Options{TLS: trust, Token: token})
	if err != nil {
		t.Fatal(err)
	}
	_, layersErr := c.Layers(t.Context())
	_, changeErr := c.Switchover(t.Context(), "n2", "")
	if err := errors.Join(layersErr, changeErr); err != nil {
		t.Fatal(err)
	}
	want := []string{"GET Bearer " + token, "POST Bearer " + token}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("received %q, want %q", got, want)
	}
}

// By default, net/http would forward the token when it follows a redirect to another port of the same host.
func TestToken_doesNotFollowRedirects(t *testing.T) {
	t.Parallel()
	for _, code := range []int{http.StatusMovedPermanently, http.StatusFound, http.StatusTemporaryRedirect} {
		var redirected atomic.Int64
		otherServer := serve(t, func(http.ResponseWriter, *http.Request) { redirected.Add(1) })
		url, trust := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, otherServer+r.URL.Path, code)
		})
		c, err := client.NewWith([]string{url}, client.Options{TLS: trust, Token: token})
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.CreateLayer(t.Context(), "a", "user")
		if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != code || !strings.Contains(p.Detail, otherServer) {
			t.Errorf("%d: error = %v, want a problem that names %s", code, err, otherServer)
		}
		if redirected.Load() > 0 {
			t.Errorf("%d: the redirect was followed", code)
		}
	}
}

// The token appears in no error and in no formatted Client, because callers may log both.
func TestToken_isNotShown(t *testing.T) {
	t.Parallel()
	unauthorizedURL, trust := serveTLS(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, `{"type":"/problems/unauthorized","title":"No","status":401}`)
	})
	for _, url := range []string{unauthorizedURL, closedServerURL(), "http://localhost:0"} {
		c, err := client.NewWith([]string{url}, client.Options{TLS: trust, Token: token})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		_, failed := c.Layers(ctx)
		cancel()
		if failed == nil {
			t.Fatalf("Layers() at %s = nil, want an error", url)
		}
		for _, shown := range []string{failed.Error(), fmt.Sprintf("%#v", failed), fmt.Sprintf("%+v", c), fmt.Sprintf("%#v", c)} {
			if strings.Contains(shown, token) {
				t.Errorf("the token is shown: %s", shown)
			}
		}
	}
}

// A TLS configuration error is permanent, so the call fails without waiting for its deadline. A cluster change that
// fails this way is not reported as uncertain.
func TestCall_failsWhenAllNodesAreBarred(t *testing.T) {
	t.Parallel()
	url, trust := serveTLS(t, serveLayers)
	later := trust.Clone()
	later.Time = func() time.Time { return time.Now().AddDate(200, 0, 0) }
	foreign := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	plain := serve(t, serveLayers)
	port := url[strings.LastIndex(url, ":"):]
	tests := []struct {
		name, url string
		trust     *tls.Config
		bar       client.Bar
		says      string
	}{
		{"unknown certificate authority", url, foreign, client.BarAuthority, "certificate signed by unknown authority"},
		{"certificate for another host", "https://localhost" + port, trust, client.BarName, "certificate is valid for"},
		{"expired certificate", url, later, client.BarCertificate, "certificate has expired"},
		{"http to an https port", "http" + strings.TrimPrefix(url, "https"), trust, client.BarWantsTLS, "the node serves https, but the URL uses http"},
		{"https to an http port", "https" + strings.TrimPrefix(plain, "http"), trust, client.BarNoTLS, "the node serves http, but the URL uses https"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			// A long HedgeAfter prevents hedged requests on a slow machine.
			c, err := client.NewWith([]string{tt.url, tt.url}, client.Options{TLS: tt.trust, HedgeAfter: time.Minute})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			_, asked := c.Layers(ctx)
			_, changed := c.Switchover(ctx, "n2", "")
			for _, err := range []error{asked, changed} {
				b, ok := errors.AsType[*client.BarredError](err)
				if !ok || b.Bar != tt.bar || b.URL != tt.url || !strings.Contains(err.Error(), tt.says) {
					t.Errorf("error = %v, want a BarredError of kind %d for %s that contains %q", err, tt.bar, tt.url, tt.says)
				}
			}
			if errors.Is(changed, failover.ErrUncertain) {
				t.Errorf("error = %v, but the change was never sent", changed)
			}
			if ctx.Err() != nil {
				t.Error("the client retried until the context ended")
			}
			if got := c.Stats(); got.Failed != 1 || got.Retries != 1 {
				t.Errorf("Stats() = %+v, want one failed call that tried both nodes", got)
			}
		})
	}
}

// A call skips a node with an untrusted certificate and uses the next node.
func TestCall_skipsBarredNode(t *testing.T) {
	t.Parallel()
	untrusted, _ := serveTLS(t, serveLayers)
	plain := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"layers":[{"key":"a"}],"operation":{"id":7}}`)
	})
	c, err := client.NewWith([]string{untrusted, plain}, client.Options{TLS: &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Layers(t.Context()); err != nil {
		t.Errorf("Layers() = %v", err)
	}
	if op, err := c.Switchover(t.Context(), "n2", ""); err != nil || op.ID != 7 {
		t.Errorf("Switchover() = %+v, %v", op, err)
	}
}
