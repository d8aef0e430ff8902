package httpapi_test

import (
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment/httpapi"
)

// newPGAPI returns a test server whose definitions, assignments, targeting and aliases are stored in PostgreSQL.
func newPGAPI(t *testing.T) *api {
	t.Helper()
	var moment atomic.Int64 // Every call to the clock returns a later time.
	store := newPGStore(t, func() time.Time { return clock().Add(time.Duration(moment.Add(1)) * time.Millisecond) })
	ctx, done := t.Context(), make(chan error, 1)
	go func() { done <- store.Run(ctx) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Errorf("Run() = %v", err)
		}
	})
	return newAPI(t, func(o *httpapi.Options) {
		o.Layers, o.Experiments, o.Assigner, o.Recorder = store, store, store, store
		o.Targets, o.Aliaser = store, store
	})
}

// In a request with several unit IDs, each experiment uses the ID of its own unit type.
func TestTreatments_severalIDs(t *testing.T) {
	t.Parallel()
	a := newPGAPI(t)
	for layer, unitType := range map[string]string{"page": "user", "prices": "company"} {
		a.mustSend(t, 201, "POST", "/v1/layers", `{"key":"`+layer+`","unit_type":"`+unitType+`"}`)
		a.mustSend(t, 201, "POST", "/v1/experiments", `{"key":"in-`+layer+`","layer":"`+layer+`","slots":[{"from":0,"to":10000}],
			"treatments":[{"key":"a","control":true,"weight":1,"values":{"`+layer+`":"a"}},{"key":"b","weight":1,"values":{"`+layer+`":"b"}}]}`)
		a.mustSend(t, 200, "POST", "/v1/experiments/in-"+layer+"/start", "")
	}
	a.mustSend(t, 200, "PUT", "/v1/domains/everyone", `{"values":{"theme":"autumn","page":"none"}}`)
	ask := func(user, company, rest string) (treatments map[string]string, values map[string]string) {
		t.Helper()
		got := a.mustSend(t, 200, "POST", "/v1/treatments",
			`{"unit":{"type":"user","id":"`+user+`"},"units":[{"type":"company","id":"`+company+`"}]`+rest+`}`)
		var out struct {
			Treatments []struct{ Experiment, Treatment string }
			Values     map[string]string
		}
		if err := json.Unmarshal([]byte(got.body), &out); err != nil {
			t.Fatal(err)
		}
		treatments = map[string]string{}
		for _, d := range out.Treatments {
			treatments[d.Experiment] = d.Treatment
		}
		return treatments, out.Values
	}
	company := map[string]bool{}
	for _, user := range []string{"u1", "u2", "u3", "u4", "u5", "u6"} {
		all, values := ask(user, "acme", "")
		named, _ := ask(user, "acme", `,"experiments":["in-prices","in-page"]`)
		if len(all) != 2 || len(named) != 2 || all["in-page"] == "" || all["in-page"] != named["in-page"] || all["in-prices"] != named["in-prices"] {
			t.Errorf("%s of acme has %v, and by name %v", user, all, named)
		}
		if values["theme"] != "autumn" || values["page"] != all["in-page"] || values["prices"] != all["in-prices"] {
			t.Errorf("%s with %v gets the values %v", user, all, values)
		}
		company[all["in-prices"]] = true
	}
	if len(company) != 1 {
		t.Errorf("users of one company have treatments %v", company)
	}
	got := a.mustSend(t, 422, "POST", "/v1/treatments", `{"unit":{"type":"user","id":"u1"},"units":[{"type":"user","id":"u2"}]}`)
	if p := problemOf(t, got); p.Field != "units[0].type" {
		t.Errorf("two users in one request: %+v", p)
	}
	got = a.mustSend(t, 422, "POST", "/v1/treatments?strict=1", `{"unit":{"type":"user","id":"u1"},"attributes":{"address":{"city":"Ulm"}}}`)
	if p := problemOf(t, got); p.Field != "attributes.address" {
		t.Errorf("a nested attribute: %+v", p)
	}
}

// A list of units can have a byte order mark, CRLF line endings, blank lines and a header.
func TestSegments_lists(t *testing.T) {
	t.Parallel()
	a := newPGAPI(t)
	a.mustSend(t, 404, "PUT", "/v1/segments/staff/units?type=user", "u1\n")
	a.mustSend(t, 200, "PUT", "/v1/segments/staff", `{"description":"Our own"}`)
	for body, want := range map[string]string{
		"u1\nu2\n":                `"listed":2`,
		"\ufeffu1\r\n\r\nu1\r\n":  `"listed":1`,
		" Zoë Müller \nu 2":       `"listed":2`,
		strings.Repeat("\n", 100): `"listed":0`,
		"\ufeffUser_ID\r\nu1\r\n": `"listed":1`,
	} {
		if got := a.mustSend(t, 200, "PUT", "/v1/segments/staff/units?type=user", body); !strings.Contains(got.body, want) {
			t.Errorf("%q returns %s, want %s", body, got.body, want)
		}
	}
	for body, field := range map[string]string{"u1\nu\x002\n": "line 2.id", "id;name\nu1;Ann\n": "line 1", "u1\n\"u2\"\n": "line 2", strings.Repeat("u", 70_000): "line 1"} {
		if p := problemOf(t, a.mustSend(t, 422, "PUT", "/v1/segments/staff/units?type=user", body)); p.Field != field {
			t.Errorf("%.20q: %+v, want field %s", body, p, field)
		}
	}
	if p := problemOf(t, a.mustSend(t, 422, "PUT", "/v1/segments/staff/units", "u1")); p.Field != "type" {
		t.Errorf("without a type: %+v", p)
	}
}

// Changes to layers, domains and segments are versioned with their author and reason, which helps to diagnose a sample
// ratio mismatch.
func TestTargets_versions(t *testing.T) {
	t.Parallel()
	a := newPGAPI(t)
	a.mustSend(t, 201, "POST", "/v1/layers?reason=launch", `{"key":"page","unit_type":"user"}`)
	a.mustSend(t, 200, "PUT", "/v1/domains/everyone", `{"holdout":100}`)
	a.mustSend(t, 200, "PUT", "/v1/segments/staff", `{"description":"Our own"}`)
	a.mustSend(t, 200, "PUT", "/v1/segments/staff/units?type=user&reason=May", "u1\nu2\n", "If-Match", `"1"`)
	a.mustSend(t, 412, "PUT", "/v1/segments/staff/units?type=user", "u3\n", "If-Match", `"1"`)
	for path, want := range map[string]string{
		"domains/everyone":          `"changes":[{"field":"holdout","from":100,"to":500,"effect":"bias"`,
		"segments/staff/units":      `"changes":[{"field":"units","to":{"added":1,"removed":1},"effect":"new_units"`,
		"segments/staff?reason=why": `"changes":[{"field":"description","from":"Our own","effect":"nothing"}]`,
	} {
		body, query := `{"holdout":500}`, "?dry_run=1"
		switch {
		case strings.HasSuffix(path, "units"):
			body, query = "u1\nu3\n", "?type=user&dry_run=1"
		case strings.Contains(path, "?"):
			body, query = `{}`, "&dry_run=1"
		}
		if got := a.mustSend(t, 200, "PUT", "/v1/"+path+query, body); !strings.Contains(got.body, want) {
			t.Errorf("a dry run of %s returns %s, want %s", path, got.body, want)
		}
	}
	for path, want := range map[string]string{
		"layers/page/versions/1":       `"author":"127.0.0.1","reason":"launch","definition":{"key":"page","unit_type":"user"`,
		"domains/everyone/versions":    `"version":2`,
		"segments/staff/versions":      `"reason":"May","changes":[{"field":"units","to":{"added":2,"removed":0},"effect":"new_units"`,
		"segments/staff/versions/2":    `"definition":{"key":"staff","description":"Our own","listed":2}`,
		"domains/everyone/versions/99": "",
		"layers/nope/versions":         "",
	} {
		status := 200
		if want == "" {
			status = 404
		}
		if got := a.mustSend(t, status, "GET", "/v1/"+path, ""); !strings.Contains(got.body, want) {
			t.Errorf("GET %s = %s, want %s", path, got.body, want)
		}
	}
	old := a.mustSend(t, 200, "PUT", "/v1/segments/staff?dry_run=1", `{"rule":"x"}`).body
	a.mustSend(t, 200, "PUT", "/v1/segments/staff", old) // A response is accepted as a request body.
}

// A retried request starts only one new run.
func TestNewRun_retried(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	createSampleData(t, a)
	a.mustSend(t, 428, "POST", "/v1/experiments/button/new-run", "")
	for range 2 {
		got := a.mustSend(t, 200, "POST", "/v1/experiments/button/new-run", "", "If-Match", `"2"`)
		if !strings.Contains(got.body, `"no":2`) || got.Header.Get("ETag") != `"3"` {
			t.Errorf("new-run = %s with ETag %s, want run 2 in version 3", got.body, got.Header.Get("ETag"))
		}
	}
	a.mustSend(t, 200, "POST", "/v1/experiments/button/stop", `{"ship":"green"}`)
	a.mustSend(t, 200, "POST", "/v1/experiments/button/stop", "") // A second stop without an outcome keeps the shipped treatment.
	got := a.mustSend(t, 200, "POST", "/v1/treatments", `{"unit":{"type":"user","id":"`+inButton+`"}}`)
	if !strings.Contains(got.body, `"reason":"shipped"`) {
		t.Errorf("after green was shipped a unit gets %s", got.body)
	}
	if p := problemOf(t, a.mustSend(t, 422, "POST", "/v1/experiments/button/stop", `{"ship":"gren"}`)); p.Field != "ship" {
		t.Errorf("shipping an unknown treatment: %+v", p)
	}
}
