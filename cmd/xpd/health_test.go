package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

func TestHealth(t *testing.T) {
	t.Parallel()
	var isReady atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/ready" || !isReady.Load() {
			http.Error(w, "no primary", http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	check := func() error {
		var out strings.Builder
		return run(t.Context(), []string{"health", "--address", server.Listener.Addr().String()}, command.Streams{In: strings.NewReader(""), Out: &out, Err: &out})
	}
	if err := check(); err == nil || !strings.Contains(err.Error(), "no primary") {
		t.Errorf("the error is %v, want the node's reason", err)
	}
	isReady.Store(true)
	if err := check(); err != nil {
		t.Error(err)
	}
}
