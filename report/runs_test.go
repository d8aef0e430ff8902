package report_test

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
)

// The result of a run survives edits after the stop, new runs, archiving the experiment and archiving the events.
func TestReport_everyRunKeepsItsResult(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d := f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	var want []report.Report
	for run, winner := range []string{"green", "blue", "green"} {
		at := time.Date(2026, 1, 10+run, 0, 0, 0, 0, time.UTC)
		var events []experiment.Event
		for _, treatment := range []string{"blue", "green"} {
			ids := units(fmt.Sprint(treatment, run, "-"), 200)
			f.importExposures(t, treatment, at, ids...)
			for _, id := range ids[:map[bool]int{true: 150, false: 20 + run}[treatment == winner]] {
				events = append(events, purchase(id, at, 1000, "EUR"))
			}
		}
		f.importEvents(t, events...)
		must(f.MoveExperiment(ctx, "button", experiment.StateStopped, 0))
		if want = append(want, f.readReport(t)); want[run].Winner != winner {
			t.Fatalf("run %d: %s", run+1, want[run].Answer)
		}
		d.Treatments[1].Values = map[string]experiment.Value{"try": experiment.IntValue(int64(run))}
		must(f.ReviseExperiment(ctx, d, 0))
		if run < 2 {
			must(f.StepExperiment(ctx, "button", experiment.Step{NewRun: true}, 0))
		}
	}
	expectSameResults := func(when string, by report.Settings, gone bool) {
		t.Helper()
		for i, w := range want {
			by.Run = i + 1
			got, err := f.ReportWith(ctx, "button", by)
			must(nil, err)
			if diff := cmp.Diff(w.Metrics, got.Metrics); diff != "" || got.Answer != w.Answer || got.Winner != w.Winner || got.Run != i+1 || got.MovedOut != gone {
				t.Errorf("%s, run %d: %q, moved out %t (-want +got):\n%s", when, i+1, got.Answer, got.MovedOut, diff)
			}
		}
	}
	expectSameResults("after new runs", report.Settings{}, false)

	db, past := pgtest.DB{Pool: f.pool}, f.Store
	must(f.MoveExperiment(ctx, "button", experiment.StateArchived, 0))
	expectSameResults("archived", report.Settings{}, false)
	expectSameResults("archived, by day", report.Settings{Days: 1}, false)

	a := report.Archive{DB: db, Experiments: f.Store, Past: past, Now: time.Now}
	for left := 1; left > 0; {
		prepared, err := a.Prepare(ctx, []string{"2026-01"})
		must(nil, err)
		left = prepared.Left
	}
	found, err := a.Sums(ctx, "2026-02", 0)
	must(nil, err)
	must(a.Remove(ctx, 0, found.Months))
	expectSameResults("without events", report.Settings{}, true)
}

// Each run has its own randomization, so its treatments are separate groups. A unit counts in its first run that overlaps the report's run.
func TestBreakdown_byAnExperimentWithSeveralRuns(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, nil, func(s *story) {
		t, ctx := s.t, s.t.Context()
		s.startInOwnLayer(t, experiment.Definition{Key: "banner", Treatments: []experiment.Treatment{{Key: "off", Control: true, Weight: 1}, {Key: "on", Weight: 1}}})
		ids := units("u", 20)
		assign := func(treatment string, ids []string) {
			in := experiment.AssignmentImport{Experiment: "banner", UnitType: "user"}
			for _, id := range ids {
				in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: treatment, At: s.now()})
			}
			if got := testkit.Must(s.ImportAssignments(ctx, in))(t); got.Inserted != len(ids) {
				t.Fatalf("the import returned %+v, want %d rows", got, len(ids))
			}
		}
		restart := func(key string) {
			s.advanceClock(time.Hour)
			testkit.Must(s.MoveExperiment(ctx, key, experiment.StateStopped, 0))(t)
			s.advanceClock(time.Hour)
			testkit.Must(s.StepExperiment(ctx, key, experiment.Step{NewRun: true}, 0))(t)
			s.advanceClock(time.Hour)
		}
		assign("on", ids) // This run ends before the report's run starts.
		restart("banner")
		restart("button")
		assign("on", ids[:3])
		assign("off", ids[3:8])
		restart("banner")
		assign("off", ids[:2])
		assign("on", ids[6:14])
		s.importExposures(t, "a", s.now(), ids...)
		s.moveToState(experiment.StateStopped)
		restart("banner")
		assign("off", ids) // This run starts after the report's run has stopped.

		got := map[string]int64{}
		for _, segment := range testkit.Must(s.ReportWith(ctx, "button", report.Settings{By: "experiment:banner"}))(t).Segments {
			got[segment.Segment] = segment.Treatments[0].Exposed
		}
		if want := map[string]int64{"on (run 2)": 3, "off (run 2)": 5, "on (run 3)": 6, "": 6}; !maps.Equal(got, want) {
			t.Errorf("the groups have the sizes %v, want %v", got, want)
		}
	})
}
