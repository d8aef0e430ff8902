package report_test

import (
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// reapplyMigration reapplies the migration that introduced follow-up periods, as if the run had started before that migration.
func (s *story) reapplyMigration() {
	s.t.Helper()
	migration, err := os.ReadFile("../migrations/00024_interim_analyses.sql")
	testkit.NoError(s.t, err)
	s.exec(`DROP TABLE interim_analysis, legacy_plan; ` + string(migration))
	s.exec(`UPDATE legacy_plan SET upgraded_at = $1`, s.now())
}

// storedScope returns the scope that release 0.3 stored with the aggregates of simulateFadingVerdict.
func (s *story) storedScope(name string) string {
	s.t.Helper()
	text, err := os.ReadFile("testdata/scopes/" + name + ".json")
	testkit.NoError(s.t, err)
	return strings.TrimSpace(string(text))
}

// simulateFadingVerdict records data that give a verdict only if the analysis has no follow-up period.
func (s *story) simulateFadingVerdict() {
	s.t.Helper()
	a, b := s.exposeNewUnits("a", 1000), s.exposeNewUnits("b", 1000)
	s.recordPurchases(s.now(), slices.Concat(a[:100], b[:200])...)
	s.recordPurchases(s.now().Add(30*time.Second), a[100:200]...)
}

func TestUpgrade_keepsAVerdict(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withPlan(4000), func(s *story) {
		s.simulateFadingVerdict()
		s.advanceClock(time.Hour)
		s.reapplyMigration()
		s.expectReport("100/1000 200/1000", "b beats a")
		s.advanceClock(2 * day)
		s.moveToState(experiment.StateStopped)
		s.expectWinner(s.expectReport("200/1000 200/1000", "at interim analysis 2 of 4", "the later data do not confirm it"), "b")
	})
}

// The first analysis had no verdict and would still wait, while the second one has given a verdict.
func TestUpgrade_verdictOvertakesAWaitingAnalysis(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withPlan(4000), func(s *story) {
		for range 2 {
			s.recordPurchases(s.now(), slices.Concat(s.exposeNewUnits("a", 500)[:50], s.exposeNewUnits("b", 500)[:85])...)
			s.advanceClock(time.Hour)
		}
		s.reapplyMigration()
		for range 2 {
			s.expectReport("100/1000 170/1000", "b beats a", "The next verdict is due at 3,000 units")
			s.advanceClock(2 * day)
		}
	})
}

func TestUpgrade_correctsAnEmptyAnalysis(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withPlan(2000), func(s *story) {
		s.simulateWave(1000, 100, 200)
		s.moveToState(experiment.StateStopped)
		s.reapplyMigration()
		s.expectWinner(s.expectReport("100/1000 200/1000"), "b")
	})
}

// dropAggregates runs the Keeper while the given nodes have an earlier release, and reports whether the old tables are gone.
func (s *story) dropAggregates(olderNodes ...string) (dropped bool) {
	s.t.Helper()
	testkit.NoError(s.t, report.Keeper{
		DB: pgtest.DB{Pool: s.pool}, Experiments: s.Store, Past: s.Store, Logger: slog.New(slog.DiscardHandler),
		Reporter: s.runReporter(s.t, report.Options{OlderNodes: func() []string { return olderNodes }}),
	}.Step(s.t.Context()))
	testkit.NoError(s.t, s.pool.QueryRow(s.t.Context(), `SELECT to_regclass('kept_total') IS NULL AND to_regproc('touch') IS NULL`).Scan(&dropped))
	return dropped
}

// A verdict that release 0.3 has stored with the aggregates survives their removal.
func TestUpgrade_convertsAStoredAnalysis(t *testing.T) {
	t.Parallel()
	s := newUpgradeStory(t, withPlan(4000))
	s.simulateFadingVerdict()
	s.advanceClock(2 * day)
	s.exec(`INSERT INTO kept_run SELECT id, $1, now() FROM run`, s.storedScope("planned_running"))
	if !s.dropAggregates() {
		t.Error("the aggregates were not dropped")
	}
	s.expectReport("100/1000 200/1000", "b beats a", "interim 2 of 4: 2,000 units")
	s.exec(`SELECT start_event_partition('event_next')`) // A new partition must not need the dropped trigger function.
}

// moveEventsOut archives the experiment and moves its events out of the database.
func (s *story) moveEventsOut() {
	s.t.Helper()
	s.moveToState(experiment.StateArchived)
	s.archiveEvents()
}

func (s *story) archiveEvents() {
	s.t.Helper()
	ctx, archive := s.t.Context(), report.Archive{DB: pgtest.DB{Pool: s.pool}, Experiments: s.Store, Past: s.Store, Now: time.Now}
	for left := 1; left > 0; {
		prepared, err := archive.Prepare(ctx, []string{"2025-06"})
		testkit.NoError(s.t, err)
		left = prepared.Left
	}
	found, err := archive.Sums(ctx, "2025-07", 0)
	testkit.NoError(s.t, err)
	_, err = archive.Remove(ctx, 0, found.Months)
	testkit.NoError(s.t, err)
}

func TestUpgrade_readsAFrozenAnalysis(t *testing.T) {
	t.Parallel()
	s := newUpgradeStory(t, withPlan(4000))
	s.simulateFadingVerdict()
	s.moveToState(experiment.StateStopped)
	s.moveEventsOut()
	s.exec(`
DELETE FROM interim_analysis; DELETE FROM frozen_result;
INSERT INTO kept_count SELECT id, treatment, 2, 1000, 1000, 0, 0, 0 FROM run, generate_series(0, 1) treatment;
INSERT INTO kept_sum SELECT id, 0, treatment, '', 200, 200, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0 FROM run, generate_series(0, 1) treatment`)
	s.exec(`INSERT INTO kept_run SELECT id, $1, now(), true FROM run`, s.storedScope("planned_frozen"))
	for _, olderNodes := range [][]string{{"n2"}, nil} {
		if dropped := s.dropAggregates(olderNodes...); dropped != (olderNodes == nil) {
			t.Errorf("with the older nodes %v, dropped = %v", olderNodes, dropped)
		}
		s.expectWinner(s.expectReport("200/1000 200/1000", "events were archived", "20 % vs 10 % at interim analysis 2 of 4"), "b")
	}
}

// All analyses remain available after the events are archived.
func TestInterim_withoutEvents(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.PlannedUnits, d.Metrics[0].Window = 4000, &experiment.Window{ToHours: 1.5}
	})
	s.useEngine()
	for range 2 {
		s.simulateWave(600, 60, 90)
		s.advanceClock(day)
	}
	s.simulateWave(100, 10, 15)
	s.advanceClock(day)
	s.moveToState(experiment.StateStopped)
	s.moveEventsOut()
	r := s.expectReport("130/1300 195/1300", "events were archived", "interim 1 of 4: 1,200 units", "interim 2 of 4: 2,400 units", "at the stop: 2,600 units")
	if s.expectWinner(r, "b"); r.Method.Plan.Shown != content.AnalysisStop {
		t.Errorf("the goals show the analysis %q", r.Method.Plan.Shown)
	}
}
