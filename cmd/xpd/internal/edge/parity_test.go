package edge_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// An edge and a node give the same response, byte for byte, to valid and to invalid requests.
func TestEdge_respondsLikeNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	ctx, targets := t.Context(), c.admin.Targets()
	c.start("prices", "company", nil)
	c.start("german", "user", func(d *client.Definition) { d.Eligible = `country == "DE"` })
	c.start("halves", "user", func(d *client.Definition) { d.Eligible = `weight / 2.0 > 1.0 && sizes[0] / 2.0 > 1.0` })
	c.start("limited", "user", func(d *client.Definition) { d.MaxUnits = 1000 })
	c.create("draft", "user", nil)
	testkit.Must(targets.PutDomain(ctx, experiment.Domain{Key: experiment.EveryoneDomain, Values: map[string]experiment.Value{"page_size": experiment.IntValue(20)}}, 0))(t)
	testkit.NoError(t, targets.TryTreatment(ctx, "button", client.Unit{Type: "user", ID: "tester"}, "green"))
	preview := testkit.Must(targets.Preview(ctx, "draft", "green", 1))(t)
	e, node := startEdge(t, c.edgeOptions()), newCaller(t, c.url)
	e.waitUntilLocal()

	const (
		treatments, exposures, events, flags = "POST /v1/treatments", "POST /v1/exposures", "POST /v1/events", "POST /ofrep/v1/evaluate/flags"
		ann                                  = `"unit":{"type":"user","id":"ann"}`
	)
	// Each response to a request that stores something would be "duplicate" or "already" the second time, so NEW stands for a
	// value that differs between the edge and the node.
	newValue := regexp.MustCompile(`0000000-(aaaa|bbbb)`)
	event := func(no int, fields string) string {
		return fmt.Sprintf(`{"id":"%d0000000-NEW-4000-8000-000000000000",%s}`, no, fields)
	}
	future := time.Now().Add(time.Hour).Format(time.RFC3339)
	for _, tc := range []struct {
		status        int
		request, body string
		headers       []string
	}{
		{200, treatments, `{` + ann + `,"experiments":["button"]}`, nil},
		{200, treatments + "/", `{"unit":{"type":"user","id":42},"experiments":["button","draft","prices","missing","button"]}`, nil},
		{200, treatments, `{"unit":{"type":"user","id":"all"}}`, nil},
		{200, treatments, `{"unit":{"type":"user","id":"none"},"experiments":[]}`, nil},
		{200, treatments, `{"unit":{"type":"user","id":"two"},"units":[{"type":"company","id":"acme"}],"experiments":["prices","button"]}`, nil},
		{200, treatments, `{"unit":{"type":"user","id":"de"},"attributes":{"country":"DE","bad":{}},"experiments":["german"]}`, nil},
		{200, treatments, `{"unit":{"type":"user","id":"fr"},"attributes":{"country":"FR"},"experiments":["german"]}`, nil},
		{200, treatments, `{"unit":{"type":"user","id":"float"},"attributes":{"weight":4.0,"sizes":[6.0]},"experiments":["halves"]}`, nil},
		{200, treatments, `{"unit":{"type":"user","id":"int"},"attributes":{"weight":4,"sizes":[6]},"experiments":["halves"]}`, nil},
		{200, treatments, `{"unit":{"type":"user","id":"tester"},"experiments":["button"]}`, nil},
		{200, treatments, `{"unit":{"type":"user","id":" spaced"},"previews":["` + preview.Text + `","old"],"experiments":["draft"]}`, nil},
		{200, treatments, `{"unit":{"type":"visitor","id":"x"}}`, nil},
		{422, treatments + "?strict=1", `{"unit":{"type":"visitor","id":"x"}}`, nil},
		{400, treatments + "?verbose=1", `{` + ann + `}`, nil},
		{422, treatments, `{"unit":{"type":"user","id":"undefined"}}`, nil},
		{400, treatments, `{` + ann + `,"extra":1}`, nil},
		{400, treatments, `{` + ann, nil},
		{415, treatments, `{` + ann + `}`, []string{"Content-Type: text/plain"}},
		{413, treatments, `{` + ann + strings.Repeat(" ", 70_000) + `}`, nil},
		{405, "GET /v1/treatments", ``, nil},
		{200, treatments + "/batch", `{"requests":[{"unit":{"type":"user","id":"b1"},"experiments":["button"]},{"unit":{"type":"user"}}]}`, nil},

		{200, exposures, `{` + ann + `,"experiments":["missing","draft"]}`, nil},
		{422, exposures, `{` + ann + `,"experiments":[]}`, nil},
		{422, exposures, `{` + ann + `,"experiments":["button"],"exposed_at":"` + future + `"}`, nil},
		{200, events, `{"events":[` + event(1, ann+`,"type":"view","properties":{"ok":1.0,"bad":[]}`) + `,` + event(2, ann+`,"type":"purchase"`) + `,{}]}`, nil},
		{422, events + "?strict=1", `{"events":[` + event(3, ann+`,"type":"View"`) + `]}`, nil},
		{422, events, `{"events":[]}`, nil},

		{200, flags + "/button_color", `{"context":{"targetingKey":"flag"}}`, nil},
		{200, flags + "/german", `{"context":{"targetingKey":"flag","country":"DE"}}`, nil},
		{200, flags + "/page_size", `{"context":{"targetingKey":"flag"}}`, nil},
		{200, flags, `{"context":{"targetingKey":"bulk","company":"acme"}}`, nil},
		{404, flags + "/missing", `{"context":{"targetingKey":"flag"}}`, nil},
		{400, flags + "/button", `{"context":{}}`, nil},
		{400, flags, `{`, nil},
		{200, "GET /healthz", ``, nil},
		{200, "GET /xpd.js", ``, nil},

		// Aliases come last, because the first alias changes the version of the definitions.
		{200, "POST /v1/aliases", `{"from":{"type":"user","id":"cookie-1"},"to":{"type":"user","id":"bob"}}`, nil},
		{409, "POST /v1/aliases", `{"from":{"type":"user","id":"cookie-1"},"to":{"type":"user","id":"eve"}}`, nil},
		{422, "POST /v1/aliases", `{"from":{"type":"user","id":"a"},"to":{"type":"company","id":"b"}}`, nil},
	} {
		got := e.send(tc.request, strings.ReplaceAll(tc.body, "NEW", "aaaa"), tc.headers...)
		want := node.send(tc.request, strings.ReplaceAll(tc.body, "NEW", "bbbb"), tc.headers...)
		got.Body, want.Body = newValue.ReplaceAllString(got.Body, "NEW"), newValue.ReplaceAllString(want.Body, "NEW")
		if diff := cmp.Diff(want, got); diff != "" || want.Status != tc.status {
			t.Errorf("%s %.200s: the node returns %d %.300s, want status %d; (-node +edge):\n%s", tc.request, tc.body, want.Status, want.Body, tc.status, diff)
		}
	}
}

func TestEdge_storesKeptAttributes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	c.start("banner", "user", func(d *client.Definition) { d.KeepAttributes = []string{"country", "score"} })
	e := startEdge(t, c.edgeOptions())
	e.waitUntilLocal()
	e.want(200, `"assigned"`, postTreatments, `{"unit":{"type":"user","id":"ann"},"attributes":{"country":"DE","score":4.0,"age":30}}`)
	e.want(200, "SPLIT", "POST /ofrep/v1/evaluate/flags/banner", `{"context":{"targetingKey":"bob","country":"DE","score":4,"age":30}}`)
	testkit.Await(t, "the assignments are stored", func() bool { return c.count("assignment") == 3 })
	if kept, none := c.count(`assignment WHERE attributes = '{"country": "DE", "score": 4}'`), c.count(`assignment WHERE attributes IS NULL`); kept != 2 || none != 1 {
		t.Errorf("%d assignments have the kept attributes and %d have none, want 2 and 1", kept, none)
	}
}

// The Go client works against an edge with only its address changed, and everything that it sends reaches the database.
func TestEdge_storesWhatItAcknowledges(t *testing.T) {
	t.Parallel()
	c := newCluster(t, true)
	e := startEdge(t, c.edgeOptions())
	ctx, app := t.Context(), testkit.Must(client.NewWith([]string{e.url}, client.Options{Token: c.appToken, Strict: true}))(t)
	visitor, ann := client.Unit{Type: "user", ID: "visitor"}, client.Unit{Type: "user", ID: "ann"}

	treatment := testkit.Must(app.Treatment(ctx, visitor, "button"))(t)
	if exposures := testkit.Must(app.Expose(ctx, visitor, time.Time{}, "button"))(t); exposures[0].Result != experiment.ExposureConfirmed {
		t.Errorf("Expose() = %+v, want confirmed", exposures)
	}
	testkit.NoError(t, app.Alias(ctx, visitor, ann))
	purchase := client.Event{
		ID: "7f1c0c3e-0000-4000-8000-000000000001", Unit: ann, Type: "purchase", OccurredAt: time.Now().UTC().Truncate(time.Millisecond),
		ItemsTotal: new(int64(1999)), Discounts: new(int64(100)), Currency: "EUR", OrderID: "A-17",
		Properties: map[string]experiment.Value{"weight": experiment.FloatValue(2.5), "gift": experiment.BoolValue(true)},
	}
	for range 2 {
		testkit.Must(app.Record(ctx, []client.Event{purchase}))(t)
	}
	e.want(200, "SPLIT", "POST /ofrep/v1/evaluate/flags/button", `{"context":{"targetingKey":"flag"}}`)
	testkit.Await(t, "both exposures and the event are stored", func() bool {
		return c.count("exposure") == 2 && c.count("event") > 0
	})
	e.stop()

	history := testkit.Must(c.admin.UnitHistory(ctx, ann))(t)
	if len(history.Assignments) != 1 || history.Assignments[0].Treatment != treatment.Treatment || history.Assignments[0].ExposedAt == nil {
		t.Errorf("the stored assignments are %+v, want an exposure to %s", history.Assignments, treatment.Treatment)
	}
	if len(history.Events) == 1 {
		if purchase.CreatedAt = history.Events[0].CreatedAt; purchase.CreatedAt.IsZero() {
			t.Error("the edge gave the event no creation stamp")
		}
	}
	if diff := cmp.Diff([]client.Event{purchase}, history.Events, cmp.Comparer(func(a, b experiment.Value) bool { return a.Any() == b.Any() })); diff != "" {
		t.Errorf("the stored events differ (-want +got):\n%s", diff)
	}
	if leases := testkit.Must(c.admin.Leases().List(ctx))(t); len(leases) > 0 {
		t.Errorf("the stopped edge still has a lease: %+v", leases)
	}
}
