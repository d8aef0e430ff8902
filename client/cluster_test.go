package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
)

// A node that was removed from the cluster has not applied the change, so the client tries the next node.
func TestClient_changeSkipsRemovedNode(t *testing.T) {
	t.Parallel()
	serve := func(status int, kind, body string) string {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", kind)
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}))
		t.Cleanup(srv.Close)
		return srv.URL
	}
	removed := serve(http.StatusServiceUnavailable, "application/problem+json",
		`{"type": "/problems/removed", "title": "The node is no part of the cluster any more", "status": 503}`)
	member := serve(http.StatusAccepted, "application/json", `{"operation": {"id": 7}}`)
	c, err := client.New([]string{removed, member}, nil)
	if err != nil {
		t.Fatal(err)
	}
	op, err := c.Switchover(t.Context(), "n2", "")
	if err != nil || op.ID != 7 {
		t.Errorf("Switchover() = %+v, %v, want operation 7", op, err)
	}
}

// leaderlessTransport simulates nodes that take 700 ms to respond to a cluster change. Node b accepts the change, and
// all other nodes report that there is no leader.
type leaderlessTransport struct{}

func (leaderlessTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Path == "/healthz" {
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody, Request: req}, nil
	}
	select {
	case <-req.Context().Done():
		return nil, req.Context().Err()
	case <-time.After(700 * time.Millisecond):
	}
	if req.URL.Host == "b" {
		return &http.Response{StatusCode: http.StatusAccepted, Body: io.NopCloser(strings.NewReader(`{"operation": {"id": 7}}`)), Request: req}, nil
	}
	return &http.Response{
		StatusCode: http.StatusServiceUnavailable, Header: http.Header{"Content-Type": {"application/problem+json"}},
		Body: io.NopCloser(strings.NewReader(`{"type": "/problems/no-leader", "title": "nobody leads", "status": 503}`)), Request: req,
	}, nil
}

// If the deadline interrupts a cluster change, the outcome is uncertain. So while every response confirms that nothing
// changed, the client starts no attempt that the deadline could interrupt.
func TestClient_changeStopsAtFirstResponse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, err := client.New([]string{"http://a"}, &http.Client{Transport: leaderlessTransport{}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, err = c.Switchover(ctx, "n2", "")
		if p, ok := errors.AsType[*client.Problem](err); !ok || p.Type != "/problems/no-leader" ||
			!errors.Is(err, context.DeadlineExceeded) || errors.Is(err, failover.ErrUncertain) {
			t.Errorf("Switchover() = %v, want the deadline error and the no-leader problem", err)
		}
	})
}

// The client tries every node once, even if the deadline is short.
func TestClient_changeAsksEveryNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, err := client.New([]string{"http://a", "http://b"}, &http.Client{Transport: leaderlessTransport{}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		if op, err := c.Switchover(ctx, "n2", ""); err != nil || op.ID != 7 {
			t.Errorf("Switchover() = %+v, %v, want operation 7", op, err)
		}
	})
}
