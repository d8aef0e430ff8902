package report_test

import (
	"math"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/reporttest"
)

// A user's first visit arrives after the second visit is already in the columnar copy. The event between the visits then counts.
func TestEngines_applyEarlierExposure(t *testing.T) {
	t.Parallel()
	w := newWorldWith(t, 20, func(_ *world, d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "played", Kind: experiment.MetricConversion, Event: "rounds"}}
	})
	ctx, first, now := t.Context(), time.Now().Add(-3*time.Hour), time.Now().Add(time.Hour)
	options := report.Options{Now: func() time.Time { return now }, StoreAbove: math.MaxInt64, Timeout: time.Hour}
	postgres := w.runReporter(t, options)
	options.Engine = reporttest.Engine(t)
	duckDB := w.runReporter(t, options)
	w.importEvents(t, newRoundsEvent("ann", first.Add(time.Hour), 1))
	var reports []any
	for _, at := range []time.Time{first.Add(2 * time.Hour), first} {
		given := []experiment.Given{{Experiment: "button", Run: 1, Treatment: "green", Version: 2}}
		w.must(w.Leases().Write(ctx, []experiment.Decided{{Unit: unit("ann"), At: at, Treatments: given}}))
		w.must(w.Expose(ctx, unit("ann"), []experiment.ExposureRequest{{Experiment: "button", At: at}}))
		want, err := postgres.ReportWith(ctx, "button", report.Settings{Afresh: true})
		w.must(nil, err)
		got, err := duckDB.ReportWith(ctx, "button", report.Settings{Afresh: true})
		w.must(nil, err)
		if diff := w.diff(want, got); diff != "" {
			t.Errorf("after the visit at %s (-PostgreSQL +DuckDB):\n%s", at, diff)
		}
		reports = append(reports, got)
	}
	if w.diff(reports[0], reports[1]) == "" {
		t.Error("the earlier exposure has not changed the report")
	}
}
