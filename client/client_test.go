package client_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
)

// serve returns the URL of a server that runs h for every request.
func serve(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)
	return srv.URL
}

// closedServerURL returns the URL of a server that no longer listens.
func closedServerURL() string {
	srv := httptest.NewServer(http.NotFoundHandler())
	defer srv.Close()
	return srv.URL
}

// newClient returns a client that sends no hedged requests, even on a busy machine.
func newClient(t *testing.T, urls ...string) *client.Client {
	t.Helper()
	c, err := client.NewWith(urls, client.Options{HedgeAfter: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func serveLayers(w http.ResponseWriter, _ *http.Request) {
	_, _ = io.WriteString(w, `{"layers":[{"key":"a"}]}`)
}

func TestNew_refuses(t *testing.T) {
	t.Parallel()
	for _, urls := range [][]string{nil, {""}, {"127.0.0.1:8300"}, {"http://ok:1", "ftp://x"}, {"http://"}, {"http://a b"}} {
		if _, err := client.New(urls, nil); err == nil {
			t.Errorf("New(%q) = nil, want an error", urls)
		}
	}
}

// When the first node fails, the call succeeds on the next node and the caller sees no error.
func TestCall_triesNextNode(t *testing.T) {
	t.Parallel()
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(code)
		}
	}
	tests := map[string]string{
		"connection refused": closedServerURL(),
		"node overloaded":    serve(t, status(http.StatusServiceUnavailable)),
		"bad gateway":        serve(t, status(http.StatusBadGateway)),
		"crash before the response": serve(t, func(http.ResponseWriter, *http.Request) {
			panic(http.ErrAbortHandler)
		}),
		"crash during the response": serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "100")
			_, _ = io.WriteString(w, `{"layers":[`)
			panic(http.ErrAbortHandler)
		}),
	}
	for name, broken := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClient(t, broken, serve(t, serveLayers))
			for range 3 {
				layers, err := c.Layers(t.Context())
				if err != nil || len(layers) != 1 || layers[0].Key != "a" {
					t.Fatalf("Layers() = %+v, %v", layers, err)
				}
			}
			// Only the first call tried the broken node, because the client keeps using the node that responded.
			if got, want := c.Stats(), (client.Stats{Calls: 3, Retries: 1}); got != want {
				t.Errorf("Stats() = %+v, want %+v", got, want)
			}
		})
	}
}

// The first node fails after it has read part of the body. The retry must send the whole body.
func TestCall_sendsTheWholeRequestAgain(t *testing.T) {
	t.Parallel()
	var bodies []string
	broken := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadFull(r.Body, make([]byte, 5))
		panic(http.ErrAbortHandler)
	})
	c := newClient(t, broken, serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies = append(bodies, r.Header.Get("Content-Type")+" "+string(body))
		_, _ = io.WriteString(w, `{"key":"a","unit_type":"user"}`)
	}))
	if _, err := c.CreateLayer(t.Context(), "a", "user"); err != nil {
		t.Fatal(err)
	}
	if want := `application/json {"key":"a","unit_type":"user"}`; len(bodies) != 1 || bodies[0] != want {
		t.Errorf("received %q, want %q once", bodies, want)
	}
}

// A request that the server rejects is not retried, and the caller receives the problem details.
func TestCall_doesNotRepeatARefusal(t *testing.T) {
	t.Parallel()
	for _, code := range []int{400, 404, 409, 412, 413, 422, 428, 500} {
		var served atomic.Int64
		h := func(w http.ResponseWriter, _ *http.Request) {
			served.Add(1)
			w.WriteHeader(code)
			_, _ = io.WriteString(w, `{"type":"/problems/x","title":"No","status":1,"detail":"because","field":"unit.id"}`)
		}
		c := newClient(t, serve(t, h), serve(t, h))
		_, err := c.Layers(t.Context())
		p, ok := errors.AsType[*client.Problem](err)
		if !ok || p.Status != code || p.Type != "/problems/x" || p.Field != "unit.id" || p.Detail != "because" {
			t.Errorf("%d: error = %#v, want the problem", code, err)
		}
		if served.Load() != 1 || c.Stats().Retries != 0 {
			t.Errorf("%d: sent %d times, %+v, want once", code, served.Load(), c.Stats())
		}
	}
}

func TestCall_explainsNonXPDResponses(t *testing.T) {
	t.Parallel()
	c := newClient(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "<html>no</html>", http.StatusForbidden)
	}))
	_, err := c.Layers(t.Context())
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != 403 || !strings.Contains(err.Error(), "<html>no") {
		t.Errorf("error = %v, want a problem with status 403 and the text", err)
	}
}
