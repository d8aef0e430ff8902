package api_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// The application's clock is an hour ahead of the service's clock.
func TestRecorder_withAClockThatIsAhead(t *testing.T) {
	t.Parallel()
	now := func() time.Time { return time.Now().Add(-time.Hour) }
	c, err := client.New([]string{apitest.Serve(t, apitest.NewDB(t), func(o *api.Options) { o.Now = now }).URL}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.CreateLayer(t.Context(), "shop", "user"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.CreateExperiment(t.Context(), client.Definition{
		Key: "button", Layer: "shop", Slots: []experiment.SlotRange{{From: 0, To: 10000}},
		Treatments: []client.Arm{{Key: "blue", Control: true, Weight: 1}, {Key: "green", Weight: 1}},
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.MoveExperiment(t.Context(), "button", client.Start, 0); err != nil {
		t.Fatal(err)
	}
	ann := client.Unit{Type: "user", ID: "ann"}
	button, err := c.Treatment(t.Context(), ann, "button")
	if err != nil {
		t.Fatal(err)
	}
	for _, take := range []func(*client.Recorder) error{
		func(r *client.Recorder) error { return r.Expose(ann, button) },
		func(r *client.Recorder) error { return r.Record(client.Event{Unit: ann, Type: "page_view"}) },
	} {
		r := client.NewRecorder(c, client.RecorderOptions{})
		if err := errors.Join(take(r), r.Close(t.Context())); err != nil {
			t.Error(err)
		}
	}
	h, err := c.UnitHistory(t.Context(), ann)
	if err != nil || len(h.Events) != 1 || h.Events[0].OccurredAt.After(now()) || h.Assignments[0].ExposedAt == nil {
		t.Errorf("UnitHistory() = %+v, %v, want the exposure and the event, by the service's clock", h, err)
	}
}

// The application's clock is ten minutes behind, and the client has not yet received a response that reveals the skew.
func TestRecorder_withAClockThatIsBehind(t *testing.T) {
	t.Parallel()
	now := func() time.Time { return time.Now().Add(10 * time.Minute) }
	node := apitest.Serve(t, apitest.NewDB(t), func(o *api.Options) { o.Now = now })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Date", now().UTC().Format(http.TimeFormat))
		node.Routes.ServeHTTP(w, r)
	}))
	defer server.Close()
	c, err := client.New([]string{server.URL}, nil)
	testkit.NoError(t, err)
	ann, began := client.Unit{Type: "user", ID: "ann"}, now()
	r := client.NewRecorder(c, client.RecorderOptions{})
	testkit.NoError(t, errors.Join(r.Record(client.Event{Unit: ann, Type: "page_view"}), r.Close(t.Context())))
	if h, err := c.UnitHistory(t.Context(), ann); err != nil || len(h.Events) != 1 || h.Events[0].OccurredAt.Before(began.Add(-time.Second)) {
		t.Errorf("UnitHistory() = %+v, %v, want an event after %s", h, err, began)
	}
}
