package siteterm

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
)

func TestTransport_repeatsNewestTerm(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(Header, r.URL.RawQuery)
		w.Header().Set("Received", r.Header.Get(Header))
	}))
	defer node.Close()
	damaged := filepath.Join(t.TempDir(), "site-term")
	if err := os.WriteFile(damaged, []byte("a\x00/1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := &http.Client{Transport: NewTransport(&http.Transport{}, damaged, slog.New(slog.DiscardHandler))}
	defer c.CloseIdleConnections()
	for i, step := range []struct{ request, response string }{
		{"", "a/9"}, {"a/9", "a/10"}, {"a/10", "a/9"}, {"a/10", ""}, {"a/10", "b/x"}, {"a/10", "b/1"}, {"b/1", ""},
	} {
		resp, err := c.Get(node.URL + "?" + step.response)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if got := resp.Header.Get("Received"); got != step.request {
			t.Errorf("request %d has the term %q, want %q", i, got, step.request)
		}
	}
}
