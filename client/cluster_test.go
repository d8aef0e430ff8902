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

// A node that was removed has done nothing: the next one is asked.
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

// leaderless is a transport whose nodes take most of a second to answer a change, and but for b
// say that nobody leads.
type leaderless struct{}

func (leaderless) RoundTrip(req *http.Request) (*http.Response, error) {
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

// A change that is cut off may have been made. While every answer says that it was not, no
// other attempt is begun that the deadline could cut off.
func TestClient_changeStopsAtFirstResponse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, err := client.New([]string{"http://a"}, &http.Client{Transport: leaderless{}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, err = c.Switchover(ctx, "n2", "")
		if p, ok := errors.AsType[*client.Problem](err); !ok || p.Type != "/problems/no-leader" ||
			!errors.Is(err, context.DeadlineExceeded) || errors.Is(err, failover.ErrUncertain) {
			t.Errorf("Switchover() = %v, want the deadline and that nobody leads", err)
		}
	})
}

// However little time there is, every node is asked once.
func TestClient_changeAsksEveryNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, err := client.New([]string{"http://a", "http://b"}, &http.Client{Transport: leaderless{}})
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
