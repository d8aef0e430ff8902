package httpapi_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
)

const requestForU2 = `{"unit":{"type":"user","id":"u2"}}`

func gzipText(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.String()
}

func TestCompressedBody(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	createSampleData(t, a)
	plain := a.mustSend(t, 200, "POST", "/v1/treatments", requestForU2)
	got := a.mustSend(t, 200, "POST", "/v1/treatments", gzipText(requestForU2), "Content-Encoding", "gzip")
	if got.body != plain.body {
		t.Errorf("the compressed request returns %s, want %s", got.body, plain.body)
	}
	// The size limit applies to the decompressed body.
	bomb := gzipText(`{"unit":{"type":"user","id":"` + strings.Repeat("a", 1<<20) + `"}}`)
	if got := a.send(t, "POST", "/v1/treatments", bomb, "Content-Encoding", "gzip"); got.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("%d bytes that decompress to 1 MiB: %d %s, want 413", len(bomb), got.StatusCode, got.body)
	}
}

// Some clients, such as Python's urllib, send the whole body before they read the response. They must still receive the
// 413.
func TestLargeBody_sentFirst(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", strings.TrimPrefix(a.url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const size = 8 << 20
	_, err = fmt.Fprintf(conn, "POST /v1/events HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", size, strings.Repeat(" ", size))
	if err != nil {
		t.Fatalf("the connection broke before the whole body was sent: %v", err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("status %d, want 413", resp.StatusCode)
	}
}

// TestRecorder_largeEvents records events with properties of the maximum size, so only a few events fit in one request.
func TestRecorder_largeEvents(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	e := client.Event{Unit: client.Unit{Type: "user", ID: "u1"}, Type: "page_view", OccurredAt: clock(), Properties: map[string]experiment.Value{}}
	for i := range experiment.MaxProperties {
		e.Properties[fmt.Sprint("p", i)] = experiment.StringValue(strings.Repeat("<", 256))
	}
	r := client.NewRecorder(a.client, client.RecorderOptions{})
	const many = 100
	for range many {
		if err := r.Record(e); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Close(t.Context()); err != nil || len(a.store.events) != many {
		t.Errorf("Close() = %v with %d events, want %d", err, len(a.store.events), many)
	}
}

// The history of a unit includes the properties of its events.
func TestEvents_properties(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	const properties = `"properties":{"country":"DE","gift":true,"items":3,"rate":3.0}`
	a.mustSend(t, 200, "POST", "/v1/events", `{"events":[`+strings.Replace(purchase(1, "u1"), `"currency"`, strings.Replace(properties, `"gift"`, `"coupon":null,"gift"`, 1)+`,"currency"`, 1)+`]}`)
	if got := a.mustSend(t, 200, "GET", "/v1/units/user/u1", ""); !strings.Contains(got.body, properties) {
		t.Errorf("the history of the unit is %s, want %s in it", got.body, properties)
	}
}

func TestUnitID_number(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	createSampleData(t, a)
	text := a.mustSend(t, 200, "POST", "/v1/treatments", `{"unit":{"type":"user","id":"90071992547409931"}}`)
	number := a.mustSend(t, 200, "POST", "/v1/treatments", `{"unit":{"type":"user","id":90071992547409931}}`)
	if diff := cmp.Diff(text.body, number.body); diff != "" {
		t.Errorf("an id as a number is another unit (-text +number):\n%s", diff)
	}
}

// TestRevise_acceptsResponseAsRequest sends the response of a GET as the body of a PUT, with one weight changed.
func TestRevise_acceptsResponseAsRequest(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	createSampleData(t, a)
	read := a.mustSend(t, 200, "GET", "/v1/experiments/button", "")
	changed := strings.Replace(read.body, `"weight":1`, `"weight":2`, 1)
	revised := a.mustSend(t, 200, "PUT", "/v1/experiments/button", changed, "If-Match", read.Header.Get("ETag"))
	if !strings.Contains(revised.body, `"weight":2`) || !strings.Contains(revised.body, `"key":"bought"`) || !strings.Contains(revised.body, `"version":3`) {
		t.Errorf("revised: %s", revised.body)
	}
	again := a.mustSend(t, 200, "PUT", "/v1/experiments/button", changed, "If-Match", read.Header.Get("ETag"))
	if again.body != revised.body {
		t.Errorf("the retry returns %s, want %s", again.body, revised.body)
	}
}

func TestPatch(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	createSampleData(t, a)
	a.mustSend(t, 200, "PATCH", "/v1/experiments/button", `{"description":"green sells","end":"2027-01-01T00:00:00Z"}`, "Content-Type", "application/merge-patch+json")
	got := a.mustSend(t, 200, "PATCH", "/v1/experiments/button", `{"end":null}`, "If-Match", `"3"`)
	want := a.mustSend(t, 200, "GET", "/v1/experiments/button", "").body
	if got.body != want || strings.Contains(want, `"end"`) || !strings.Contains(want, "green sells") || !strings.Contains(want, `"columns":4`) || !strings.Contains(want, `"version":4`) {
		t.Errorf("patched: %s, stored: %s", got.body, want)
	}
	if again := a.mustSend(t, 200, "PATCH", "/v1/experiments/button", `{"end":null}`, "If-Match", `"3"`); again.body != want {
		t.Errorf("a patch that changes nothing returns %s, want %s", again.body, want)
	}
}

func TestIfNoneMatch(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	createSampleData(t, a)
	for tag, want := range map[string]int{`"2"`: 304, `W/"2"`: 304, `"1", "2"`: 304, `*`: 304, `"1"`: 200, `2`: 200} {
		if got := a.send(t, "GET", "/v1/experiments/button", "", "If-None-Match", tag); got.StatusCode != want || got.Header.Get("ETag") != `"2"` {
			t.Errorf("If-None-Match: %s: %d with ETag %s, want %d with \"2\"", tag, got.StatusCode, got.Header.Get("ETag"), want)
		}
	}
}

func TestPaths_trailingSlashAndSuggestions(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	createSampleData(t, a)
	a.mustSend(t, 200, "GET", "/v1/experiments/", "")
	a.mustSend(t, 200, "GET", "/v1/experiments/button/", "")
	if got := a.mustSend(t, 200, "GET", "/v1/units/user/a%2F", ""); !strings.Contains(got.body, `"id":"a/"`) {
		t.Errorf("a slash that belongs to the id is cut off: %s", got.body)
	}
	for path, name := range map[string]string{"/v1/experiments/button/begin": "archive, explain, new-run, pause, resume, start, stop, switch-off, switch-on, versions", "/v1/experiment": "events, experiments, exposures"} {
		if got := a.mustSend(t, 404, "POST", path, ""); !strings.Contains(got.body, name) {
			t.Errorf("%s: %s, want these suggestions: %s", path, got.body, name)
		}
	}
}

func TestWarnings(t *testing.T) {
	t.Parallel()
	a := newAPI(t, func(o *httpapi.Options) { o.UnitTypes = func() []string { return []string{"user"} } })
	createSampleData(t, a)
	tests := []struct{ method, path, body, want string }{
		{"POST", "/v1/experiments", strings.NewReplacer(`"cart"`, `"new"`, `5000`, `7000`, `6000`, `8000`).Replace(cartJSON), ""},
		{"POST", "/v1/experiments", `{"key":"x","layer":"checkout","treatments":[{"key":"a","control":true,"weight":1},{"key":"b","weight":1}]}`, `"warnings":["slots: `},
		{"POST", "/v1/experiments/x/start", "", `"warnings":["slots: `},
		{"PATCH", "/v1/experiments/x", `{"slots":[{"from":9000,"to":9001}],"end":"2026-05-04T03:02:01Z"}`, `"warnings":["end: `},
		{"PATCH", "/v1/experiments/x", `{"treatments":[{"key":"a","control":true,"weight":1},{"key":"b","weight":0}],"end":null}`, `"warnings":["treatments: only a`},
		{"POST", "/v1/experiments/x/stop", "", ""},
		{"POST", "/v1/treatments", requestForU2, ""},
		{"POST", "/v1/treatments", `{"unit":{"type":"usr","id":"u2"}}`, `"warnings":["unit.type: no layer has the unit type \"usr\"; the layers have these unit types: user"]`},
		{"POST", "/v1/events", `{"events":[` + strings.Replace(purchase(1, "u2"), `"type":"user"`, `"type":"usr"`, 1) + `,{}]}`, `{"accepted":0,"duplicate":1,"rejected":1,"warnings":["unit.type: no layer has the unit type`},
		{"POST", "/v1/treatments", `{"unit":{"type":"user","id":"u2 "}}`, `"warnings":["unit.id: has leading or trailing whitespace`},
		{"POST", "/v1/treatments", `{"unit":{"type":"user","id":"Rene\u0301"}}`, `"warnings":["unit.id: is not in Unicode NFC`},
	}
	for _, tt := range tests {
		got := a.send(t, tt.method, tt.path, tt.body)
		if got.StatusCode > 201 || tt.want == "" && strings.Contains(got.body, "warnings") || !strings.Contains(got.body, tt.want) {
			t.Errorf("%s %s %s: %d %s, want %s", tt.method, tt.path, tt.body, got.StatusCode, got.body, tt.want)
		}
	}
	if got := a.mustSend(t, 422, "POST", "/v1/treatments?strict=true", `{"unit":{"type":"usr","id":"u2"}}`); problemOf(t, got).Field != "unit.type" {
		t.Errorf("in strict mode: %s", got.body)
	}
}

// TestPages checks CORS with the requests that a browser sends for the scripts of a website.
func TestPages(t *testing.T) {
	t.Parallel()
	const shop = "https://shop.example"
	a := newAPI(t, func(o *httpapi.Options) {
		o.Origins = []string{shop}
		o.Guard = access.New(access.Options{Origins: o.Origins, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()})
	})
	createSampleData(t, a)
	ask := []string{"Access-Control-Request-Method", "POST", "Access-Control-Request-Headers", "authorization,content-type"}
	for _, tt := range []struct {
		method, path, origin string
		header               []string
		status               int
		shared               string
	}{
		{"OPTIONS", "/v1/treatments", shop, ask, 200, shop},
		{"OPTIONS", "/v1/treatments", "https://other.example", ask, 200, ""},
		{"OPTIONS", "/ofrep/v1/evaluate/flags/button", shop, append(ask[:3:3], "x-api-key,content-type,if-none-match"), 200, shop},
		{"OPTIONS", "/v1/layers", shop, ask, 405, ""},
		{"POST", "/v1/treatments", shop, []string{"Sec-Fetch-Site", "cross-site"}, 200, shop},
		{"POST", "/v1/treatments", "https://other.example", []string{"Sec-Fetch-Site", "cross-site"}, 403, ""},
		{"POST", "/v1/layers", shop, []string{"Sec-Fetch-Site", "cross-site"}, 403, ""},
	} {
		got := a.send(t, tt.method, tt.path, requestForU2, append(tt.header, "Origin", tt.origin)...)
		if shared := got.Header.Get("Access-Control-Allow-Origin"); got.StatusCode != tt.status || shared != tt.shared {
			t.Errorf("%s %s from a page of %s: %d shared with %q, want %d and %q", tt.method, tt.path, tt.origin, got.StatusCode, shared, tt.status, tt.shared)
		}
	}
}
