package report_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
)

// Events and exposures after the stop do not change the result.
func TestReport_endsWithTheRun(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, "b1", "b2")
	f.importExposures(t, "green", at, "g1", "g2")
	unseen := experiment.AssignmentImport{
		Experiment: "button", UnitType: "user", Rows: []experiment.ImportedAssignment{{Unit: unit("g3"), Treatment: "green", At: at}},
	}
	if _, err := f.ImportAssignments(t.Context(), unseen); err != nil {
		t.Fatal(err)
	}
	f.importEvents(t, purchase("g1", at.Add(time.Minute), 100, "EUR"))
	stopped, err := f.MoveExperiment(t.Context(), "button", experiment.StateStopped, 0)
	if err != nil {
		t.Fatal(err)
	}
	before := f.readReport(t)
	if before.StoppedAt == nil || !before.StoppedAt.Equal(stopped.Run.StoppedAt) || before.StoppedAt.IsZero() {
		t.Errorf("StoppedAt = %v, want %v", before.StoppedAt, stopped.Run.StoppedAt)
	}

	later := stopped.Run.StoppedAt.Add(time.Microsecond)
	f.importEvents(t, purchase("b1", later, 100, "EUR"), purchase("g1", later.Add(time.Hour), 100, "USD"))
	if _, err := f.pool.Exec(t.Context(), `
INSERT INTO exposure (unit_key, run_id, exposed_at)
SELECT unit_key, run_id, $1 FROM assignment ON CONFLICT DO NOTHING`, later); err != nil {
		t.Fatal(err)
	}
	if _, err := f.MoveExperiment(t.Context(), "button", experiment.StateArchived, 0); err != nil {
		t.Fatal(err)
	}
	after := f.readReport(t)
	if !after.StoppedAt.Equal(*before.StoppedAt) {
		t.Errorf("StoppedAt = %v after archiving, want %v", after.StoppedAt, before.StoppedAt)
	}
	if after.LeftOut.ExposedAfterStop != 1 || after.Treatments[1].Exposed != 2 {
		t.Errorf("excluded units = %+v, treatments = %+v, want the unit that was exposed after the stop excluded", after.LeftOut, after.Treatments)
	}
	for i, m := range after.Metrics {
		if m.LeftOut.AfterStop != 2 || m.Currency != before.Metrics[i].Currency || len(m.Others) > 0 {
			t.Errorf("%s = %+v, want two events excluded", m.Metric, m)
		}
		for j, r := range m.Results {
			if was := before.Metrics[i].Results[j]; r.Value != was.Value || r.Converted != was.Converted || r.Units != was.Units {
				t.Errorf("%s of %s = %+v, before the late events %+v", m.Metric, r.Treatment, r, was)
			}
		}
	}
	longer, err := f.ReportWith(t.Context(), "button", report.Settings{AfterStop: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	if got := longer.Metrics[0]; got.Results[0].Converted != 1 || got.LeftOut.AfterStop != 1 {
		t.Errorf("with AfterStop of one minute: %+v, want only the purchase within that minute counted", got)
	}
}

// The assignments match the weights, but one treatment loses units before their exposure.
func TestReport_srmOfExposedUnits(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, units("b", 1000)...)
	f.importExposures(t, "green", at, units("g", 700)...)
	in := experiment.AssignmentImport{Experiment: "button", UnitType: "user"}
	for _, id := range units("lost", 300) {
		in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: "green", At: at})
	}
	if _, err := f.ImportAssignments(t.Context(), in); err != nil {
		t.Fatal(err)
	}
	got := f.readReport(t).SRM
	if got.ChiSquare.Mismatch() || !got.Exposed.Mismatch() || !got.Mismatch {
		t.Errorf("SRM check = %+v, want a mismatch of the exposed units only", got)
	}
}

// An import assigns one unit to both treatments. Reports exclude the unit unless Conflicting is set.
func TestReport_unitsInTwoTreatments(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, "b1", "b2", "both")
	f.importExposures(t, "green", at, "g1", "g2")
	again := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true, Rows: []experiment.ImportedAssignment{
		{Unit: unit("both"), Treatment: "green", At: at}, {Unit: unit("both"), Treatment: "green", At: at}, {Unit: unit("b1"), Treatment: "blue", At: at},
	}}
	for range 2 {
		got, err := f.ImportAssignments(t.Context(), again)
		if err != nil || len(got.Rejected) != 2 || got.Present != 1 {
			t.Fatalf("import = %+v, %v, want the conflicts rejected", got, err)
		}
	}
	f.importEvents(t, purchase("both", at, 100, "EUR"))
	r := f.readReport(t)
	if r.LeftOut.Conflicting != 1 || r.Treatments[0].Assigned != 2 || r.Metrics[0].Results[0].Converted != 0 {
		t.Errorf("report = %+v, want the unit with two treatments excluded", r)
	}
	all, err := f.ReportWith(t.Context(), "button", report.Settings{Conflicting: true})
	if err != nil {
		t.Fatal(err)
	}
	if all.LeftOut.Conflicting != 0 || all.Treatments[0].Exposed != 3 || all.Metrics[0].Results[0].Converted != 1 {
		t.Errorf("report = %+v, want the unit counted in its first treatment", all)
	}
}

// The variance of large values is exact, although their squares exceed the precision of a float64.
func TestReport_largeValues(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, []experiment.Metric{{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds"}}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, units("b", 100)...)
	f.importExposures(t, "green", at, units("g", 100)...)
	var events []experiment.Event
	for i, id := range slices.Concat(units("b", 100), units("g", 100)) {
		events = append(events, newRoundsEvent(id, at, 1e15+float64(i%2))) // The values have 16 digits.
	}
	f.importEvents(t, events...)
	for _, r := range f.readReport(t).Metrics[0].Results {
		if want := 25. / 99; r.Variance.Value != want {
			t.Errorf("%s: variance %v, want %v", r.Treatment, r.Variance, want)
		}
	}
}

// A unit can be excluded from reports retroactively, and included again.
func TestReport_excluded(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, "b1", "b2")
	f.importExposures(t, "green", at, "g1", "g2")
	f.importEvents(t, purchase("b1", at.Add(time.Minute), 100, "EUR"), purchase("g1", at.Add(time.Minute), 100, "EUR"))
	before := f.readReport(t)
	if err := f.ExcludeUnit(t.Context(), unit("g1"), "staff"); err != nil {
		t.Fatal(err)
	}
	if h, err := f.UnitHistory(t.Context(), unit("g1")); err != nil || h.Excluded != "staff" {
		t.Errorf("the unit's history has the exclusion reason %q, %v, want staff", h.Excluded, err)
	}
	r := f.readReport(t)
	if r.LeftOut.Excluded != 1 || r.Treatments[1].Exposed != 1 || r.Metrics[0].Results[1].Converted != 0 || r.Metrics[0].Results[0].Converted != 1 {
		t.Errorf("without g1: treatments %+v, excluded units %+v, results %+v", r.Treatments, r.LeftOut, r.Metrics[0].Results)
	}
	if err := f.IncludeUnit(t.Context(), unit("g1")); err != nil {
		t.Fatal(err)
	}
	if r := f.readReport(t); r.LeftOut != before.LeftOut || r.Treatments[1] != before.Treatments[1] || r.Metrics[0].Results[1].Converted != 1 {
		t.Errorf("with g1 again: %+v, want %+v", r.Treatments, before.Treatments)
	}
}

// A voided event no longer counts, even if the event is imported again.
func TestReport_voided(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, "b1", "b2")
	f.importExposures(t, "green", at, "g1", "g2")
	mistake := purchase("b1", at.Add(time.Minute), 100, "EUR")
	mistake.ID = experiment.EventID{15: 200}
	if _, err := f.ImportEvents(t.Context(), []experiment.Event{mistake}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := f.VoidEvent(t.Context(), mistake.ID); err != nil {
			t.Fatal(err)
		}
	}
	if again, err := f.ImportEvents(t.Context(), []experiment.Event{mistake}); err != nil || again.Present != 1 {
		t.Errorf("second import = %+v, %v, want the event reported as present", again, err)
	}
	if r := f.readReport(t); r.Metrics[0].Results[0].Converted != 0 || !strings.Contains(r.Metrics[0].Problem, "ever received; the database has no events of any type") {
		t.Errorf("the report has %+v", r.Metrics[0])
	}
	if err := f.VoidEvent(t.Context(), experiment.EventID{1}); !errors.Is(err, experiment.ErrNotFound) {
		t.Errorf("voiding an unknown event = %v, want ErrNotFound", err)
	}
}
