package client_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
)

// A load balancer keeps its existing connections to a hung host, but routes new connections to a healthy host. The
// client knows only the load balancer's address, so it must open a new connection.
func TestCall_abandonsHungConnections(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(*client.Client) func(context.Context) error{
		"treatment request": treatmentsCall,
		"write request": func(c *client.Client) func(context.Context) error {
			return func(ctx context.Context) error {
				_, err := c.CreateLayer(ctx, "checkout", "user")
				return err
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClientWithHungConnections(t)
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second) // shorter than the timeout of one attempt
			defer cancel()
			for i := range 5 {
				if err := call(c)(ctx); err != nil {
					t.Fatalf("call %d: %v", i, err)
				}
			}
		})
	}
}

// newClientWithHungConnections returns a client with 30 pooled connections that never respond. New connections work.
func newClientWithHungConnections(t *testing.T) *client.Client {
	t.Helper()
	const pooled = 30
	type numberKey struct{}
	var connections, hung atomic.Int64
	var all sync.WaitGroup
	all.Add(pooled)
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.URL.Path == "/fill" {
			all.Done()
			all.Wait()
		} else if r.Context().Value(numberKey{}).(int64) <= hung.Load() {
			<-r.Context().Done()
		}
		_, _ = io.WriteString(w, "{}")
	}))
	srv.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, numberKey{}, connections.Add(1))
	}
	srv.Start()
	t.Cleanup(srv.Close)
	hc := &http.Client{Transport: client.NewTransport(nil)}
	t.Cleanup(hc.CloseIdleConnections)
	var fill sync.WaitGroup
	for range pooled {
		fill.Go(func() {
			resp, err := hc.Get(srv.URL + "/fill")
			if err != nil {
				t.Error(err)
				all.Done()
				return
			}
			defer resp.Body.Close()
			_, _ = io.Copy(io.Discard, resp.Body)
		})
	}
	fill.Wait()
	hung.Store(connections.Load())
	c, err := client.New([]string{srv.URL}, hc)
	if err != nil {
		t.Fatal(err)
	}
	return c
}
