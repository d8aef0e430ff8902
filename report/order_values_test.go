package report_test

import (
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func withValue(e experiment.Event, value float64) experiment.Event {
	e.Value = &value
	return e
}

// expectValues checks the control's value of each metric.
func (s *story) expectValues(want ...float64) {
	s.t.Helper()
	for i, m := range s.readCurrentReport().Metrics {
		if got := m.Results[0].Value; !got.Defined || got.Value != want[i] {
			s.t.Errorf("%s is %v, want %g", m.Metric, got, want[i])
		}
	}
}

// The order arrives through the API and from a table, which lacks the value, and later removes a property.
func TestOrders_combineAPurchaseWithItsVersions(t *testing.T) {
	t.Parallel()
	withMetrics := func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{
			{Key: "margin", Kind: experiment.MetricMean, Event: "purchase"},
			{Key: "median", Kind: experiment.MetricQuantile, Event: "purchase", Quantile: 0.5},
			{Key: "profitable", Kind: experiment.MetricCount, Event: "purchase", Filter: "value > 7"},
			{Key: "gold", Kind: experiment.MetricCount, Event: "purchase", Filter: `tier == "gold"`},
			{Key: "first_gold", Kind: experiment.MetricCount, Event: "purchase", Where: &experiment.Conditions{"tier": experiment.StringValue("gold")}},
		}
	}
	runOnBothEngines(t, withMetrics, func(s *story) {
		s.runStore(s.t)
		s.exposeNewUnits("b", 1)
		id, placed := s.exposeNewUnits("a", 1)[0], s.now().Add(time.Minute)
		order := func(total int64) experiment.Event { return newOrder(id, id, placed, total) }
		load := func(e experiment.Event) {
			s.advanceClock(time.Hour)
			s.importEvents(s.t, changedAt(e, s.now()))
			s.advanceClock(time.Hour)
		}
		s.advanceClock(time.Hour)
		refund := withValue(newOrder(id, id, s.now(), -10), -2)
		refund.ID[0] = 1
		testkit.Must(s.Record(s.t.Context(), []experiment.Event{withValue(withTier(order(50), "gold"), 8), refund}))(s.t)
		load(withTier(order(60), "gold"))
		s.expectValues(6, 6, 1, 1, 1)

		cleared := withItems(order(60), "1")
		cleared.ClearedProperties = []string{"tier"}
		load(cleared)
		s.expectValues(6, 6, 1, 0, 0)
	})
}

func TestOrders_withoutAValueHaveNoRefundedValue(t *testing.T) {
	t.Parallel()
	withMetrics := func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{
			{Key: "margin", Kind: experiment.MetricMean, Event: "purchase"},
			{Key: "order_margin", Kind: experiment.MetricMean, Event: "purchase", Per: "purchase"},
		}
	}
	runOnBothEngines(t, withMetrics, func(s *story) {
		s.runStore(s.t)
		s.exposeNewUnits("b", 1)
		id := s.exposeNewUnits("a", 1)[0]
		s.advanceClock(time.Hour)
		events := []experiment.Event{withValue(newOrder(id, "valued", s.now(), 50), 8), newOrder(id, "plain", s.now(), 50)}
		s.advanceClock(time.Hour)
		events = append(events, withValue(newOrder(id, "valued", s.now(), -10), -2), withValue(newOrder(id, "plain", s.now(), -10), -3))
		for i := range events {
			events[i].ID = experiment.EventID(uuid.New())
		}
		testkit.Must(s.Record(s.t.Context(), events))(s.t)
		s.advanceClock(time.Hour)
		s.expectValues(6, 6)
	})
}

func TestOrders_haveNoBuyerAfterTheirPurchaseIsVoided(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.exposeNewUnits("b", 1)
	ids := s.exposeNewUnits("a", 2)
	s.advanceClock(time.Hour)
	first := []experiment.Event{newOrder(ids[0], "1", s.now(), 10), newOrder(ids[1], "2", s.now(), 10)}
	s.importEvents(t, first...)
	s.advanceClock(time.Hour)
	s.importEvents(t, newOrder(ids[0], "1", s.now(), 0), newOrder(ids[1], "2", s.now(), 20))
	s.advanceClock(time.Hour)
	s.importEvents(t, newOrder(ids[1], "2", s.now(), 0))
	for _, e := range first {
		testkit.NoError(t, s.VoidEvent(t.Context(), e.ID))
	}
	s.advanceClock(time.Hour)
	s.expectReport("0/2 0/1")
}

// An application often sends a refund with the time of its order.
func TestOrders_dateARefundByItsSendingIfItRepeatsTheOrdersTime(t *testing.T) {
	t.Parallel()
	withSales := func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"}}
	}
	runOnBothEngines(t, withSales, func(s *story) {
		s.runStore(s.t)
		s.exposeNewUnits("b", 1)
		id, placed := s.exposeNewUnits("a", 1)[0], s.now().Add(time.Minute)
		send := func(order string, at time.Time, total int64) {
			s.advanceClock(time.Hour)
			e := newOrder(id, order, at, total)
			e.ID = experiment.EventID(uuid.New())
			testkit.Must(s.Record(s.t.Context(), []experiment.Event{e}))(s.t)
			s.advanceClock(time.Hour)
		}
		send("1", placed, 1000)
		send("1", placed, -1)
		s.moveToState(experiment.StateStopped)
		send("1", placed, -20)
		send("1", placed.Add(-2*time.Second), -20) // The table's time of placing is a little earlier.
		send("1", placed.Add(time.Minute), -300)   // The refund has only been delayed.
		send("2", placed, -4000)
		send("2", placed, 50000) // A backfill counts, and follows its refund.
		s.expectValues(50699)
	})
}
