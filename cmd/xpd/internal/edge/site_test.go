package edge_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/internal/siteterm"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestEdge_keepsTheSiteTermAcrossRestarts(t *testing.T) {
	t.Parallel()
	o := newCluster(t, false).edgeOptions()
	o.Dir = filepath.Join(o.Dir, "new")
	for _, run := range []struct{ first, reported, later string }{{"", "a/2", "a/2"}, {"a/2", "a/1", "a/2"}, {"a/2", "b/1", "b/1"}, {"b/1", "", "b/1"}} {
		received := make(chan string, 1000)
		site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			received <- r.Header.Get(siteterm.Header)
			w.Header().Set(siteterm.Header, run.reported)
			w.WriteHeader(http.StatusServiceUnavailable)
		}))
		t.Cleanup(site.Close)
		flags := clientflags.Flags{Server: []string{site.URL}}
		o.Cluster = testkit.Must(flags.Open("XPD_TEST_NO_TOKEN", io.Discard))(t)
		e := launchEdge(t, o)
		if got := <-received; got != run.first {
			t.Fatalf("the first request has the term %q, want %q", got, run.first)
		}
		testkit.Await(t, "the edge sends the term "+run.later, func() bool { return len(received) > 0 && <-received == run.later })
		e.stop()
	}
}
