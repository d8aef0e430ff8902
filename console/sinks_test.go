package console_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	sinkapi "github.com/xpd-platform/xpd/pipeline/httpapi"
	"github.com/xpd-platform/xpd/pipeline/outbox"
)

type stubWriter struct{ pipeline.Writer }

func (stubWriter) Close() error { return nil }

// newServiceWithSinks returns a service that also has the sink routes. Kafka sinks fail their connection test.
func newServiceWithSinks(t *testing.T, change ...func(*api.Options)) *service {
	t.Helper()
	routes := chi.NewRouter()
	f := newService(t, append(change, func(o *api.Options) {
		routes.Group(sinkapi.Table(sinkapi.Options{
			Store: outbox.Store{DB: o.DB}, Guard: o.Guard, Logger: o.Logger,
			Open: func(_ context.Context, s pipeline.Sink) (pipeline.Writer, error) {
				if s.Kind() == pipeline.KindKafka {
					return nil, errors.New(nasty)
				}
				return stubWriter{}, nil
			},
		}).Mount)
	})...)
	f.Handle("/v1/sinks", routes)
	f.Handle("/v1/sinks/", routes)
	return f
}

func TestSinks(t *testing.T) {
	t.Parallel()
	b := newBrowser(t, newServiceWithSinks(t))
	checkPageShows(t, b.get("/console/sinks").Body.String(), "No sinks yet")
	for _, step := range []struct {
		form   url.Values
		status int
		want   string
	}{
		{url.Values{"do": {"add"}, "to": {"kafka://a:1/b"}}, http.StatusUnprocessableEntity, "cannot be used: " + nasty},
		{url.Values{"do": {"add"}, "to": {"/" + nasty}}, http.StatusSeeOther, "backfilling definitions"},
		{url.Values{"do": {"add"}, "to": {"/elsewhere"}}, http.StatusUnprocessableEntity, `<details class="card" open><summary>New sink`},
		{url.Values{"do": {"pause"}}, http.StatusSeeOther, "Resume"},
		{url.Values{"do": {"resume"}}, http.StatusSeeOther, "Pause"},
		{url.Values{"do": {"replay"}, "from": {"soon"}}, http.StatusUnprocessableEntity, "the start time is invalid. Must be a date and time"},
		{url.Values{"do": {"replay"}, "from": {"2026-05-04T10:00"}}, http.StatusSeeOther, "0 B of 1 GB"},
	} {
		step.form.Set("name", "lake")
		w := b.submitForm("/console/sinks", step.form)
		if w.Code != step.status {
			t.Fatalf("%v: status %d: %s", step.form, w.Code, w.Body)
		}
		if w.Code == http.StatusSeeOther {
			w = b.get(w.Header().Get("Location"))
		}
		checkPageShows(t, w.Body.String(), step.want)
		if found := inline.FindString(w.Body.String()); found != "" {
			t.Errorf("the page must not contain %q", found)
		}
	}
}

func TestSinks_offersChangesOnlyToDBAs(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "tokens")
	testkit.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "eva experimenter sha256:%x\ndan dba sha256:%x\n", sha256.Sum256([]byte("eva")), sha256.Sum256([]byte("dan"))), 0o600))
	tokens, err := access.Open(file, testLogger(t))
	testkit.NoError(t, err)
	f := newServiceWithSinks(t, func(o *api.Options) {
		o.Guard = access.New(access.Options{Tokens: tokens, Logger: o.Logger, Registry: o.Registry})
	})
	experimenter, dba := newBrowser(t, f), newBrowser(t, f)
	experimenter.signIn("eva")
	dba.signIn("dan")
	checkPageShows(t, experimenter.get("/console/sinks").Body.String(), "No sinks yet", "ask a colleague")

	checkSaved(t, dba.submitForm("/console/sinks", url.Values{"do": {"add"}, "name": {"lake"}, "to": {"/exports"}}))
	actions := []string{"Pause lake", "Replay rows", "Test and add sink"}
	checkPageShows(t, dba.get("/console/sinks").Body.String(), actions...)
	page := experimenter.get("/console/sinks").Body.String()
	checkPageShows(t, page, "/exports")
	checkOmits(t, page, actions...)
}
