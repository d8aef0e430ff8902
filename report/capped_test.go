package report_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
)

// A metric's cap limits the total of each unit, separately in each currency.
func TestReport_capped(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, []experiment.Metric{
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", Cap: new(1000.0)},
		{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds", Cap: new(0.3)},
		{Key: "whole", Kind: experiment.MetricMean, Event: "rounds"},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, "b1", "b2")
	f.importExposures(t, "green", at, "g1", "g2")
	f.importEvents(t,
		purchase("b1", at, 600, "EUR"), purchase("b1", at, 600, "EUR"), // The total of b1 is 1200.
		purchase("b2", at, 1000, "EUR"),
		purchase("g1", at, 5000, "EUR"), purchase("g1", at, -4500, "EUR"),
		purchase("g2", at, 700, "EUR"), purchase("g2", at, 70_000, "JPY"),
		newRoundsEvent("b1", at, 0.1), newRoundsEvent("b1", at, 0.2), newRoundsEvent("g1", at, 7), newRoundsEvent("g2", at, -7),
	)
	r := f.readReport(t)
	sales, rounds, whole := r.Metrics[0], r.Metrics[1], r.Metrics[2]
	if got := sales.Results[0]; got.Value.Value != 1000 || got.Capped != 1 || got.Variance.Value != 0 {
		t.Errorf("sales of blue = %+v, want 1000 for both units, and one unit capped", got)
	}
	if got := sales.Results[1]; got.Value.Value != 600 || got.Capped != 0 {
		t.Errorf("sales of green = %+v, want 500 and 700, because refunds are subtracted before the cap applies", got)
	}
	if got := sales.Others[0].Results[1]; got.Value.Value != 500 || got.Capped != 1 {
		t.Errorf("sales of green in JPY = %+v, want 1000 and 0", got)
	}
	if blue, green := rounds.Results[0], rounds.Results[1]; blue.Value.Value != 0.15 || blue.Capped != 0 || 2*green.Value.Value != 0.3-7 || green.Capped != 1 {
		t.Errorf("rounds = %+v, want 0.3 and 0 in blue, and 0.3 and -7 in green", rounds.Results)
	}
	if got := whole.Results[1]; got.Value.Value != 0 || got.Capped != 0 || whole.Cap != nil {
		t.Errorf("rounds without a cap = %+v, want 7 and -7", got)
	}
}

// A unit whose metric window is still open is excluded from the result, including the unit's pre-exposure events.
func TestReport_openWindow(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, []experiment.Metric{
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", BaselineDays: 14, Window: &experiment.Window{ToHours: 1}},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-5 * time.Hour)
	f.importExposures(t, "blue", at, units("b", 5)...)
	f.importExposures(t, "green", at, units("g", 5)...)
	for i := range int64(5) {
		for j, id := range []string{units("b", 5)[i], units("g", 5)[i]} {
			f.importEvents(t, purchase(id, at.Add(-time.Hour), 100*i, "EUR"), purchase(id, at.Add(time.Minute), 90*i+7*(i%2)+int64(j), "EUR"))
		}
	}
	before := f.readReport(t).Metrics[0].Results
	f.importExposures(t, "green", time.Now(), "new")
	f.importEvents(t, purchase("new", at, 1_000_000, "EUR"))
	if diff := cmp.Diff(before, f.readReport(t).Metrics[0].Results); diff != "" || before[1].Comparison.Adjusted == nil {
		t.Errorf("a unit with an open window changed the results (-without +with):\n%s", diff)
	}
}

// The cap of a ratio metric applies per denominator event, so a frequent buyer is not an outlier.
func TestReport_cappedRatios(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, []experiment.Metric{
		{Key: "fixed", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase", Cap: new(4000.0)},
		{Key: "by_rank", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase", CapQuantile: 0.6},
		{Key: "per_round", Kind: experiment.MetricSales, Event: "purchase", Per: "rounds", Cap: new(4000.0)},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, append(units("idle", 20), "often", "once")...)
	f.importExposures(t, "green", at, "rich", "plain")
	var events []experiment.Event
	for _, id := range []string{"often", "often", "often", "often", "often", "once", "plain", "plain", "plain"} {
		events = append(events, purchase(id, at, 2000, "EUR"), newRoundsEvent(id, at, 1))
	}
	f.importEvents(t, append(events, purchase("rich", at, 1_000_000, "EUR"), newRoundsEvent("rich", at, 1))...)
	for i, m := range f.readReport(t).Metrics {
		blue, green, want := m.Results[0], m.Results[1], []float64{2500, 2000, 2500}[i]
		if blue.Value.Value != 2000 || blue.Capped != 0 || green.Value.Value != want || green.Capped != 1 {
			t.Errorf("%s = %+v, want 2000 uncapped in blue, and %v with one unit capped in green", m.Metric, m.Results, want)
		}
	}
}

// Eight of ten units with a round have bought nothing, so the quantile 0.85 is the smaller of the two orders.
func TestCap_quantileOfARatioCountsZeros(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, []experiment.Metric{
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", Per: "rounds", CapQuantile: 0.85},
		{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds", Per: "rounds", CapQuantile: 0.85},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, append(units("idle", 20), units("player", 8)...)...)
	f.importExposures(t, "green", at, "rich", "plain")
	events := []experiment.Event{
		purchase("plain", at, 2000, "EUR"), newRoundsEvent("plain", at, 2000), purchase("rich", at, 9000, "EUR"), newRoundsEvent("rich", at, 9000),
	}
	for _, id := range units("player", 8) {
		events = append(events, newRoundsEvent(id, at, 0))
	}
	f.importEvents(t, events...)
	for _, m := range f.readReport(t).Metrics {
		if green := m.Results[1]; green.Value.Value != 2000 || green.Capped != 1 {
			t.Errorf("%s = %+v, want 2000 with one unit capped", m.Metric, green)
		}
	}
}
