package console_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

func TestLeases(t *testing.T) {
	t.Parallel()
	f := newService(t)
	b := newBrowser(t, f)
	checkPageShows(t, b.get("/console/leases").Body.String(), "No process holds a lease")
	id := uuid.New()
	if _, err := f.store.Leases().Renew(t.Context(), id, experiment.Renewal{Form: 1, Name: "<b>web-7", Seconds: 3600, No: 1}); err != nil {
		t.Fatal(err)
	}
	checkPageShows(t, b.get("/console/leases").Body.String(), "<b>web-7", "End lease")
	if w := b.submitForm("/console/leases", url.Values{"id": {id.String()}}); w.Code != http.StatusSeeOther {
		t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	checkPageShows(t, b.get("/console/leases").Body.String(), "No process holds a lease")

	f.HandleFunc("POST /v1/experiments/{key}/pause", func(w http.ResponseWriter, _ *http.Request) {
		// With status 503, the console would retry for ten seconds.
		writeJSON(w, http.StatusConflict, client.Problem{Type: client.ProblemLeased, Title: "Not yet", Detail: "the change waits for web-7"})
	})
	checkPageShows(t, b.submitForm("/console/experiments/button/steps/pause", url.Values{"reason": {"too slow"}}).Body.String(), "Nothing has been changed yet. The change waits for web-7.", "too slow")
}
