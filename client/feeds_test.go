package client_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/xpd-platform/xpd/client"
)

func TestFeedsAndSinks_doNotRetryRefusals(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		status := http.StatusForbidden
		if asked.Add(1) > 4 { // A different status exposes a client that retries.
			status = http.StatusBadRequest
		}
		w.WriteHeader(status)
	}))
	defer node.Close()
	c, err := client.New([]string{node.URL}, nil)
	if err != nil {
		t.Fatal(err)
	}
	feeds := c.Feeds()
	_, errList := feeds.List(t.Context())
	_, errGet := feeds.Get(t.Context(), "a")
	_, errRejects := feeds.Rejects(t.Context(), "a", 0)
	_, errSinks := c.Sinks().List(t.Context())
	for _, err := range []error{errList, errGet, errRejects, errSinks} {
		if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != http.StatusForbidden {
			t.Errorf("got %v, want the 403 of the first response", err)
		}
	}
}
