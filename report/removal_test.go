package report_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/months"
)

// archiveBefore archives the events from before a month, and returns the rows of one file for each month.
func (s *story) archiveBefore(month string) [][]months.Row {
	s.t.Helper()
	files, err := archiveBefore(s.t.Context(), s.newArchive(), month)
	testkit.NoError(s.t, err)
	return files
}

// archiveBetweenRuns stops the run, archives the events from before a month, and starts a new run.
func (s *story) archiveBetweenRuns(month string) [][]months.Row {
	s.t.Helper()
	s.moveToState(experiment.StateStopped)
	files := s.archiveBefore(month)
	testkit.Must(s.StepExperiment(s.t.Context(), "button", experiment.Step{NewRun: true}, 0))(s.t)
	s.advanceClock(time.Hour)
	return files
}

func (s *story) restore(rows []months.Row) months.Restored {
	s.t.Helper()
	restored, err := s.newArchive().Restore(s.t.Context(), rows)
	testkit.NoError(s.t, err)
	return restored
}

// expectSource checks whether the default report is the final result, and which months it lacks.
func (s *story) expectSource(isFinal bool, missing ...string) report.Report {
	s.t.Helper()
	r := s.readCurrentReport()
	var got []string
	if r.Missing != nil {
		got = r.Missing.Months
	}
	if r.MovedOut != isFinal || !slices.Equal(got, missing) {
		s.t.Fatalf("the report is final: %t, and lacks %q; want %t and %q", r.MovedOut, got, isFinal, missing)
	}
	return r
}

func dayOf2025(month time.Month, day int) time.Time {
	return time.Date(2025, month, day, 0, 0, 0, 0, time.UTC)
}

// importPastRun exposes 100 units to each treatment. A day later, 10 units of a and 60 units of b buy.
func (s *story) importPastRun(at time.Time) {
	s.t.Helper()
	s.importExposures(s.t, "a", at, units("a", 100)...)
	s.importExposures(s.t, "b", at, units("b", 100)...)
	s.recordPurchases(at.Add(day), append(units("a", 10), units("b", 60)...)...)
}

func TestReport_namesTheMonthsToRestore(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.importPastRun(dayOf2025(time.February, 10))
	s.recordPurchases(dayOf2025(time.January, 5), "other")
	s.recordPurchases(dayOf2025(time.April, 5), "other")
	s.moveToState(experiment.StateStopped)
	files := s.archiveBefore("2025-06")
	for i, want := range []string{"the events of 2025-02, 2025-04 were archived", "the events of 2025-04 were archived"} {
		_, err := s.ReportWith(t.Context(), "button", report.Settings{Afresh: true})
		if text := fmt.Sprint(err); !strings.Contains(text, want) || !strings.Contains(text, "xpd import archived") {
			t.Errorf("got %v, want %q and the command that restores events", err, want)
		}
		s.expectSource(true)
		s.restore(files[1+i])
	}
	// January has only the history for the adjustment. A recomputed report does without it, and the final result stays until its restore.
	expectText(t, testkit.Must(s.ReportWith(t.Context(), "button", report.Settings{Afresh: true}))(t), "final result: the events of 2025-01 were archived")
	s.expectSource(true)
	s.restore(files[0])
	s.expectSource(false)

	// The live report follows an exclusion, and so does the next final result.
	testkit.NoError(s.t, s.ExcludeUnit(t.Context(), unit("a0"), "bot"))
	s.expectReport("9/99 60/100")
	s.archiveBefore("2025-06")
	s.expectSource(true)
	s.expectReport("9/99 60/100")
}

func TestRemoval_keepsTheResultOfARunThatWasImportedLater(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		removedDay int
		missing    []string
		winner     string
	}{{5, nil, "b"}, {20, []string{"2025-02"}, ""}} {
		s := newStory(t, nil)
		s.recordPurchases(dayOf2025(time.February, c.removedDay), "other")
		s.archiveBefore("2025-03")
		s.importPastRun(dayOf2025(time.February, 10))
		s.moveToState(experiment.StateStopped)
		s.moveToState(experiment.StateArchived)
		s.expectSource(false, c.missing...)
		s.archiveBefore("2025-03")
		s.expectReport("10/100 60/100")
		if r := s.expectSource(true, c.missing...); r.Winner != c.winner {
			t.Errorf("after the removal of an event of day %d, the winner is %q, want %q", c.removedDay, r.Winner, c.winner)
		}
	}
}

func TestRemoval_withholdsEveryVerdictUntilTheRestore(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withPlan(200), func(s *story) {
		t, ctx := s.t, s.t.Context()
		s.recordPurchases(dayOf2025(time.February, 10), units("a", 60)...)
		files := s.archiveBefore("2025-03")
		imported, err := s.ImportAssignments(ctx, experiment.AssignmentImport{
			Experiment: "button", UnitType: "user", Rows: []experiment.ImportedAssignment{{Unit: unit("x"), Treatment: "a", At: dayOf2025(time.February, 10)}},
		})
		if testkit.NoError(s.t, err); !namesMonths(imported.Remarks...) {
			t.Errorf("the import has the notes %q, want the missing month", imported.Remarks)
		}
		s.importPastRun(dayOf2025(time.February, 10))
		if _, err := s.ReportWith(ctx, "button", report.Settings{By: "plan"}); !namesMonths(fmt.Sprint(err)) {
			t.Errorf("the breakdown by an unknown property returned %v, want the missing month", err)
		}
		plan := map[string]experiment.Value{"plan": experiment.IntValue(1)}
		s.importEvents(t, experiment.Event{Unit: unit("a0"), Type: "visit", OccurredAt: dayOf2025(time.February, 9), Properties: plan})
		s.advanceClock(30 * day)
		s.moveToState(experiment.StateStopped)
		s.expectSource(false, "2025-02")
		r, err := s.ReportWith(ctx, "button", report.Settings{By: "plan", Days: 2, Baseline: "b"})
		testkit.NoError(s.t, err)
		for _, m := range slices.Concat(r.Metrics, r.Segments[0].Metrics, r.Days[1].Metrics, r.Analyses[0].Metrics, r.AgainstBaseline.Metrics) {
			if c := *m.Comparisons()[0]; c.Decided() || m.Direction(c, r.Alpha) != 0 || r.Find(m, c) != content.Untrusted {
				t.Errorf("a comparison has a verdict: %+v", c)
			}
		}
		if !namesMonths(r.Answer) || r.Winner != "" || r.Answered() || r.Gist().Outcome != content.OutcomeUntrusted {
			t.Errorf("the report has a verdict: %s", r.Answer)
		}
		if _, err := s.Power(ctx, content.PowerQuery{Experiment: "button", Lift: 0.1}); !namesMonths(fmt.Sprint(err)) {
			t.Errorf("the power analysis returned %v, want the missing month", err)
		}
		s.restore(files[0])
		if r := s.expectSource(false); r.Analyses[0].Metrics[0].Results[0].Converted != 60 {
			t.Errorf("an interim analysis of the incomplete events was stored: %+v", r.Analyses[0])
		}
	})
}

func TestRemoval_affectsOnlyTheMetricsWhoseBaselineIsMissing(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.recordPurchases(dayOf2025(time.April, 5), "a0")
	s.archiveBetweenRuns("2025-05")
	s.importPastRun(dayOf2025(time.May, 10))
	s.moveToState(experiment.StateStopped)
	s.revise(func(d *experiment.Definition) {
		d.Metrics = append(d.Metrics, experiment.Metric{Key: "orders", Kind: experiment.MetricCount, Event: "purchase", BaselineDays: 90, Observed: true})
	})
	s.expectReport("10/100 60/100", "b is the winner. However, there is no verdict on orders", "no verdict on orders, because the CUPED baseline is incomplete: the events of 2025-04")
}

// importCorrectedOrders imports an order of April, and its correction in May, for each unit.
func (s *story) importCorrectedOrders(ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		placed, corrected := purchase(id, dayOf2025(time.April, 28), 500, "EUR"), purchase(id, dayOf2025(time.May, 12), 400, "EUR")
		placed.Order, corrected.Order = id, id
		s.importEvents(s.t, placed, corrected)
	}
}

func TestRemoval_waitsForARunWithACorrectedOrder(t *testing.T) {
	t.Parallel()
	s := newStory(t, skipAdjustment) // An adjusted run would need April without the order too.
	s.importPastRun(dayOf2025(time.May, 10))
	s.importCorrectedOrders("a99")
	ctx, expirer := t.Context(), s.newExpirer()
	found, err := expirer.Archive.Sums(ctx, "2025-05", 0)
	if testkit.NoError(s.t, err); len(found.Experiments) != 1 || !strings.Contains(found.Experiments[0].Do, "before 2025-04") {
		t.Errorf("the preview has the needs %+v, want the running experiment", found.Experiments)
	}
	_, err = expirer.Archive.SetRetention(ctx, 1)
	testkit.NoError(s.t, err)
	testkit.NoError(s.t, expirer.Step(ctx))
	s.expectReport("10/100 60/100")
	s.moveToState(experiment.StateStopped)
	s.archiveBefore("2025-05")
	s.expectSource(true)
	s.expectReport("10/100 60/100")
}

func TestReport_warnsOfACorrectionThatFollowsTheRemovalOfItsOrder(t *testing.T) {
	t.Parallel()
	s := newStory(t, skipAdjustment)
	s.importEvents(t, newOrder("ann", "old", dayOf2025(time.February, 10), 100))
	s.archiveBefore("2025-03")
	s.importExposures(t, "a", s.now(), "ann")
	s.importEvents(t, newOrder("ann", "new", s.now(), 50), newOrder("stranger", "old", s.now(), 90))
	if s.advanceClock(time.Hour); s.readCurrentReport().Missing != nil {
		t.Error("a new order gets a warning")
	}
	s.importEvents(t, newOrder("ann", "old", s.now(), 95))
	s.advanceClock(time.Hour)
	expectText(t, s.readCurrentReport(), "of 1 earlier order may count as new orders")
}

func TestReimport_countsOnlyWithTheSameValues(t *testing.T) {
	t.Parallel()
	for _, dropsOrderID := range []bool{false, true} {
		s := newStory(t, nil)
		s.advanceClock(time.Since(s.now()) - time.Hour) // The database's clock dates the removal.
		s.importPastRun(dayOf2025(time.February, 10))
		at := dayOf2025(time.February, 12)
		events := []experiment.Event{purchase("a98", at, 100, "EUR"), purchase("a99", at, 100, "EUR"), purchase("a99", at, 40, "EUR")}
		for i := range events {
			events[i].Order = events[i].Unit.ID
			s.importEvents(t, events[i:i+1]...)
			s.advanceClock(time.Second)
		}
		testkit.NoError(s.t, s.VoidEvent(t.Context(), events[0].ID))
		s.moveToState(experiment.StateStopped)
		s.revise(func(d *experiment.Definition) {
			d.Metrics = append(d.Metrics, experiment.Metric{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"})
		})
		want, file := listFigures(s.readCurrentReport()), s.archiveBefore("2025-03")[0]
		for _, e := range slices.Backward(events) {
			if s.advanceClock(day); dropsOrderID {
				e.Order = ""
			}
			_, err := s.ImportEvents(t.Context(), []experiment.Event{e})
			testkit.NoError(s.t, err)
		}
		s.restore(file[:70])
		if got := listFigures(s.expectSource(dropsOrderID)); !maps.Equal(got, want) {
			t.Errorf("after the import, the results are %v, want %v", got, want)
		}
		s.restore(file)
		if got := listFigures(s.expectSource(false)); !maps.Equal(got, want) {
			t.Errorf("after the restore, the results are %v, want %v", got, want)
		}
	}
}

func TestRemoval_warnsOfASplitOrder(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.importCorrectedOrders("a99", "not-enrolled")
	files := s.archiveBetweenRuns("2025-05")
	s.importPastRun(dayOf2025(time.May, 10))
	s.expectReport("11/100 60/100", "of 1 earlier order may count as new orders, because the events of 2025-04")
	s.restore(files[0])
	s.expectReport("10/100 60/100")
	if r := s.readCurrentReport(); r.Missing != nil {
		t.Errorf("the warning outlasts the restore: %q", r.Warnings)
	}
}

func TestRemove_checksRunsThatChangedAfterThePreparation(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	ctx, archive := t.Context(), s.newArchive()
	_, err := archive.Prepare(ctx, []string{"2025-02"})
	testkit.NoError(s.t, err)
	s.importPastRun(dayOf2025(time.February, 10))
	found, err := archive.Sums(ctx, "2025-03", 0)
	testkit.NoError(s.t, err)
	if _, err := archive.Remove(ctx, 0, found.Months); !strings.Contains(fmt.Sprint(err), "is running") {
		t.Fatalf("Remove() = %v, want a refusal that names the running experiment", err)
	}
	s.moveToState(experiment.StateStopped)
	_, err = archive.Remove(ctx, 0, found.Months)
	testkit.NoError(s.t, err)
	s.expectSource(true)
	s.expectReport("10/100 60/100")
}

func TestRestore_countsEventsThatWereImportedAgain(t *testing.T) {
	t.Parallel()
	for _, byEarlierRelease := range []bool{false, true} {
		s := newStory(t, nil)
		s.importPastRun(dayOf2025(time.February, 10))
		events := []experiment.Event{purchase("a99", dayOf2025(time.February, 12), 100, "EUR")}
		s.importEvents(t, events...)
		testkit.NoError(s.t, s.VoidEvent(t.Context(), events[0].ID))
		s.moveToState(experiment.StateStopped)
		file := s.archiveBefore("2025-03")[0]
		if byEarlierRelease {
			s.exec(`DELETE FROM removed_event; UPDATE moved_month SET listed = 0, first_at = NULL, last_at = NULL, removed_at = NULL`)
		}
		_, err := s.ImportEvents(t.Context(), events)
		testkit.NoError(s.t, err)
		for range 2 {
			s.restore(file[1:])
			s.expectSource(true)
		}
		s.restore(file)
		s.expectSource(false)
		s.expectReport("10/100 60/100")
	}
}

func TestRestore_keepsErasedUsersErased(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.importPastRun(dayOf2025(time.February, 10))
	s.moveToState(experiment.StateStopped)
	files := s.archiveBefore("2025-03")
	for _, id := range []string{"a0", "a1"} {
		_, err := s.ForgetUnit(t.Context(), unit(id))
		testkit.NoError(s.t, err)
	}
	s.advanceClock(day)
	s.recordPurchases(s.now(), "a1") // This user returns.
	files = append(files, s.archiveBefore("2025-07")...)
	if got, want := s.restore(slices.Concat(files...)), (months.Restored{Inserted: 69, Erased: 2}); got != want {
		t.Errorf("Restore() = %+v, want %+v", got, want)
	}
	var stored []string
	testkit.NoError(s.t, s.pool.QueryRow(t.Context(), `SELECT ARRAY(SELECT u.id FROM unit u LEFT JOIN event ON unit_key = key WHERE u.id IN ('a0', 'a1'))`).Scan(&stored))
	if !slices.Equal(stored, []string{"a1"}) {
		t.Errorf("the erased users have the rows %q, want only the later event of a1", stored)
	}
	s.expectSource(true)
	s.expectReport("10/100 60/100")
	r, err := s.ReportWith(t.Context(), "button", report.Settings{Afresh: true})
	if testkit.NoError(s.t, err); !strings.Contains(r.Answer, "No verdict: some events of 2025-02 could not be restored") {
		t.Errorf("the recomputed report says %q", r.Answer)
	}
}

func TestRetention_keepsARequestThatArrivesDuringAPass(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.recordPurchases(dayOf2025(time.February, 10), "ann")
	expirer, calls := s.newExpirer(), 0
	_, err := expirer.Archive.SetRetention(t.Context(), 1)
	testkit.NoError(s.t, err)
	expirer.Sinks = func(ctx context.Context) (_ pipeline.Sinks, err error) {
		if calls++; calls == 3 { // The pass is about to delete the events that it has found.
			s.recordPurchases(dayOf2025(time.January, 10), "bob") //nolint:contextcheck // The story uses the test's context.
			_, err = expirer.Archive.SetRetention(ctx, 1)
		}
		return pipeline.Sinks{}, err
	}
	testkit.NoError(s.t, expirer.Step(t.Context()))
	testkit.NoError(s.t, expirer.Step(t.Context()))
	r, err := expirer.Archive.Retention(t.Context())
	if testkit.NoError(s.t, err); !slices.Equal(r.IncompleteMonths, []string{"2025-01", "2025-02"}) {
		t.Errorf("the events of %q were deleted, want both months", r.IncompleteMonths)
	}
}
