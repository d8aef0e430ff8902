package report_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// Each source reports an order of the middle of May, which a unit of b has changed an hour after its exposure.
func TestAdjustment_ignoresHistoryThatATreatmentMayHaveChanged(t *testing.T) {
	t.Parallel()
	placed := dayOf2025(time.May, 15)
	importSnapshot := func(s *story, id string) { s.importEvents(s.t, changedAt(newOrder(id, "old", placed, 50), s.now())) }
	importFirstVersion := func(s *story, id string) { s.importEvents(s.t, changedAt(newOrder(id, "old", placed, 100), placed)) }
	sendPurchase := func(s *story, id string) { s.importEvents(s.t, newOrder(id, "old", placed, 100)) }
	cancelByTrigger := func(s *story, id string) {
		v := experiment.OrderVersion{Event: newOrder(id, "old", placed, 0), Previous: new(newOrder(id, "old", placed, 100))}
		v.CreatedAt = s.now()
		testkit.NoError(s.t, s.RecordOrders(s.t.Context(), []experiment.OrderVersion{v}))
	}
	withBaseline := func(d *experiment.Definition) {
		d.Metrics = append(d.Metrics, experiment.Metric{Key: "orders", Kind: experiment.MetricCount, Event: "purchase", BaselineDays: 60})
	}
	for name, sources := range map[string]struct{ late, early func(*story, string) }{
		"snapshot": {importSnapshot, importFirstVersion},
		"trigger":  {cancelByTrigger, sendPurchase},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runOnBothEngines(t, withBaseline, func(s *story) {
				id := s.exposeNewUnits("b", 1)[0]
				s.simulateRegulars()
				s.expectAdjusted(nil)
				sources.late(s, id)
				r := s.readCurrentReport()
				if r.Metrics[0].Comparisons()[0].Adjusted != nil {
					s.t.Error("the comparison is adjusted by an order that the treatment may have changed")
				}
				expectText(s.t, r, "Variance reduction is off for "+r.Metrics[0].Metric+": xpd knows 1 order", "The CUPED adjustment of orders may be biased")
				sources.early(s, id)
				if s.expectAdjusted(nil); s.readCurrentReport().LateHistory != nil {
					s.t.Error("the warning outlasts the arrival of the order's earlier state")
				}
			})
		})
	}
}

func TestAdjustment_usesASnapshotFromBeforeTheExposure(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.importEvents(t, changedAt(newOrder("b2-199", "old", dayOf2025(time.May, 15), 50), s.now()))
	s.advanceClock(time.Hour)
	s.simulateRegulars()
	s.expectAdjusted(nil)
}
