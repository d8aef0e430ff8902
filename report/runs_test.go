package report_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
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
