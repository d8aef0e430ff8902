package console_test

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"testing"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/pipeline"
	sinkapi "github.com/xpd-platform/xpd/pipeline/httpapi"
	"github.com/xpd-platform/xpd/pipeline/outbox"
)

type nowhere struct{ pipeline.Writer }

func (nowhere) Close() error { return nil }

func TestSinks(t *testing.T) {
	t.Parallel()
	routes := chi.NewRouter()
	f := newService(t, func(o *api.Options) {
		routes.Group(sinkapi.Table(sinkapi.Options{
			Store: outbox.Store{DB: o.DB}, Guard: o.Guard, Logger: o.Logger,
			Open: func(_ context.Context, s pipeline.Sink) (pipeline.Writer, error) {
				if s.Kind() == pipeline.KindKafka {
					return nil, errors.New(nasty)
				}
				return nowhere{}, nil
			},
		}).Mount)
	})
	f.Handle("/v1/sinks", routes)
	f.Handle("/v1/sinks/", routes)
	b := newBrowser(t, f)
	shows(t, b.get("/console/sinks").Body.String(), "No sinks yet")
	for _, step := range []struct {
		form   url.Values
		status int
		want   string
	}{
		{url.Values{"do": {"add"}, "to": {"kafka://a:1/b"}}, http.StatusUnprocessableEntity, "cannot be used: " + nasty},
		{url.Values{"do": {"add"}, "to": {"/" + nasty}}, http.StatusSeeOther, "backfilling definitions"},
		{url.Values{"do": {"pause"}}, http.StatusSeeOther, "Resume"},
		{url.Values{"do": {"resume"}}, http.StatusSeeOther, "Pause"},
		{url.Values{"do": {"replay"}, "from": {"soon"}}, http.StatusUnprocessableEntity, "the start time is not a valid date and time"},
		{url.Values{"do": {"replay"}, "from": {"2026-05-04T10:00"}}, http.StatusSeeOther, "0 B of 1 GB"},
	} {
		step.form.Set("name", "lake")
		w := b.send("/console/sinks", step.form)
		if w.Code != step.status {
			t.Fatalf("%v: status %d: %s", step.form, w.Code, w.Body)
		}
		if w.Code == http.StatusSeeOther {
			w = b.get(w.Header().Get("Location"))
		}
		shows(t, w.Body.String(), step.want)
		if found := inline.FindString(w.Body.String()); found != "" {
			t.Errorf("the page has %q", found)
		}
	}
}
