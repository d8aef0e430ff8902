package report_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
)

// The effect of each factor is estimated from all units, across the levels of the other factor.
func TestReport_factors(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	factors := []experiment.Factor{
		{Name: "color", Levels: []experiment.Value{experiment.StringValue("blue"), experiment.StringValue("green")}},
		{Name: "big", Levels: []experiment.Value{experiment.BoolValue(false), experiment.BoolValue(true)}},
	}
	cells, err := experiment.Cross(factors)
	if err != nil {
		t.Fatal(err)
	}
	cells[1], cells[2] = cells[2], cells[1] // The order of the treatments must not matter.
	d := experiment.Definition{
		Key: "button", Layer: "shop", Factors: factors, Treatments: cells,
		Metrics: []experiment.Metric{{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds"}},
	}
	if _, err := f.CreateExperiment(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	// Green adds 2, big adds 1, and their interaction adds another 4.
	for key, mean := range map[string]float64{"blue-false": 10, "green-false": 12, "blue-true": 11, "green-true": 17} {
		ids := units(key, 200)
		f.importExposures(t, key, at, ids...)
		var events []experiment.Event
		for i, id := range ids {
			events = append(events, newRoundsEvent(id, at, mean+float64(i%2)))
		}
		f.importEvents(t, events...)
	}
	r := f.readReport(t)
	got := map[string]float64{}
	for _, e := range r.Metrics[0].Factors {
		got[strings.Join(e.Factors, "+")] = e.Contrasts[0].Difference.Estimate.Value
		if !e.P.Defined || e.P.Value > 1e-6 || !e.Contrasts[0].Difference.Interval.Defined {
			t.Errorf("%v = %+v, want a significant effect", e.Factors, e)
		}
	}
	if got["color"] != 4 || got["big"] != 3 || got["color+big"] != 4 || len(got) != 3 {
		t.Errorf("effects = %v, want 4 for color, 3 for big and 4 for the interaction", got)
	}
	var text strings.Builder
	if err := r.WriteText(&text); err != nil || !strings.Contains(text.String(), "color with big green, true: +4 [") {
		t.Errorf("%v, text:\n%s", err, &text)
	}
}

// The breakdown by day since exposure shows an effect that lasts only for the first day.
func TestReport_days(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-50 * time.Hour)
	f.importExposures(t, "blue", at, units("b", 10)...)
	f.importExposures(t, "green", at, units("g", 10)...)
	f.importExposures(t, "green", time.Now().Add(-30*time.Hour), "late") // This unit's second day has not ended.
	f.importEvents(t, purchase("b0", at.Add(time.Hour), 100, "EUR"), purchase("b0", at.Add(25*time.Hour), 100, "EUR"),
		purchase("g0", at.Add(time.Hour), 100, "EUR"), purchase("g1", at.Add(time.Hour), 100, "EUR"), purchase("g2", at.Add(25*time.Hour), 100, "EUR"))
	r, err := f.ReportWith(t.Context(), "button", report.Settings{Days: 3})
	if err != nil {
		t.Fatal(err)
	}
	var got [3][2][2]int64
	for i, day := range r.Days {
		for j, result := range day.Metrics[0].Results {
			got[i][j] = [2]int64{result.Converted, result.Units}
		}
	}
	if want := [3][2][2]int64{{{1, 10}, {2, 11}}, {{1, 10}, {1, 10}}, {}}; got != want {
		t.Errorf("days = %v, want %v", got, want)
	}
}
