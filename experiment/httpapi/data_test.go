package httpapi_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
)

// fakeData is a fake of httpapi.Data. It exports its rows in pages of one row, and then returns err.
type fakeData struct {
	assignments []experiment.AssignmentRow
	events      []experiment.EventRow
	err         error
}

func (d fakeData) ForgetUnit(_ context.Context, u experiment.Unit) (experiment.Forgotten, error) {
	return experiment.Forgotten{Assignments: int64(len(u.ID)), Events: 3}, nil
}

func (d fakeData) ExcludeUnit(_ context.Context, _ experiment.Unit, reason string) error {
	if reason != "staff" {
		return errors.New("another reason")
	}
	return nil
}

func (d fakeData) VoidEvent(_ context.Context, id experiment.EventID) error {
	if id != (experiment.EventID{15: 1}) {
		return experiment.ErrNotFound
	}
	return nil
}

func (d fakeData) WholeHistory(_ context.Context, u experiment.Unit) (experiment.History, error) {
	return experiment.History{Unit: u, Excluded: "staff"}, nil
}

func (d fakeData) IncludeUnit(context.Context, experiment.Unit) error { return nil }

func (d fakeData) ExportAssignments(_ context.Context, _ string, write func([]experiment.AssignmentRow) error) error {
	for i := range d.assignments {
		if err := write(d.assignments[i : i+1]); err != nil {
			return err
		}
	}
	return d.err
}

func (d fakeData) ExportEvents(_ context.Context, f experiment.EventFilter, write func([]experiment.EventRow) error) error {
	for i := range d.events {
		if f.Type != "" && f.Type != d.events[i].Type {
			continue
		}
		if err := write(d.events[i : i+1]); err != nil {
			return err
		}
	}
	return d.err
}

func withData(d httpapi.Data) func(*httpapi.Options) {
	return func(o *httpapi.Options) {
		o.Data = d
	}
}

func TestExport(t *testing.T) {
	t.Parallel()
	at := clock()
	value, total := -1.5, int64(1999)
	a := newAPI(t, withData(fakeData{
		assignments: []experiment.AssignmentRow{
			{Unit: experiment.Unit{Type: "user", ID: `=1+1,"x"`}, Experiment: "button", Run: 1, Treatment: "blue", Version: 2, AssignedAt: at, ExposedAt: &at},
			{Experiment: "button", Run: 1, Treatment: "green", Version: 2, AssignedAt: at},
		},
		events: []experiment.EventRow{
			{Event: experiment.Event{ID: experiment.EventID{15: 1}, Unit: experiment.Unit{Type: "user", ID: "-5"}, Type: "view", OccurredAt: at, Value: &value}, ReceivedAt: at},
			{Event: experiment.Event{ID: experiment.EventID{15: 2}, Type: "purchase", OccurredAt: at, ItemsTotal: &total, Currency: "EUR", Properties: map[string]experiment.Value{
				"gift": experiment.BoolValue(true), "device": experiment.StringValue("mobile"),
			}}, ReceivedAt: at},
		},
	}))
	const now = "2026-05-04T03:02:01Z"
	for path, want := range map[string]string{
		"assignments?format=csv": "unit_type,unit,experiment,run,treatment,version,assigned_at,exposed_at\n" +
			`user,"'=1+1,""x""",button,1,blue,2,` + now + "," + now + "\n,,button,1,green,2," + now + ",\n",
		"assignments": `{"unit_type":"user","unit":"=1+1,\"x\"","experiment":"button","run":1,"treatment":"blue","version":2,"assigned_at":"` + now + `","exposed_at":"` + now + `"}` + "\n" +
			`{"unit_type":"","unit":"","experiment":"button","run":1,"treatment":"green","version":2,"assigned_at":"` + now + `"}` + "\n",
		"events?format=csv": "id,unit_type,unit,type,occurred_at,received_at,value,items_total,discounts,currency,order_id,properties\n" +
			"00000000-0000-0000-0000-000000000001,user,-5,view," + now + "," + now + ",-1.5,,,,,\n" +
			"00000000-0000-0000-0000-000000000002,,,purchase," + now + "," + now + `,,1999,,EUR,,"{""device"":""mobile"",""gift"":true}"` + "\n",
		"events?type=purchase": `{"id":"00000000-0000-0000-0000-000000000002","unit_type":"","unit":"","type":"purchase","occurred_at":"` + now + `","received_at":"` + now + `","items_total":1999,"currency":"EUR","properties":{"device":"mobile","gift":true}}` + "\n",
	} {
		status, body, err := getBody(a.url + "/v1/export/" + path)
		if diff := cmp.Diff(want, body); status != http.StatusOK || err != nil || diff != "" {
			t.Errorf("GET /v1/export/%s: %d, %v (-want +got):\n%s", path, status, err, diff)
		}
	}
	if got := a.send(t, "GET", "/v1/export/events?format=pdf", ""); got.StatusCode != http.StatusUnprocessableEntity {
		t.Errorf("an unknown format: %d %s", got.StatusCode, got.body)
	}
}

// An export that fails midway aborts the response, so that a partial export does not look complete.
func TestExport_abortsOnFailure(t *testing.T) {
	t.Parallel()
	events := []experiment.EventRow{{Event: experiment.Event{OccurredAt: time.Unix(0, 0)}}}
	for _, data := range []fakeData{{err: experiment.ErrNotFound}, {events: events, err: errors.New("the primary is gone")}} {
		a := newAPI(t, withData(data))
		status, _, err := getBody(a.url + "/v1/export/events")
		if broken := len(data.events) > 0; (err != nil) != broken || !broken && status != http.StatusNotFound {
			t.Errorf("after %d lines and %v: status %d, %v", len(data.events), data.err, status, err)
		}
	}
}

// getBody sends a GET request. It returns an error if the response is truncated.
func getBody(url string) (status int, body string, err error) {
	resp, err := http.Get(url)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

func TestForget(t *testing.T) {
	t.Parallel()
	a := newAPI(t, withData(fakeData{}))
	if got := a.mustSend(t, 200, "DELETE", "/v1/units/user/a%2Fb", ""); got.body != `{"unit":{"type":"user","id":"a/b"},"assignments":3,"exposures":0,"events":3}`+"\n" {
		t.Errorf("deleted: %s", got.body)
	}
}

func TestExclude(t *testing.T) {
	t.Parallel()
	a := newAPI(t, withData(fakeData{}))
	a.mustSend(t, 200, "PUT", "/v1/units/user/u1/exclusion", `{"reason":"staff"}`)
	a.mustSend(t, 422, "PUT", "/v1/units/user/u1/exclusion", `{"reason":""}`)
	a.mustSend(t, 204, "DELETE", "/v1/units/user/u1/exclusion", "")
}

func TestVoidEvent(t *testing.T) {
	t.Parallel()
	a := newAPI(t, withData(fakeData{}))
	a.mustSend(t, 204, "DELETE", "/v1/events/00000000-0000-0000-0000-000000000001", "")
	a.mustSend(t, 404, "DELETE", "/v1/events/00000000-0000-0000-0000-000000000002", "")
	a.mustSend(t, 422, "DELETE", "/v1/events/1", "")
}

func TestUnitData(t *testing.T) {
	t.Parallel()
	got := newAPI(t, withData(fakeData{})).mustSend(t, 200, "GET", "/v1/units/user/u1/data", "")
	if want := `{"unit":{"type":"user","id":"u1"},"assignments":[],"events":[],"more_events":false,"excluded":"staff"}` + "\n"; got.body != want {
		t.Errorf("data of a unit: %s, want %s", got.body, want)
	}
}
