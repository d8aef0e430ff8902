package clienttest_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
	"github.com/xpd-platform/xpd/experiment"
)

// The fake rejects invalid requests in the same way as a real xpd.
func TestService_refuses(t *testing.T) {
	t.Parallel()
	s := clienttest.New()
	s.Assign("button", "green", nil, client.Unit{Type: "user", ID: "u1"})
	c := s.Client(client.Options{Strict: true})
	unit := client.Unit{Type: "user", ID: "u2"}
	got, err := c.Treatments(t.Context(), unit, "button", "buton")
	if err != nil || len(got) != 2 || got[0].Reason != experiment.ReasonTraffic || got[1].Reason != experiment.ReasonUnknownExperiment {
		t.Errorf("Treatments() = %+v, %v", got, err)
	}
	if _, err := c.Treatments(t.Context(), client.Unit{Type: "user"}); !isProblem(err, client.ProblemInvalid) {
		t.Errorf("Treatments() without an id = %v, want %s", err, client.ProblemInvalid)
	}
	if x, err := c.Expose(t.Context(), unit, time.Time{}, "button"); err != nil || x[0].Result != experiment.ExposureNotAssigned || s.Exposed(unit, "button") {
		t.Errorf("Expose() = %+v, %v", x, err)
	}
	good := client.Event{ID: "7d444840-9dc0-11d1-b245-5ffdce74fad2", Unit: unit, Type: "page_view", OccurredAt: time.Now()}
	bad := client.Event{ID: "7d444840-9dc0-11d1-b245-5ffdce74fad3", Unit: unit, Type: "purchase", OccurredAt: time.Now()}
	odd := good
	odd.ID, odd.Properties = "7d444840-9dc0-11d1-b245-5ffdce74fad4", map[string]experiment.Value{"cart size": experiment.IntValue(3)}
	good.Properties = map[string]experiment.Value{"device": experiment.StringValue("mobile")}
	results, err := c.Record(t.Context(), []client.Event{good, good, bad, odd})
	e, rejected := errors.AsType[*client.RejectedError](err)
	if !rejected || len(e.Events) != 1 || results[3].Field != "events[3].properties.cart size" || e.Events[0].Field != "events[2].items_total" || results[1].Result != experiment.EventDuplicate {
		t.Errorf("Record() = %+v, %v", results, err)
	}
	if events := s.Events(); len(events) != 2 || events[1].Properties != nil || events[0].Properties["device"] != good.Properties["device"] {
		t.Errorf("Events() = %+v, want the valid event, and the other event without its invalid property", events)
	}
}

func isProblem(err error, kind string) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Type == kind
}

// The fake works when it is called from a handler of the application's own chi router, for a visitor with two unit IDs.
func TestService_askedByAHandler(t *testing.T) {
	t.Parallel()
	s := clienttest.New()
	s.Assign("button", "green", nil)
	var got client.Answer
	var err error
	shop := chi.NewRouter()
	shop.Route("/cart", func(r chi.Router) {
		r.Get("/items", func(_ http.ResponseWriter, r *http.Request) {
			got, err = s.Client(client.Options{}).Ask(r.Context(), client.Question{
				Unit: client.Unit{Type: "user", ID: "ann"}, Units: []client.Unit{{Type: "company", ID: "acme"}},
			})
		})
	})
	shop.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/cart/items", nil))
	if err != nil || len(got.Treatments) != 1 || got.Treatments[0].Treatment != "green" {
		t.Errorf("Ask() = %+v, %v, want green once", got, err)
	}
}
