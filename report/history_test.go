package report_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// compareHistory compares the history of a stopped run with the run's reports. The last day must equal the current report. Without later
// corrections, every other day must equal the report as of the end of that day.
func (f fixture) compareHistory(t *testing.T) {
	t.Helper()
	f.compareDays(t, "with corrected orders", 1)
	if _, err := f.pool.Exec(t.Context(), `UPDATE event SET received_at = occurred_at, order_id = NULL, valid_from = NULL, valid_until = NULL;`+notImportedSQL); err != nil {
		t.Fatal(err)
	}
	f.compareDays(t, "without late data", 100)
}

func (f fixture) compareDays(t *testing.T, when string, days int) {
	t.Helper()
	h, err := f.History(t.Context(), "button", content.HistoryQuery{TimeZone: "America/New_York"})
	if err != nil {
		t.Fatal(err)
	}
	if len(h.Days) < 5 || h.EveryDays != 1 || len(h.Metrics) < 11 {
		t.Fatalf("%s: %d days of %d metrics", when, len(h.Days), len(h.Metrics))
	}
	zone, err := time.LoadLocation(h.TimeZone)
	if err != nil {
		t.Fatal(err)
	}
	for back := range min(days, len(h.Days)) {
		i := len(h.Days) - 1 - back
		settings := report.Settings{Afresh: true}
		if back > 0 {
			end, err := time.ParseInLocation(time.DateOnly, h.Days[i+1].Date, zone)
			if err != nil {
				t.Fatal(err)
			}
			settings.AsOf = new(end.Add(-time.Microsecond))
		}
		r, err := f.ReportWith(t.Context(), "button", settings)
		if err != nil {
			t.Fatal(err)
		}
		compareDay(t, fmt.Sprintf("%s, %s", when, h.Days[i].Date), r, h, i)
	}
}

func compareDay(t *testing.T, when string, r report.Report, h content.History, day int) {
	t.Helper()
	now := h.Days[day]
	if now.Split != r.SRM.Watched || now.Mismatch != r.SRM.Mismatch {
		t.Errorf("%s: SRM check = %+v, want %+v", when, now, r.SRM)
	}
	for i, u := range now.Treatments {
		if u.Treatment != r.Treatments[i].Treatment || u.Exposed != r.Treatments[i].Exposed {
			t.Errorf("%s: units %+v, want %+v", when, u, r.Treatments[i])
		}
	}
	compared := 0
	for _, m := range h.Metrics {
		if (m.Metric == "capped" || m.Metric == "usual_order") && day < len(h.Days)-1 {
			continue // The history applies the current quantile cap to earlier days.
		}
		if m.Problem != "" {
			continue // For example, a quantile metric has no history.
		}
		want := extractResults(r, m)
		if want == nil {
			continue // There were no sales in this currency yet.
		}
		compared++
		if diff := cmp.Diff(want, m.Days[day].Results); diff != "" {
			t.Errorf("%s: %s %s (-report +history):\n%s", when, m.Metric, m.Currency, diff)
		}
	}
	if compared < 5 {
		t.Errorf("%s: only %d metrics could be compared", when, compared)
	}
}

// extractResults returns a report's results for one metric and currency, in the format of a history.
func extractResults(r report.Report, of content.MetricHistory) []content.HistoryResult {
	var found []report.Result
	for _, m := range r.Metrics {
		if m.Metric != of.Metric {
			continue
		}
		if m.Currency == of.Currency {
			found = m.Results
		}
		for _, other := range m.Others {
			if other.Currency == of.Currency {
				found = other.Results
			}
		}
	}
	var out []content.HistoryResult
	for _, f := range found {
		now := content.HistoryResult{Treatment: f.Treatment, Units: f.Units, Value: f.Shown()}
		if f.Comparison != nil {
			difference, lift, p := f.Comparison.Shown(r.Method)
			now.Difference, now.Lift, now.P = &difference, &lift, p
		}
		out = append(out, now)
	}
	return out
}
