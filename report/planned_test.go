package report_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
)

// The goals of a planned run are judged at each quarter of its units and stand still between, from
// database and from the engine alike; its guardrails are watched all the time.
func TestReport_planned(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	d := f.define(t, []experiment.Metric{
		{Key: "bought", Kind: experiment.MetricConversion, Event: "purchase"},
		{Key: "orders", Kind: experiment.MetricCount, Event: "purchase", Guardrail: true},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	d.PlannedUnits, d.FollowUpHours = 1600, new(0.0) // units buy at their exposure
	if _, err := f.ReviseExperiment(t.Context(), d, 0); err != nil {
		t.Fatal(err)
	}
	f.start(t)
	engine := f.onEngine(t)
	look := func(answer string, judged, exposed int64) {
		t.Helper()
		fromEngine := engine.report(t)
		r, err := f.ReportWith(t.Context(), "button", report.Settings{Afresh: true})
		if err != nil {
			t.Fatal(err)
		}
		goal, guardrail := r.Metrics[0].Results[1], r.Metrics[1].Results[1]
		if !strings.HasPrefix(r.Answer, answer) || 2*goal.Units != judged || r.Method.Plan.Exposed != exposed || 2*guardrail.Units != exposed || !guardrail.Comparison.Decisive.Defined {
			t.Errorf("with %d units: %s %s Judged are %d", exposed, r.Answer, r.Method.Plan.Text(), 2*goal.Units)
		}
		if strings.Contains(r.Answer, "green is the winner") != (r.StoppedAt != nil) {
			t.Errorf("with %d units: %q, want a winner exactly after the stop", exposed, r.Answer)
		}
		if diff := cmp.Diff(r.Metrics, fromEngine.Metrics); diff != "" {
			t.Errorf("with %d units (-PostgreSQL +DuckDB):\n%s", exposed, diff)
		}
	}
	come := func(wave int) { // 200 units, of which 20 and 32 buy
		at := time.Now()
		var events []experiment.Event
		for treatment, buyers := range map[string]int{"blue": 20, "green": 32} {
			ids := units(fmt.Sprint(treatment, wave, "-"), 100)
			f.assign(t, treatment, at, ids...)
			for _, id := range ids[:buyers] {
				events = append(events, purchase(id, at, 100, "EUR"))
			}
		}
		f.record(t, events...)
	}
	come(1)
	look("No result yet: the first verdict is due at 400 units.", 200, 200)
	come(2)
	come(3)
	look("No winner yet", 400, 600) // z is 2.74 at the look, whose bound is 4.33
	come(4)
	look("green beats blue", 800, 800) // 3.87 against 2.96
	come(5)
	if _, err := f.MoveExperiment(t.Context(), "button", experiment.StateStopped, 0); err != nil {
		t.Fatal(err)
	}
	look("green beats blue", 1000, 1000) // the analysis at the stop has all units
	d.PlannedUnits = 1000
	if _, err := f.ReviseExperiment(t.Context(), d, 0); !errors.As(err, new(*experiment.BiasError)) {
		t.Errorf("another plan for the same run: %v", err)
	}

	d.PlannedUnits = 1600
	if _, err := f.StepExperiment(t.Context(), "button", experiment.Step{NewRun: true}, 0); err != nil {
		t.Fatal(err)
	}
	for wave := range 3 {
		come(6 + wave)
	}
	if _, err := f.MoveExperiment(t.Context(), "button", experiment.StateStopped, 0); err != nil {
		t.Fatal(err)
	}
	if r := f.report(t); r.Winner != "green" || r.Metrics[0].Results[1].Units != 300 {
		t.Errorf("a run that ends early has no last look at all its units: %s %s", r.Answer, r.Method.Plan.Text())
	}
}
