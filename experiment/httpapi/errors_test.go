package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// TestErrors sends invalid requests. It checks each problem response, and that nothing was written.
func TestErrors(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	createSampleData(t, a)
	before := a.dumpState(t)

	define := func(slots, treatments string) string {
		return `{"key":"new","layer":"checkout","slots":` + slots + `,"treatments":` + treatments + `}`
	}
	const arms = `[{"key":"a","control":true,"weight":1}]`
	const noSlots = `[]`
	u3 := `{"unit":{"type":"user","id":"u3"}`
	long := strings.Repeat("x", 257)
	revised := strings.Replace(buttonJSON, `"to":5000`, `"to":4000`, 1)

	tests := []struct {
		name   string
		method string
		path   string
		body   string
		header []string
		status int
		kind   string
		field  string
	}{
		{"a body over 64 KiB", "POST", "/v1/treatments", u3 + strings.Repeat(" ", 64<<10) + `}`, nil, 413, "too-large", ""},
		{"a definition over 64 KiB", "POST", "/v1/experiments", define(noSlots, arms) + strings.Repeat(" ", 64<<10), nil, 413, "too-large", ""},
		{"a batch over 1 MiB", "POST", "/v1/events", `{"events":[` + purchase(2, "u1") + strings.Repeat(" ", 1<<20) + `]}`, nil, 413, "too-large", ""},
		{"broken JSON", "POST", "/v1/treatments", u3 + `,`, nil, 400, "bad-json", ""},
		{"broken JSON in a batch", "POST", "/v1/events", `{"events":[` + purchase(2, "u1") + `,{]}`, nil, 400, "bad-json", ""},
		{"no body", "POST", "/v1/treatments", "", []string{"Content-Type", "application/json"}, 400, "bad-json", ""},
		{"data after the value", "POST", "/v1/treatments", u3 + `}{}`, nil, 400, "bad-json", ""},
		{"not UTF-8", "POST", "/v1/treatments", "{\"unit\":{\"type\":\"user\",\"id\":\"\xff\"}}", nil, 400, "bad-json", ""},
		{"an unknown field", "POST", "/v1/treatments", u3 + `,"colour":1}`, nil, 400, "unknown-field", "colour"},
		{"an unknown field of a definition", "POST", "/v1/experiments", `{"key":"new","state":"running"}`, nil, 400, "unknown-field", "state"},
		{"a value of the wrong type", "POST", "/v1/treatments", `{"unit":{"type":"user","id":{}}}`, nil, 422, "invalid", "unit.id"},
		{"an id that is a floating-point number", "POST", "/v1/treatments", `{"unit":{"type":"user","id":17.0}}`, nil, 422, "invalid", "unit.id"},
		{"a parameter that does not exist", "GET", "/v1/experiments?status=running", "", nil, 400, "unknown-parameter", "status"},
		{"a parameter on a route without parameters", "GET", "/v1/experiments/button?from=2026-01-01", "", nil, 400, "unknown-parameter", "from"},
		{"a parameter with two values", "GET", "/v1/experiments?state=running&state=draft", "", nil, 422, "invalid", "state"},
		{"an invalid boolean parameter", "POST", "/v1/events?strict=maybe", `{"events":[` + purchase(2, "u1") + `]}`, nil, 422, "invalid", "strict"},
		{"an invalid event in a strict batch", "POST", "/v1/events?strict=1", `{"events":[` + purchase(2, "u1") + `,{}]}`, nil, 422, "invalid", "events[1].id"},
		{"an unsupported content encoding", "POST", "/v1/treatments", u3 + `}`, []string{"Content-Encoding", "br"}, 415, "media-type", ""},
		{"a body that is not gzip as declared", "POST", "/v1/treatments", u3 + `}`, []string{"Content-Encoding", "gzip"}, 400, "bad-json", ""},
		{"another content type", "POST", "/v1/treatments", u3 + `}`, []string{"Content-Type", "text/plain"}, 415, "media-type", ""},
		{"null", "POST", "/v1/treatments", `null`, nil, 422, "invalid", "unit.type"},

		{"an id over 256 bytes", "POST", "/v1/treatments", `{"unit":{"type":"user","id":"` + long + `"}}`, nil, 422, "invalid", "unit.id"},
		{"an id over 256 bytes of a unit", "GET", "/v1/units/user/" + long, "", nil, 422, "invalid", "unit.id"},
		{"an id over 256 bytes to expose", "POST", "/v1/exposures", `{"unit":{"type":"user","id":"` + long + `"},"experiments":["button"]}`, nil, 422, "invalid", "unit.id"},
		{"an unpaired surrogate", "POST", "/v1/treatments", `{"unit":{"type":"user","id":"\ud800x"}}`, nil, 422, "invalid", "unit.id"},
		{"a control character", "POST", "/v1/treatments", `{"unit":{"type":"user","id":"a\u0000"}}`, nil, 422, "invalid", "unit.id"},
		{"an invalid unit type", "POST", "/v1/treatments", `{"unit":{"type":"User","id":"u3"}}`, nil, 422, "invalid", "unit.type"},
		{"too many experiments named", "POST", "/v1/treatments", u3 + `,"experiments":["a"` + strings.Repeat(`,"a"`, 1000) + `]}`, nil, 422, "invalid", "experiments"},

		{"an unknown experiment", "GET", "/v1/experiments/nope", "", nil, 404, "not-found", ""},
		{"an unknown experiment to start", "POST", "/v1/experiments/nope/start", "", nil, 404, "not-found", ""},
		{"an unknown experiment to change", "PUT", "/v1/experiments/nope", strings.Replace(buttonJSON, `"button"`, `"nope"`, 1), []string{"If-Match", `"1"`}, 404, "not-found", ""},
		{"a key with NUL", "GET", "/v1/experiments/%00", "", nil, 404, "not-found", ""},
		{"a key that is not UTF-8", "GET", "/v1/layers/%FF%2F", "", nil, 404, "not-found", ""},
		{"a unit that is not UTF-8", "GET", "/v1/units/user/%FF", "", nil, 422, "invalid", "unit.id"},
		{"an unknown layer", "GET", "/v1/layers/nope", "", nil, 404, "not-found", ""},
		{"an unknown layer to use", "POST", "/v1/experiments", strings.Replace(define(noSlots, arms), "checkout", "nope", 1), nil, 422, "invalid", "layer"},
		{"an unknown state", "GET", "/v1/experiments?state=happy", "", nil, 422, "invalid", "state"},

		{"slots of another experiment", "POST", "/v1/experiments", define(`[{"from":4999,"to":5000}]`, arms), nil, 409, "slots-taken", "slots"},
		{"slots of another experiment, in a change", "PUT", "/v1/experiments/button", strings.Replace(buttonJSON, `"to":5000`, `"to":5001`, 1), []string{"If-Match", `"2"`}, 409, "slots-taken", "slots"},
		{"slots that overlap themselves", "POST", "/v1/experiments", define(`[{"from":7000,"to":8000},{"from":7999,"to":9000}]`, arms), nil, 422, "invalid", "slots[1]"},
		{"slots beyond the last", "POST", "/v1/experiments", define(`[{"from":9000,"to":10001}]`, arms), nil, 422, "invalid", "slots[0]"},
		{"weights that sum to zero", "POST", "/v1/experiments", define(noSlots, `[{"key":"a","control":true,"weight":0},{"key":"b","weight":0}]`), nil, 422, "invalid", "treatments"},
		{"a negative weight", "POST", "/v1/experiments", define(noSlots, `[{"key":"a","control":true,"weight":2},{"key":"b","weight":-1}]`), nil, 422, "invalid", "treatments[1].weight"},
		{"only some weights", "POST", "/v1/experiments", define(noSlots, `[{"key":"a","control":true},{"key":"b","weight":1}]`), nil, 422, "invalid", "treatments[0].weight"},
		{"two controls", "POST", "/v1/experiments", define(noSlots, `[{"key":"a","control":true},{"key":"b","control":true}]`), nil, 422, "invalid", "treatments"},
		{"a value that is null", "POST", "/v1/experiments", define(noSlots, `[{"key":"a","control":true,"weight":1,"values":{"v":null}}]`), nil, 422, "invalid", "treatments[0].values.v"},
		{"a list with a NUL character", "POST", "/v1/experiments", define(noSlots, `[{"key":"a","control":true,"weight":1,"values":{"v":["\u0000"]}}]`), nil, 422, "invalid", "treatments[0].values.v"},
		{"a key that is a number", "POST", "/v1/experiments", `{"key":7}`, nil, 422, "invalid", "key"},
		{"a treatment's key that is a number", "PUT", "/v1/experiments/cart", `{"treatments":[{"key":7}]}`, []string{"If-Match", `"1"`}, 422, "invalid", "treatments.key"},
		{"a treatment number, which only the server sets", "POST", "/v1/experiments", define(noSlots, `[{"key":"a","control":true,"weight":1,"no":1}]`), nil, 400, "unknown-field", "no"},
		{"an invalid start time", "POST", "/v1/experiments", `{"key":"new","layer":"checkout","start":"soon","treatments":` + arms + `}`, nil, 422, "invalid", "start"},
		{"an end that has no JSON form in UTC", "POST", "/v1/experiments", `{"key":"new","layer":"checkout","end":"9999-12-31T23:59:59-01:00","treatments":` + arms + `}`, nil, 422, "invalid", "end"},
		{"a description with NUL", "POST", "/v1/experiments", `{"key":"new","layer":"checkout","description":"a\u0000","treatments":` + arms + `}`, nil, 422, "invalid", "description"},
		{"a taken key", "POST", "/v1/experiments", strings.Replace(buttonJSON, "green", "red", 2), nil, 409, "exists", "key"},
		{"a taken key of a layer", "POST", "/v1/layers", `{"key":"checkout","unit_type":"device"}`, nil, 409, "exists", "key"},
		{"an invalid layer key", "POST", "/v1/layers", `{"key":"Check out","unit_type":"user"}`, nil, 422, "invalid", "key"},

		{"resuming a draft", "POST", "/v1/experiments/cart/resume", "", nil, 409, "bad-transition", ""},
		{"pausing a draft", "POST", "/v1/experiments/cart/pause", "", nil, 409, "bad-transition", ""},
		{"starting a stopped experiment", "POST", "/v1/experiments/old/start", "", nil, 409, "bad-transition", ""},
		{"archiving a running experiment", "POST", "/v1/experiments/button/archive", "", nil, 409, "bad-transition", ""},
		{"removing a treatment that has run", "PUT", "/v1/experiments/button", strings.Replace(buttonJSON, `"key":"green"`, `"key":"red"`, 1), []string{"If-Match", `"2"`}, 422, "invalid", "treatments"},
		{"another key than the path's", "PUT", "/v1/experiments/cart", buttonJSON, []string{"If-Match", `"1"`}, 422, "invalid", "key"},
		{"a stale ETag", "PUT", "/v1/experiments/button", revised, []string{"If-Match", `"1"`}, 412, "stale-etag", ""},
		{"an ETag that is not a version", "PUT", "/v1/experiments/button", revised, []string{"If-Match", `"abc"`}, 412, "stale-etag", ""},
		{"a stale ETag of a step", "POST", "/v1/experiments/button/stop", "", []string{"If-Match", `"1"`}, 412, "stale-etag", ""},
		{"no ETag", "PUT", "/v1/experiments/button", revised, nil, 428, "if-match-missing", ""},
		{"an ETag without quotes", "PUT", "/v1/experiments/button", revised, []string{"If-Match", `2`}, 400, "bad-if-match", ""},
		{"an ETag without quotes", "PUT", "/v1/experiments/button", revised, []string{"If-Match", `2`}, 400, "bad-if-match", ""},

		{"no events", "POST", "/v1/events", `{"events":[]}`, nil, 422, "invalid", "events"},
		{"1,001 events", "POST", "/v1/events", `{"events":[` + purchase(2, "u1") + strings.Repeat(`,{}`, 1000) + `]}`, nil, 422, "invalid", "events"},
		{"no experiments to expose", "POST", "/v1/exposures", u3 + `}`, nil, 422, "invalid", "experiments"},
		{"an exposure in the future", "POST", "/v1/exposures", u3 + `,"experiments":["button"],"exposed_at":"2026-05-04T03:08:00Z"}`, nil, 422, "invalid", "exposed_at"},
		{"an invalid exposure time", "POST", "/v1/exposures", u3 + `,"experiments":["button"],"exposed_at":"yesterday"}`, nil, 422, "invalid", "exposed_at"},

		{"a state in a definition", "PUT", "/v1/experiments/button", buttonJSON[:len(buttonJSON)-1] + `,"state":"paused"}`, []string{"If-Match", `"2"`}, 422, "invalid", "state"},
		{"a state in a patch", "PATCH", "/v1/experiments/button", `{"state":"paused"}`, nil, 422, "invalid", "state"},
		{"another key in a patch", "PATCH", "/v1/experiments/button", `{"key":"b"}`, nil, 422, "invalid", "key"},
		{"an unknown field in a patch", "PATCH", "/v1/experiments/button", `{"colour":1}`, nil, 400, "unknown-field", "colour"},
		{"a patch of an old version", "PATCH", "/v1/experiments/button", `{"slots":[]}`, []string{"If-Match", `"1"`}, 412, "stale-etag", ""},
		{"no such route", "GET", "/v2/experiments", "", nil, 404, "no-route", ""},
		{"no such method", "POST", "/v1/experiments/button", "", nil, 405, "method-not-allowed", ""},
	}
	for _, tt := range tests {
		got := a.send(t, tt.method, tt.path, tt.body, tt.header...)
		p := problemOf(t, got)
		if got.StatusCode != tt.status || p.Type != "/problems/"+tt.kind || p.Field != tt.field {
			t.Errorf("%s: got %d %s field %q (%s), want %d %s field %q",
				tt.name, got.StatusCode, p.Type, p.Field, p.Detail, tt.status, tt.kind, tt.field)
		}
		if after := a.dumpState(t); after != before {
			t.Fatalf("%s: something was written:\n%s\nbefore:\n%s", tt.name, after, before)
		}
	}
	if logged := a.log.String(); logged != "" {
		t.Errorf("client errors were logged:\n%s", logged)
	}
}

func TestMethodNotAllowed_listsMethods(t *testing.T) {
	t.Parallel()
	got := newAPI(t).send(t, "POST", "/v1/experiments/button", "")
	if allow := got.Header.Get("Allow"); allow != "DELETE, GET, HEAD, PATCH, PUT" {
		t.Errorf("Allow = %q, want DELETE, GET, HEAD, PATCH, PUT", allow)
	}
}

// Each invalid event of a batch is rejected with the name of the invalid field, and the other events are stored.
func TestEvents_validatedIndependently(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	with := func(n int, old, repl string) string {
		text := purchase(n, "u1")
		if !strings.Contains(text, old) {
			t.Fatalf("no %s in %s", old, text)
		}
		return strings.Replace(text, old, repl, 1)
	}
	tests := []struct{ name, event, result, field string }{
		{"valid", purchase(0, "u1"), "accepted", ""},
		{"no id", with(1, `"id":"00000000-0000-4000-8000-000000000001",`, ``), "rejected", "id"},
		{"an id that is no UUID", with(2, `"00000000-0000-4000-8000-000000000002"`, `"2"`), "rejected", "id"},
		{"an id that is a number", with(3, `"00000000-0000-4000-8000-000000000003"`, `3`), "rejected", "id"},
		{"a refund with a positive discount", with(4, `1999`, `-1`), "rejected", "discounts"},
		{"an amount with a fraction", with(5, `1999`, `19.99`), "rejected", "items_total"},
		{"a negative discount", with(6, `200,`, `-2000,`), "rejected", "discounts"},
		{"an invalid currency", with(7, `EUR`, `euro`), "rejected", "currency"},
		{"the future", with(8, `03:00:00Z`, `03:07:02Z`), "rejected", "occurred_at"},
		{"an empty time", with(9, `2026-05-04T03:00:00Z`, ``), "rejected", "occurred_at"},
		{"an omitted time", with(10, `"occurred_at":"2026-05-04T03:00:00Z",`, ``), "accepted", ""},
		{"an id over 256 bytes", with(10, `"u1"`, `"`+strings.Repeat("x", 257)+`"`), "rejected", "unit.id"},
		{"an unknown field", with(11, `"currency"`, `"money"`), "rejected", "money"},
		{"money without a purchase", with(12, `"purchase"`, `"view"`), "rejected", "items_total"},
		{"a number out of range", with(13, `"items_total":1999`, `"value":1e999`), "rejected", "value"},
		{"not an object", `7`, "rejected", ""},
		{"the latest allowed time", with(15, `03:00:00Z`, `03:07:01Z`), "accepted", ""},
		{"a duplicate of the first event", purchase(0, "u1"), "duplicate", ""},
		{"a property that is an object", with(18, `"currency"`, `"properties":{"a":1,"shopCart":{"items":3}},"currency"`), "accepted", "properties.shopCart"},
		{"a property with an invalid name", with(19, `"currency"`, `"properties":{"cart size":3},"currency"`), "accepted", "properties.cart size"},
		{"a property out of range", with(20, `"currency"`, `"properties":{"size":1e999},"currency"`), "accepted", "properties.size"},
		{"properties without names", with(21, `"currency"`, `"properties":["mobile"],"currency"`), "rejected", "properties"},
		{"a currency in lower case", with(22, `EUR`, `eur`), "accepted", ""},
	}
	events := make([]string, len(tests))
	for i, tt := range tests {
		events[i] = tt.event
	}
	got := a.mustSend(t, http.StatusOK, "POST", "/v1/events", `{"events":[`+strings.Join(events, ",")+`]}`)
	var resp struct {
		Results []struct{ ID, Result, Reason, Field string }
	}
	unmarshal(t, got.body, &resp)
	if len(resp.Results) != len(tests) {
		t.Fatalf("%d results, want %d", len(resp.Results), len(tests))
	}
	for i, tt := range tests {
		want := ""
		if tt.result == "rejected" || tt.field != "" {
			want = fmt.Sprintf("events[%d]", i)
			if tt.field != "" {
				want += "." + tt.field
			}
		}
		r := resp.Results[i]
		if r.Result != tt.result || r.Field != want || (r.Reason != "") != (want != "") {
			t.Errorf("%s: %+v, want %s with field %q", tt.name, r, tt.result, want)
		}
	}
	if len(a.store.events) != 7 {
		t.Errorf("%d events are stored, want the 7 that were accepted", len(a.store.events))
	}
}
