package main

import (
	"context"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

func (s *shop) History(_ context.Context, key string, q content.HistoryQuery) (content.History, error) {
	if key != "gate" {
		return content.History{}, experiment.ErrNotFound
	}
	effect := stats.Effect{Estimate: stats.Number{Value: 0.1, Defined: true}, Interval: stats.Interval{Low: -0.2, High: 0.4, Defined: true}}
	return content.History{
		Experiment: key, Run: 1, TimeZone: q.TimeZone, SplitBroke: "2026-05-04",
		Days: []content.HistoryDay{{Date: "2026-05-04", Mismatch: true, Treatments: []content.HistoryUnits{{Treatment: "blue", New: 1200}, {Treatment: "green", New: 1400}}}},
		Metrics: []content.MetricHistory{{Metric: q.Metrics[0], Days: []content.MetricDay{{Date: "2026-05-04", Results: []content.HistoryResult{
			{Treatment: "blue"}, {Treatment: "green", Difference: &effect, Lift: &effect},
		}}}}},
	}, nil
}

func TestReport_history(t *testing.T) {
	t.Parallel()
	var s shop
	out, err := runAt(t, &s, "", "report", "gate", "--history", "--tz", "Europe/Berlin", "--metric", "buyers")
	if err != nil {
		t.Fatal(err)
	}
	want := `gate, run 1, results at the end of each day (Europe/Berlin)
A sample ratio mismatch (SRM) was first detected at the end of 4 May 2026. Check
what changed on that day or shortly before.

new units   blue   green
2026-05-04  1,200  1,400

buyers
change vs control  green
2026-05-04         +10 % [-20 %, +40 %]
`
	if diff := cmp.Diff(want, out); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
	out, err = runAt(t, &s, "", "report", "gate", "--history", "--metric", "buyers", "--csv")
	if err != nil || !strings.HasPrefix(out, "date,treatment,new,") {
		t.Errorf("CSV = %s, %v", out, err)
	}
	for want, args := range map[string][]string{
		"require --history": {"--csv"}, "cannot be combined with --history": {"--history", "--days", "3"},
		"--by can be given only once": {"--by", "device", "--by", "items"},
	} {
		if _, err := runAt(t, &s, "", append([]string{"report", "gate"}, args...)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v = %v, want %q", args, err, want)
		}
	}
}
