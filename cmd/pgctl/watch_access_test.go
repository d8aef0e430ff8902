package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
)

// If access is denied, watch mode exits immediately with a hint, instead of showing that no node responds.
func TestWatch_accessDenied(t *testing.T) {
	t.Parallel()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusForbidden)
		_, _ = w.Write([]byte(`{"type": "/problems/forbidden", "title": "Whoever asks may not do this", "status": 403}`))
	}))
	t.Cleanup(srv.Close)
	got := pgctl(t.Context(), srv.URL, nil, "status", "-w", "--every", "100ms", "--timeout", "20s")
	if got.code != exitcode.Unknown || got.out != "" || !strings.Contains(got.err, "--server to the node's IP address") {
		t.Errorf("pgctl status -w = %+v, want exit code %d and the name of the flag to set", got, exitcode.Unknown)
	}
}
