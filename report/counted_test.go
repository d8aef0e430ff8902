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

// TestReport_endsWithTheRun: whatever happens after the stop, the result stays.
func TestReport_endsWithTheRun(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-time.Hour)
	f.assign(t, "blue", at, "b1", "b2")
	f.assign(t, "green", at, "g1", "g2")
	unseen := experiment.AssignmentImport{
		Experiment: "button", UnitType: "user", Rows: []experiment.ImportedAssignment{{Unit: unit("g3"), Treatment: "green", At: at}},
	}
	if _, err := f.ImportAssignments(t.Context(), unseen); err != nil {
		t.Fatal(err)
	}
	f.record(t, purchase("g1", at.Add(time.Minute), 100, "EUR"))
	stopped, err := f.MoveExperiment(t.Context(), "button", experiment.StateStopped, 0)
	if err != nil {
		t.Fatal(err)
	}
	before := f.report(t)
	if before.StoppedAt == nil || !before.StoppedAt.Equal(stopped.Run.StoppedAt) || before.StoppedAt.IsZero() {
		t.Errorf("stopped at %v, want %v", before.StoppedAt, stopped.Run.StoppedAt)
	}

	later := stopped.Run.StoppedAt.Add(time.Microsecond)
	f.record(t, purchase("b1", later, 100, "EUR"), purchase("g1", later.Add(time.Hour), 100, "USD"))
	if _, err := f.pool.Exec(t.Context(), `
INSERT INTO exposure (unit_key, run_id, exposed_at)
SELECT unit_key, run_id, $1 FROM assignment ON CONFLICT DO NOTHING`, later); err != nil {
		t.Fatal(err)
	}
	if _, err := f.MoveExperiment(t.Context(), "button", experiment.StateArchived, 0); err != nil {
		t.Fatal(err)
	}
	after := f.report(t)
	if !after.StoppedAt.Equal(*before.StoppedAt) {
		t.Errorf("stopped at %v once archived, %v before", after.StoppedAt, before.StoppedAt)
	}
	if after.LeftOut.ExposedAfterStop != 1 || after.Treatments[1].Exposed != 2 {
		t.Errorf("left out %+v of %+v, want the unit exposed after the stop", after.LeftOut, after.Treatments)
	}
	for i, m := range after.Metrics {
		if m.LeftOut.AfterStop != 2 || m.Currency != before.Metrics[i].Currency || len(m.Others) > 0 {
			t.Errorf("%s = %+v, want two events left out", m.Metric, m)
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
		t.Errorf("with a minute more = %+v, want the purchase within it", got)
	}
}

// TestReport_srmOfExposedUnits: all units are assigned as the weights say, but one
// treatment loses some before they see it.
func TestReport_srmOfExposedUnits(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-time.Hour)
	f.assign(t, "blue", at, units("b", 1000)...)
	f.assign(t, "green", at, units("g", 700)...)
	in := experiment.AssignmentImport{Experiment: "button", UnitType: "user"}
	for _, id := range units("lost", 300) {
		in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: "green", At: at})
	}
	if _, err := f.ImportAssignments(t.Context(), in); err != nil {
		t.Fatal(err)
	}
	got := f.report(t).SRM
	if got.ChiSquare.Mismatch() || !got.Exposed.Mismatch() || !got.Mismatch {
		t.Errorf("split = %+v, want a mismatch of the exposed units only", got)
	}
}

// TestReport_unitsInTwoTreatments takes a log that has a unit in both.
func TestReport_unitsInTwoTreatments(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-time.Hour)
	f.assign(t, "blue", at, "b1", "b2", "both")
	f.assign(t, "green", at, "g1", "g2")
	again := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true, Rows: []experiment.ImportedAssignment{
		{Unit: unit("both"), Treatment: "green", At: at}, {Unit: unit("both"), Treatment: "green", At: at}, {Unit: unit("b1"), Treatment: "blue", At: at},
	}}
	for range 2 {
		got, err := f.ImportAssignments(t.Context(), again)
		if err != nil || len(got.Rejected) != 2 || got.Present != 1 {
			t.Fatalf("import = %+v, %v, want the conflicts rejected", got, err)
		}
	}
	f.record(t, purchase("both", at, 100, "EUR"))
	r := f.report(t)
	if r.LeftOut.Conflicting != 1 || r.Treatments[0].Assigned != 2 || r.Metrics[0].Results[0].Converted != 0 {
		t.Errorf("report = %+v, want the unit with two treatments counted apart", r)
	}
	all, err := f.ReportWith(t.Context(), "button", report.Settings{Conflicting: true})
	if err != nil {
		t.Fatal(err)
	}
	if all.LeftOut.Conflicting != 0 || all.Treatments[0].Exposed != 3 || all.Metrics[0].Results[0].Converted != 1 {
		t.Errorf("report = %+v, want the unit in the treatment that it has", all)
	}
}

// TestReport_largeValues: the spread of large values is not lost in their squares.
func TestReport_largeValues(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, []experiment.Metric{{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds"}}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-time.Hour)
	f.assign(t, "blue", at, units("b", 100)...)
	f.assign(t, "green", at, units("g", 100)...)
	var events []experiment.Event
	for i, id := range slices.Concat(units("b", 100), units("g", 100)) {
		events = append(events, valued(id, at, 1e15+float64(i%2))) // 16 digits
	}
	f.record(t, events...)
	for _, r := range f.report(t).Metrics[0].Results {
		if want := 25. / 99; r.Variance.Value != want {
			t.Errorf("%s: variance %v, want %v", r.Treatment, r.Variance, want)
		}
	}
}

// TestReport_excluded: staff are taken out after the fact, and may come back.
func TestReport_excluded(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-time.Hour)
	f.assign(t, "blue", at, "b1", "b2")
	f.assign(t, "green", at, "g1", "g2")
	f.record(t, purchase("b1", at.Add(time.Minute), 100, "EUR"), purchase("g1", at.Add(time.Minute), 100, "EUR"))
	before := f.report(t)
	if err := f.ExcludeUnit(t.Context(), unit("g1"), "staff"); err != nil {
		t.Fatal(err)
	}
	if h, err := f.UnitHistory(t.Context(), unit("g1")); err != nil || h.Excluded != "staff" {
		t.Errorf("the history says %q, %v, want the reason", h.Excluded, err)
	}
	r := f.report(t)
	if r.LeftOut.Excluded != 1 || r.Treatments[1].Exposed != 1 || r.Metrics[0].Results[1].Converted != 0 || r.Metrics[0].Results[0].Converted != 1 {
		t.Errorf("without g1: %+v, left out %+v, %+v", r.Treatments, r.LeftOut, r.Metrics[0].Results)
	}
	if err := f.IncludeUnit(t.Context(), unit("g1")); err != nil {
		t.Fatal(err)
	}
	if r := f.report(t); r.LeftOut != before.LeftOut || r.Treatments[1] != before.Treatments[1] || r.Metrics[0].Results[1].Converted != 1 {
		t.Errorf("with g1 again: %+v, want %+v", r.Treatments, before.Treatments)
	}
}

// TestReport_voided: an event that was sent by mistake goes, and does not come back.
func TestReport_voided(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-time.Hour)
	f.assign(t, "blue", at, "b1", "b2")
	f.assign(t, "green", at, "g1", "g2")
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
		t.Errorf("sent again: %+v, %v, want it to be there", again, err)
	}
	if r := f.report(t); r.Metrics[0].Results[0].Converted != 0 || !strings.Contains(r.Metrics[0].Problem, "ever received; the database has no events of any type") {
		t.Errorf("the report has %+v", r.Metrics[0])
	}
	if err := f.VoidEvent(t.Context(), experiment.EventID{1}); !errors.Is(err, experiment.ErrNotFound) {
		t.Errorf("an event that nobody sent: %v, want ErrNotFound", err)
	}
}
