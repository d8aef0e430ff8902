package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSeries_formats(t *testing.T) {
	t.Parallel()
	const (
		asJSON  = "application/json"
		asCSV   = "text/csv; charset=utf-8; header=present"
		asLines = "application/x-ndjson"
	)
	for _, tt := range []struct{ query, accept, want string }{
		{"", "", asJSON},
		{"", "*/*", asJSON},
		{"", "text/html,application/xhtml+xml,*/*;q=0.8", asJSON},
		{"", "text/csv", asCSV},
		{"", "application/json;q=0.5, text/csv", asCSV},
		{"", "text/csv;q=0", asJSON},
		{"", "application/x-ndjson", asLines},
		{"?format=csv", "application/json", asCSV},
		{"?format=ndjson", "", asLines},
		{"?format=json", "text/csv", asJSON},
	} {
		w := get(t, "/v1/series"+tt.query, tt.accept)
		if got := w.Header().Get("Content-Type"); w.Code != http.StatusOK || got != tt.want {
			t.Errorf("%s, Accept: %s: %d %s, want %s", tt.query, tt.accept, w.Code, got, tt.want)
		}
	}
	want := `date,treatment,sessions,units,events,buyers,currency,orders,items_total,discounts,sales
2026-02-01,'-blue,4,3,2,1,EUR,1,500,600,-100
2026-02-01,'-blue,,,,,JPY,1,0,0,0
`
	if diff := cmp.Diff(want, get(t, "/v1/series?format=csv").Body.String()); diff != "" {
		t.Errorf("CSV (-want +got):\n%s", diff)
	}
	if got := get(t, "/v1/series?format=ndjson").Body.String(); !strings.HasPrefix(got, `{"date":"2026-02-01","treatment":"-blue","sessions":4,`) || strings.Count(got, "\n") != 1 {
		t.Errorf("lines = %s", got)
	}
}

func TestSeries_refuses(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{
		"format=xml":                             "must be json, csv or ndjson",
		"tz=Mars":                                "no such time zone",
		"tolerance_seconds=0":                    "add a parameter such as experiment=button",
		"as_of=yesterday":                        "must be a time",
		"experiment=button&tolerance_seconds=-1": "must be a number from 0 to 86400",
	} {
		if w := get(t, "/v1/series?"+query); w.Code != http.StatusUnprocessableEntity || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s, want 422 and %q", query, w.Code, w.Body, want)
		}
	}
}

func TestFiles_stateTheirAge(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/v1/series?format=csv", "/v1/series?format=ndjson", "/v1/experiments/button/report/history?format=csv"} {
		header := get(t, path).Header()
		if header.Get("Xpd-Watermark") != "1970-01-01T00:00:02Z" || !strings.Contains(header.Get("Xpd-Warning"), "1970-01-01 00:00:04 UTC") {
			t.Errorf("%s has the headers %v, want the watermark and the time of the newer data", path, header)
		}
	}
}
