package report_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/report"
)

// newStoredStory returns a stopped run whose report is stored.
func newStoredStory(t *testing.T) *story {
	t.Helper()
	s := newStory(t, nil)
	s.Reporter = s.runReporter(t, report.Options{StoreAbove: 1, Now: s.now})
	s.simulateWave(100, 10, 12)
	s.moveToState(experiment.StateStopped)
	s.expectReport("10/100 12/100")
	return s
}

func TestStoredReport_endsWithArchiving(t *testing.T) {
	t.Parallel()
	s := newStoredStory(t)
	s.moveToState(experiment.StateArchived)
	s.readCurrentReport()
	s.archiveEvents()
	if r := s.readCurrentReport(); !r.MovedOut {
		t.Errorf("the report after archiving comes from %q, want the final result", r.Engine)
	}
}

func TestRecompute_keepsTheFinalResult(t *testing.T) {
	t.Parallel()
	s := newStoredStory(t)
	archive := report.Archive{DB: pgtest.DB{Pool: s.pool}, Experiments: s.Store, Past: s.Store, Now: time.Now}
	_, err := archive.Prepare(t.Context(), []string{"2025-06"})
	s.must(err)
	s.recordPurchases(s.now().Add(-time.Hour), "a1-99")
	recomputed, err := s.ReportWith(t.Context(), "button", report.Settings{Afresh: true})
	s.must(err)
	if got := recomputed.Metrics[0].Results[0].Converted; got != 11 {
		t.Errorf("the recomputed report has %d buyers in the control, want 11", got)
	}
	s.expectReport("10/100 12/100")
}

func TestFinalResult_namesLaterMetrics(t *testing.T) {
	t.Parallel()
	s := newStoredStory(t)
	s.archiveEvents()
	s.revise(func(d *experiment.Definition) {
		d.Metrics = append(d.Metrics, experiment.Metric{Key: "visits", Kind: experiment.MetricCount, Event: "visit", Observed: true})
	})
	s.expectReport("10/100 12/100", "changed after the run's events were archived: visits.")
}
