package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestHistory(t *testing.T) {
	t.Parallel()
	const path = "/v1/experiments/button/report/history"
	const header = "date,treatment,new,exposed,split_broken,metric,currency,units,value,difference,difference_low,difference_high,lift,lift_low,lift_high,p\n"
	for query, row := range map[string]string{
		"format=csv&metric=sales": "2026-02-01,'-blue,9,9,true,sales,EUR,9,0.5,0.5,0,2,0.5,0,2,0.5\n",
		"format=csv":              "2026-02-01,'-blue,9,9,true,,,,,,,,,,,\n", // The values of a metric with a problem are meaningless.
	} {
		if diff := cmp.Diff(header+row, get(t, path+"?"+query).Body.String()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", query, diff)
		}
	}
	for query, want := range map[string]string{
		"format=xml":             "must be json or csv",
		"by=device":              "is supported only by the report",
		"as_of=yesterday":        "must be a time",
		"metric=sales&metric=no": "none of that name",
	} {
		if w := get(t, path+"?"+query); w.Code != http.StatusUnprocessableEntity || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s, want 422 and %q", query, w.Code, w.Body, want)
		}
	}
}
