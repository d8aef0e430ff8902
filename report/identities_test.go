package report_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
)

func (f fixture) mergeIdentities(t *testing.T, from, to string) {
	t.Helper()
	if err := f.Alias(t.Context(), unit(from), unit(to)); err != nil {
		t.Fatal(err)
	}
}

// The events of all IDs of a merged identity count for one unit.
func TestReport_mergedIdentities(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.runStore(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, "b1", "b2", "anon-b2", "mixed")
	f.importExposures(t, "green", at.Add(time.Second), "anon-mixed", "g1", "g2")
	f.importEvents(t,
		newOrder("b1", "o1", at.Add(time.Minute), 100),
		newOrder("anon-b2", "o2", at.Add(time.Minute), 5000), newOrder("b2", "o2", at.Add(2*time.Minute), 200), // The other ID corrects the order.
		purchase("g1", at.Add(time.Minute), 300, "EUR"), purchase("anon-g1", at.Add(time.Minute), 400, "EUR"),
		purchase("phone-g1", at.Add(time.Minute), 500, "EUR"), purchase("anon-mixed", at.Add(time.Minute), 9000, "EUR"),
	)
	for _, a := range [][2]string{{"anon-b2", "b2"}, {"anon-g1", "g1"}, {"phone-g1", "anon-g1"}, {"anon-mixed", "mixed"}} {
		f.mergeIdentities(t, a[0], a[1])
	}
	check := func(when string, conflicting, excluded int64, converted map[string]int64, sales map[string]float64) {
		t.Helper()
		got := f.readReport(t)
		if got.LeftOut.Conflicting != conflicting || got.LeftOut.Excluded != excluded {
			t.Errorf("%s: LeftOut = %+v, want %d conflicting and %d excluded", when, got.LeftOut, conflicting, excluded)
		}
		for _, m := range got.Metrics {
			for _, r := range m.Results {
				if r.Converted != converted[r.Treatment] || m.Kind == experiment.MetricSales && r.Value.Value != sales[r.Treatment] {
					t.Errorf("%s: %s of %s = %+v, want %d and %v", when, m.Metric, r.Treatment, r, converted[r.Treatment], sales[r.Treatment])
				}
			}
		}
	}
	check("with aliases", 1, 0, map[string]int64{"blue": 2, "green": 1}, map[string]float64{"blue": 150, "green": 600})

	// Erasing a merged identity changes no result.
	before := f.readReport(t)
	if _, err := f.ForgetUnit(t.Context(), unit("anon-g1")); err != nil {
		t.Fatal(err)
	}
	if _, err := f.ForgetUnit(t.Context(), unit("b2")); err != nil {
		t.Fatal(err)
	}
	after := f.readReport(t)
	after.GeneratedAt, after.Watermark = before.GeneratedAt, before.Watermark
	if diff := cmp.Diff(before, after, cmp.Comparer(func(a, b time.Time) bool { return a.Equal(b) })); diff != "" {
		t.Errorf("erasing units changed the report (-before +after):\n%s", diff)
	}

	if err := f.ExcludeUnit(t.Context(), unit("anon-mixed"), "staff"); err != nil {
		t.Fatal(err)
	}
	check("without staff", 0, 1, map[string]int64{"blue": 2, "green": 1}, map[string]float64{"blue": 150, "green": 600})
	if err := f.IncludeUnit(t.Context(), unit("mixed")); err != nil {
		t.Fatal(err)
	}
	// With Conflicting set, a unit that was exposed to both treatments counts in its first treatment.
	all, err := f.ReportWith(t.Context(), "button", report.Settings{Conflicting: true})
	if err != nil {
		t.Fatal(err)
	}
	if got := all.Treatments[0]; got.Exposed != 3 || all.Metrics[0].Results[0].Converted != 3 {
		t.Errorf("with conflicting units: %+v and %+v, want 3 exposed and 3 converted units in blue", got, all.Metrics[0].Results[0])
	}
}
