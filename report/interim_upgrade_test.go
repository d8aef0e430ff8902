package report_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// upgrade applies the migration that brought follow-up periods again, as if the run were older than it.
func (s *story) upgrade() {
	s.t.Helper()
	migration, err := os.ReadFile("../migrations/00024_interim_analyses.sql")
	s.must(err)
	s.exec(`DROP TABLE interim_analysis, legacy_plan; ` + string(migration))
	s.exec(`UPDATE legacy_plan SET upgraded_at = $1`, s.now())
}

// storedScope returns the scope that release e40197a4 stored with the sums of fadingVerdict.
func (s *story) storedScope(name string) string {
	s.t.Helper()
	text, err := os.ReadFile("testdata/scopes/" + name + ".json")
	s.must(err)
	return strings.TrimSpace(string(text))
}

// fadingVerdict makes a run that has a verdict without a follow-up period, and none with it.
func (s *story) fadingVerdict() {
	s.t.Helper()
	a, b := s.expose("a", 1000), s.expose("b", 1000)
	s.buy(s.now(), slices.Concat(a[:100], b[:200])...)
	s.buy(s.now().Add(30*time.Second), a[100:200]...)
}

func TestUpgrade_keepsAVerdict(t *testing.T) {
	t.Parallel()
	onBothPaths(t, withPlan(4000), func(s *story) {
		s.fadingVerdict()
		s.wait(time.Hour)
		s.upgrade()
		s.expect("100/1000 200/1000", "b beats a")
		s.wait(2 * day)
		s.move(experiment.StateStopped)
		s.expectWinner(s.expect("200/1000 200/1000", "at interim analysis 2 of 4", "the later data do not confirm it"), "b")
	})
}

// The first analysis had no verdict and would still wait, while the second one has given a verdict.
func TestUpgrade_verdictOvertakesAWaitingAnalysis(t *testing.T) {
	t.Parallel()
	onBothPaths(t, withPlan(4000), func(s *story) {
		for range 2 {
			s.buy(s.now(), slices.Concat(s.expose("a", 500)[:50], s.expose("b", 500)[:85])...)
			s.wait(time.Hour)
		}
		s.upgrade()
		for range 2 {
			s.expect("100/1000 170/1000", "b beats a", "The next verdict is due at 3,000 units")
			s.wait(2 * day)
		}
	})
}

func TestUpgrade_correctsAnEmptyAnalysis(t *testing.T) {
	t.Parallel()
	onBothPaths(t, withPlan(2000), func(s *story) {
		s.wave(1000, 100, 200)
		s.move(experiment.StateStopped)
		s.upgrade()
		s.expectWinner(s.expect("100/1000 200/1000"), "b")
	})
}

// The analysis that the earlier release stored with the sums serves as it is, and the keeper leaves the scope alone.
func TestUpgrade_readsAStoredAnalysis(t *testing.T) {
	t.Parallel()
	s := newStory(t, withPlan(4000))
	s.keepSums()
	s.fadingVerdict()
	s.read()
	s.wait(2 * day)
	scope := s.storedScope("planned_running")
	s.exec(`DELETE FROM interim_analysis`)
	s.exec(`UPDATE kept_run SET scope = $1`, scope)
	if r := s.report(t); r.Watermark.Equal(r.GeneratedAt) || !strings.HasPrefix(r.Answer, "b beats a") {
		t.Errorf("while the keeper's node has the earlier release: %s", r.Answer)
	}
	s.expect("100/1000 200/1000", "b beats a", "interim 2 of 4: 2,000 units")
	var now string
	if s.must(s.pool.QueryRow(t.Context(), `SELECT scope FROM kept_run`).Scan(&now)); now != scope {
		t.Errorf("the keeper has changed the scope to %s", now)
	}
}

// moveEventsOut archives the experiment and moves its events out of the database.
func (s *story) moveEventsOut() {
	s.t.Helper()
	s.move(experiment.StateArchived)
	ctx, archive := s.t.Context(), report.Archive{DB: pgtest.DB{Pool: s.pool}, Experiments: s.Store, Past: s.Store, Now: time.Now}
	for left := 1; left > 0; {
		prepared, err := archive.Prepare(ctx, []string{"2025-06"})
		s.must(err)
		left = prepared.Left
	}
	found, err := archive.Sums(ctx, "2025-07", 0)
	s.must(err)
	_, err = archive.Remove(ctx, 0, found.Months)
	s.must(err)
}

func TestUpgrade_readsAFrozenAnalysis(t *testing.T) {
	t.Parallel()
	s := newStory(t, withPlan(4000))
	s.keepSums()
	s.fadingVerdict()
	s.move(experiment.StateStopped)
	s.moveEventsOut()
	s.exec(`DELETE FROM interim_analysis`)
	s.exec(`UPDATE kept_run SET scope = $1`, s.storedScope("planned_frozen"))
	s.expectWinner(s.expect("200/1000 200/1000", "events were archived", "20 % vs 10 % at interim analysis 2 of 4"), "b")
}

// All analyses outlive the events, also those of a goal whose sums cannot be kept.
func TestInterim_withoutEvents(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.PlannedUnits, d.Metrics[0].Window = 4000, &experiment.Window{ToHours: 1.5}
	})
	s.keepSums()
	for range 2 {
		s.wave(600, 60, 90)
		s.wait(day)
	}
	s.wave(100, 10, 15)
	s.wait(day)
	s.move(experiment.StateStopped)
	s.moveEventsOut()
	r := s.expect("130/1300 195/1300", "events were archived", "interim 1 of 4: 1,200 units", "interim 2 of 4: 2,400 units", "at the stop: 2,600 units")
	if s.expectWinner(r, "b"); r.Method.Plan.Shown != content.AnalysisStop {
		t.Errorf("the goals show the analysis %q", r.Method.Plan.Shown)
	}
}
