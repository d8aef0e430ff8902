package report_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
)

// TestReport_factors: each factor is judged by all units, whatever else they saw.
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
	cells[1], cells[2] = cells[2], cells[1] // the order does not matter
	d := experiment.Definition{
		Key: "button", Layer: "shop", Factors: factors, Treatments: cells,
		Metrics: []experiment.Metric{{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds"}},
	}
	if _, err := f.CreateExperiment(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	f.start(t)
	at := time.Now().Add(-time.Hour)
	// Green adds 2, big adds 1, and both together another 4.
	for key, mean := range map[string]float64{"blue-false": 10, "green-false": 12, "blue-true": 11, "green-true": 17} {
		ids := units(key, 200)
		f.assign(t, key, at, ids...)
		var events []experiment.Event
		for i, id := range ids {
			events = append(events, valued(id, at, mean+float64(i%2)))
		}
		f.record(t, events...)
	}
	r := f.report(t)
	got := map[string]float64{}
	for _, e := range r.Metrics[0].Factors {
		got[strings.Join(e.Factors, "+")] = e.Contrasts[0].Difference.Estimate.Value
		if !e.P.Defined || e.P.Value > 1e-6 || !e.Contrasts[0].Difference.Interval.Defined {
			t.Errorf("%v = %+v, want it to be clear", e.Factors, e)
		}
	}
	if got["color"] != 4 || got["big"] != 3 || got["color+big"] != 4 || len(got) != 3 {
		t.Errorf("effects = %v, want 4, 3 and 4 together", got)
	}
	var text strings.Builder
	if err := r.WriteText(&text); err != nil || !strings.Contains(text.String(), "color with big green, true: +4 [") {
		t.Errorf("%v, text:\n%s", err, &text)
	}
}

// TestReport_days: an effect of the first day only is seen to wear off.
func TestReport_days(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-50 * time.Hour)
	f.assign(t, "blue", at, units("b", 10)...)
	f.assign(t, "green", at, units("g", 10)...)
	f.assign(t, "green", time.Now().Add(-30*time.Hour), "late") // whose second day is not over
	f.record(t, purchase("b0", at.Add(time.Hour), 100, "EUR"), purchase("b0", at.Add(25*time.Hour), 100, "EUR"),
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

// TestReport_aaTest: the report says whether an A/A test passes.
func TestReport_aaTest(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	d := experiment.Definition{Key: "button", Layer: "shop", AA: true, Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}}}
	if _, err := f.CreateExperiment(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	f.start(t)
	at := time.Now().Add(-time.Hour)
	f.assign(t, "a", at, units("a", 100)...)
	f.assign(t, "b", at, units("b", 100)...)
	f.record(t, purchase("a1", at, 100, "EUR"), purchase("b1", at, 100, "EUR"))
	if got := f.report(t).Answer; !strings.Contains(got, "The A/A test passes so far") {
		t.Errorf("answer = %q", got)
	}
	var events []experiment.Event
	for _, id := range units("b", 60) {
		events = append(events, purchase(id, at, 100, "EUR"))
	}
	f.record(t, events...)
	if got := f.report(t).Answer; !strings.Contains(got, "The A/A test failed") {
		t.Errorf("answer = %q, want the alarm", got)
	}
}
