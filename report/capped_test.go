package report_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
)

// TestReport_capped: a unit's total counts up to the cap, in each currency.
func TestReport_capped(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, []experiment.Metric{
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", Cap: new(1000.0)},
		{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds", Cap: new(0.3)},
		{Key: "whole", Kind: experiment.MetricMean, Event: "rounds"},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-time.Hour)
	f.assign(t, "blue", at, "b1", "b2")
	f.assign(t, "green", at, "g1", "g2")
	f.record(t,
		purchase("b1", at, 600, "EUR"), purchase("b1", at, 600, "EUR"), // 1200 together
		purchase("b2", at, 1000, "EUR"),
		purchase("g1", at, 5000, "EUR"), purchase("g1", at, -4500, "EUR"),
		purchase("g2", at, 700, "EUR"), purchase("g2", at, 70_000, "JPY"),
		valued("b1", at, 0.1), valued("b1", at, 0.2), valued("g1", at, 7), valued("g2", at, -7),
	)
	r := f.report(t)
	sales, rounds, whole := r.Metrics[0], r.Metrics[1], r.Metrics[2]
	if got := sales.Results[0]; got.Value.Value != 1000 || got.Capped != 1 || got.Variance.Value != 0 {
		t.Errorf("sales of blue = %+v, want twice 1000, once capped", got)
	}
	if got := sales.Results[1]; got.Value.Value != 600 || got.Capped != 0 {
		t.Errorf("sales of green = %+v, want 500 and 700, as a refund comes off first", got)
	}
	if got := sales.Others[0].Results[1]; got.Value.Value != 500 || got.Capped != 1 {
		t.Errorf("sales of green in JPY = %+v, want 1000 and none", got)
	}
	if blue, green := rounds.Results[0], rounds.Results[1]; blue.Value.Value != 0.15 || blue.Capped != 0 || 2*green.Value.Value != 0.3-7 || green.Capped != 1 {
		t.Errorf("rounds = %+v, want 0.3 and none, 0.3 and -7", rounds.Results)
	}
	if got := whole.Results[1]; got.Value.Value != 0 || got.Capped != 0 || whole.Cap != nil {
		t.Errorf("rounds without a cap = %+v, want 7 and -7", got)
	}
}

// TestReport_openWindow: who may yet act within the window has no part in the result, nor has what
// they did before.
func TestReport_openWindow(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, []experiment.Metric{
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", BaselineDays: 14, Window: &experiment.Window{ToHours: 1}},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-5 * time.Hour)
	f.assign(t, "blue", at, units("b", 5)...)
	f.assign(t, "green", at, units("g", 5)...)
	for i := range int64(5) {
		for j, id := range []string{units("b", 5)[i], units("g", 5)[i]} {
			f.record(t, purchase(id, at.Add(-time.Hour), 100*i, "EUR"), purchase(id, at.Add(time.Minute), 90*i+7*(i%2)+int64(j), "EUR"))
		}
	}
	before := f.report(t).Metrics[0].Results
	f.assign(t, "green", time.Now(), "new")
	f.record(t, purchase("new", at, 1_000_000, "EUR"))
	if diff := cmp.Diff(before, f.report(t).Metrics[0].Results); diff != "" || before[1].Comparison.Adjusted == nil {
		t.Errorf("results with somebody whose window is open (-without +with):\n%s", diff)
	}
}

// The cap of a ratio metric applies per denominator event, so a frequent buyer is not an outlier.
func TestReport_cappedRatios(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, []experiment.Metric{
		{Key: "fixed", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase", Cap: new(4000.0)},
		{Key: "by_rank", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase", CapQuantile: 0.6},
		{Key: "per_round", Kind: experiment.MetricSales, Event: "purchase", Per: "rounds", Cap: new(4000.0)},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-time.Hour)
	f.assign(t, "blue", at, append(units("idle", 20), "often", "once")...)
	f.assign(t, "green", at, "rich", "plain")
	var events []experiment.Event
	for _, id := range []string{"often", "often", "often", "often", "often", "once", "plain", "plain", "plain"} {
		events = append(events, purchase(id, at, 2000, "EUR"), valued(id, at, 1))
	}
	f.record(t, append(events, purchase("rich", at, 1_000_000, "EUR"), valued("rich", at, 1))...)
	for i, m := range f.report(t).Metrics {
		blue, green, want := m.Results[0], m.Results[1], []float64{2500, 2000, 2500}[i]
		if blue.Value.Value != 2000 || blue.Capped != 0 || green.Value.Value != want || green.Capped != 1 {
			t.Errorf("%s = %+v, want 2000 as it is, and %v with one unit capped", m.Metric, m.Results, want)
		}
	}
}
