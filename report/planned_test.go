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

// The goals of a planned run are evaluated at each quarter of the planned units, and do not change between these interim analyses.
// Guardrails are evaluated continuously. PostgreSQL and DuckDB give the same results.
func TestReport_planned(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	d := f.createDraft(t, []experiment.Metric{
		{Key: "bought", Kind: experiment.MetricConversion, Event: "purchase"},
		{Key: "orders", Kind: experiment.MetricCount, Event: "purchase", Guardrail: true},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	d.PlannedUnits, d.FollowUpHours = 1600, new(0.0) // Units buy at the time of their exposure.
	if _, err := f.ReviseExperiment(t.Context(), d, 0); err != nil {
		t.Fatal(err)
	}
	f.startExperiment(t)
	engine := f.withEngine(t)
	expectAnalysis := func(answer string, judged, exposed int64) {
		t.Helper()
		fromEngine := engine.readReport(t)
		r, err := f.ReportWith(t.Context(), "button", report.Settings{Afresh: true})
		if err != nil {
			t.Fatal(err)
		}
		goal, guardrail := r.Metrics[0].Results[1], r.Metrics[1].Results[1]
		if !strings.HasPrefix(r.Answer, answer) || 2*goal.Units != judged || r.Method.Plan.Exposed != exposed || 2*guardrail.Units != exposed || !guardrail.Comparison.Decisive.Defined {
			t.Errorf("with %d units: %s %s The analysis has %d units.", exposed, r.Answer, r.Method.Plan.Text(), 2*goal.Units)
		}
		if strings.Contains(r.Answer, "green is the winner") != (r.StoppedAt != nil) {
			t.Errorf("with %d units: %q, want a winner exactly after the stop", exposed, r.Answer)
		}
		if diff := cmp.Diff(r.Metrics, fromEngine.Metrics); diff != "" {
			t.Errorf("with %d units (-PostgreSQL +DuckDB):\n%s", exposed, diff)
		}
	}
	simulateWave := func(wave int) { // Each treatment gets 100 units, of which 20 buy in blue and 32 in green.
		at := time.Now()
		var events []experiment.Event
		for treatment, buyers := range map[string]int{"blue": 20, "green": 32} {
			ids := units(fmt.Sprint(treatment, wave, "-"), 100)
			f.importExposures(t, treatment, at, ids...)
			for _, id := range ids[:buyers] {
				events = append(events, purchase(id, at, 100, "EUR"))
			}
		}
		f.importEvents(t, events...)
	}
	simulateWave(1)
	expectAnalysis("No result yet: the first verdict is due at 400 units.", 200, 200)
	simulateWave(2)
	simulateWave(3)
	expectAnalysis("No winner yet", 400, 600) // At the interim analysis, z is 2.74 and the boundary is 4.33.
	simulateWave(4)
	expectAnalysis("green beats blue", 800, 800) // z is 3.87, and the boundary is 2.96.
	simulateWave(5)
	if _, err := f.MoveExperiment(t.Context(), "button", experiment.StateStopped, 0); err != nil {
		t.Fatal(err)
	}
	expectAnalysis("green beats blue", 1000, 1000) // The final analysis includes all units.
	d.PlannedUnits = 1000
	if _, err := f.ReviseExperiment(t.Context(), d, 0); !errors.As(err, new(*experiment.BiasError)) {
		t.Errorf("changing the plan during the run = %v, want a BiasError", err)
	}

	d.PlannedUnits = 1600
	if _, err := f.StepExperiment(t.Context(), "button", experiment.Step{NewRun: true}, 0); err != nil {
		t.Fatal(err)
	}
	for wave := range 3 {
		simulateWave(6 + wave)
	}
	if _, err := f.MoveExperiment(t.Context(), "button", experiment.StateStopped, 0); err != nil {
		t.Fatal(err)
	}
	if r := f.readReport(t); r.Winner != "green" || r.Metrics[0].Results[1].Units != 300 {
		t.Errorf("a run that stops early has no final analysis of all its units: %s %s", r.Answer, r.Method.Plan.Text())
	}
}

func TestReport_plannedWinnerNamesAnEarlierComparison(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Treatments = append(d.Treatments, experiment.Treatment{Key: "c", Weight: 1})
		d.PlannedUnits, d.FollowUpHours = 2400, new(1.5)
	})
	s.simulateWave(200, 20, 140, 40)
	s.advanceClock(3 * time.Hour)
	s.readCurrentReport()
	s.simulateWave(200, 20, 40, 140)
	s.advanceClock(time.Minute)
	s.moveToState(experiment.StateStopped)
	expectText(t, s.readCurrentReport(), "b vs c, at interim analysis 1: 70 % vs 20 %", "b beat c at interim analysis 1 of 4, and the later data do not confirm that")
}
