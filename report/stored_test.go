package report_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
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

func TestStoredReport_returnsAfterARestore(t *testing.T) {
	t.Parallel()
	s := newStoredStory(t)
	files := s.archiveBefore("2025-07")
	s.recordPurchases(s.now().Add(-time.Hour), "a1-99")
	s.expectReport("10/100 12/100")
	s.restore(files[0])
	s.expectReport("11/100 12/100")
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
