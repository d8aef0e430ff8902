package client_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// cannedTransport returns a fixed response body for each path, and records the request bodies.
type cannedTransport struct {
	answers map[string]string
	sent    []string
	down    bool // If down is set, connections are refused.
}

func (a *cannedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if a.down {
		return nil, errors.New("connection refused")
	}
	var body json.RawMessage
	if err := json.NewDecoder(req.Body).Decode(&body); err != nil {
		return nil, err
	}
	a.sent = append(a.sent, string(body))
	return newResponse(req, http.StatusOK, a.answers[req.URL.Path]), nil
}

func (a *cannedTransport) client(t *testing.T, o client.Options) *client.Client {
	t.Helper()
	o.HTTP = &http.Client{Transport: a}
	c, err := client.NewWith([]string{"http://a"}, o)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// An application requests treatments and records exposures on every page view. The client sends only the first exposure
// of a unit in each run.
func TestExpose_cachesExposures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		first := time.Date(2026, 5, 4, 3, 2, 1, 0, time.UTC)
		a := &cannedTransport{answers: map[string]string{"/v1/exposures": `{"exposures":[
			{"experiment":"button","result":"confirmed","exposed_at":"2026-05-04T03:02:01Z"},{"experiment":"list","result":"not_assigned"}]}`}}
		c, unit := a.client(t, client.Options{}), client.Unit{Type: "user", ID: "u1"}
		// page simulates a page view. It requests treatments, unless run is 0, and then calls Expose. It returns the
		// exposures and the request bodies that Expose sent.
		page := func(u client.Unit, run int, experiments ...string) ([]client.Exposure, string) {
			t.Helper()
			if run > 0 {
				a.answers["/v1/treatments"] = fmt.Sprintf(`{"treatments":[{"experiment":"button","reason":"assigned","run":%d}]}`, run)
				if _, err := c.Ask(t.Context(), client.Question{Unit: u}); err != nil {
					t.Error(err)
				}
			}
			a.sent = nil
			got, err := c.Expose(t.Context(), u, time.Time{}, experiments...)
			if err != nil {
				t.Error(err)
			}
			return got, strings.Join(a.sent, "")
		}
		page(unit, 1, "button", "list")
		got, sent := page(unit, 1, "button", "button")
		want := []client.Exposure{{Experiment: "button", Result: experiment.ExposureAlready, ExposedAt: &first}}
		if diff := cmp.Diff(want, got); diff != "" || sent != "" {
			t.Errorf("the second time: (-want +got):\n%s\nafter sending %s", diff, sent)
		}
		if _, sent := page(unit, 2, "button"); sent == "" {
			t.Error("the exposure to a new run was not sent")
		}
		if _, sent := page(unit, 0, "button"); sent == "" {
			t.Error("an exposure was not sent, though this client did not request the treatment and cannot know the run")
		}
		a.answers["/v1/exposures"] = `{"exposures":[{"experiment":"list","result":"not_assigned"}]}`
		got, sent = page(unit, 2, "list", "button")
		if len(got) != 2 || got[0].Experiment != "list" || got[1].Result != experiment.ExposureAlready || !strings.Contains(sent, `["list"]`) {
			t.Errorf("an uncached and a cached exposure = %+v after sending %s, want both in their order", got, sent)
		}
		if _, sent := page(client.Unit{Type: "user", ID: "u2"}, 2, "button"); sent == "" {
			t.Error("the exposure of another unit was not sent")
		}
		time.Sleep(time.Hour)
		if _, sent := page(unit, 2, "button"); sent == "" {
			t.Error("an exposure is still cached after an hour")
		}
	})
}

func TestStrict_returnsWhatWasNotStored(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		"/v1/events":    `{"results":[{"id":"a","result":"accepted"},{"id":"b","result":"rejected","reason":"is required","field":"events[1].type"}]}`,
		"/v1/exposures": `{"exposures":[{"experiment":"buton","result":"unknown_experiment"},{"experiment":"list","result":"not_assigned"}]}`,
	}
	for _, strict := range []bool{false, true} {
		a := &cannedTransport{answers: answers}
		c := a.client(t, client.Options{Strict: strict})
		results, err := c.Record(t.Context(), make([]client.Event, 2))
		e, rejected := errors.AsType[*client.RejectedError](err)
		if len(results) != 2 || rejected != strict || rejected && (len(e.Events) != 1 || e.Events[0].ID != "b") {
			t.Errorf("strict %t: Record() = %+v, %v", strict, results, err)
		}
		exposures, err := c.Expose(t.Context(), client.Unit{}, time.Time{}, "buton", "list")
		e, rejected = errors.AsType[*client.RejectedError](err)
		if len(exposures) != 2 || rejected != strict || rejected && (len(e.Exposures) != 1 || !strings.Contains(e.Error(), `"buton"`)) {
			t.Errorf("strict %t: Expose() = %+v, %v", strict, exposures, err)
		}
	}
}

func TestRejectedError_truncatesList(t *testing.T) {
	t.Parallel()
	e := &client.RejectedError{Exposures: []client.Exposure{{Experiment: "buton"}}}
	for i := range 7 {
		e.Events = append(e.Events, client.EventResult{ID: fmt.Sprint(i), Field: "type", Reason: "is required"})
	}
	if text := e.Error(); !strings.HasPrefix(text, "8 events or exposures were not stored: event 0: type: is required; ") || !strings.HasSuffix(text, "; and 3 more") {
		t.Errorf("Error() = %s", text)
	}
}

func TestTreatment_values(t *testing.T) {
	t.Parallel()
	var got client.Treatment
	if err := json.Unmarshal([]byte(`{"values":{"colour":"green","columns":4,"scale":1.5,"sticky":true}}`), &got); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name            string
		treatment       client.Treatment
		colour          string
		columns         int64
		scale, asNumber float64
		sticky          bool
	}{
		{"assigned", got, "green", 4, 1.5, 4, true},
		{"none", client.Treatment{}, "blue", 3, 1, 3, false},
	} {
		if s := tt.treatment.StringOr("colour", "blue"); s != tt.colour {
			t.Errorf("%s: StringOr() = %q", tt.name, s)
		}
		if i := tt.treatment.IntOr("columns", 3); i != tt.columns {
			t.Errorf("%s: IntOr() = %d", tt.name, i)
		}
		if f, n := tt.treatment.FloatOr("scale", 1), tt.treatment.FloatOr("columns", 3); f != tt.scale || n != tt.asNumber {
			t.Errorf("%s: FloatOr() = %g and %g", tt.name, f, n)
		}
		if b := tt.treatment.BoolOr("sticky", false); b != tt.sticky {
			t.Errorf("%s: BoolOr() = %t", tt.name, b)
		}
	}
	for text, want := range map[string]int64{"4.0": 4, "-4e2": -400, "4.5": 3, "1e19": 3} { // Python writes numbers in these forms.
		var python client.Treatment
		if err := json.Unmarshal([]byte(`{"values":{"columns":`+text+`}}`), &python); err != nil || python.IntOr("columns", 3) != want {
			t.Errorf("IntOr() of %s = %d, %v, want %d", text, python.IntOr("columns", 3), err, want)
		}
	}
	if s := got.StringOr("columns", "blue"); s != "blue" {
		t.Errorf("StringOr() of a number = %q, want the default value", s)
	}
}
