package loader_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestHTTP_showsPageProgressAndLoadsNothingOfAShortResponse(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Total-Count", "3")
		if r.URL.RawQuery == "1" {
			fmt.Fprint(w, `[{"n":1},{"n":2}]`)
			return
		}
		select {
		case <-release:
			fmt.Fprint(w, `[]`)
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	b := newFixture(t)
	b.startRunner()
	b.applyFeed("to: {table: {name: t, columns: {n: integer}}}\nretries: 0\nfrom: " + server.URL + "?{{page}}")
	testkit.NoError(b.t, b.Run(t.Context(), "f", client.FeedRange{}))
	b.awaitFeed("the first page", func(f client.Feed) bool {
		return strings.Contains(strings.Join(f.Remarks(), "\n"), "pages fetched: 1, rows fetched: 2")
	})
	close(release)
	last := b.awaitRuns(nil).LastRun
	b.expectContains(last.Error, "fetched 2 rows, but the source reports 3 in X-Total-Count")
	if last.Lines != 0 {
		t.Errorf("the run loaded %d lines, want 0", last.Lines)
	}
}
