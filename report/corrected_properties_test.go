package report_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

func withItems(e experiment.Event, items string) experiment.Event {
	e.Properties = map[string]experiment.Value{"items": experiment.StringValue(items)}
	return e
}

func TestOrders_haveTheirCorrectedProperties(t *testing.T) {
	t.Parallel()
	withMetrics := func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{
			{Key: "items", Kind: experiment.MetricMean, Event: "purchase", Property: "items"},
			{Key: "large", Kind: experiment.MetricCount, Event: "purchase", Filter: "items >= 3"},
			{Key: "first", Kind: experiment.MetricCount, Event: "purchase", Where: &experiment.Conditions{"items": experiment.StringValue("3")}},
			{Key: "refunds", Kind: experiment.MetricConversion, Event: "purchase", Filter: "items_total < 0"},
		}
	}
	runOnBothEngines(t, withMetrics, func(s *story) {
		s.exposeNewUnits("b", 1)
		id := s.exposeNewUnits("a", 1)[0]
		for _, sent := range []struct {
			total int64
			items string
		}{{60, "3"}, {20, "1"}, {-5, "7"}} {
			s.advanceClock(time.Hour)
			s.importEvents(s.t, withItems(newOrder(id, id, s.now(), sent.total), sent.items))
		}
		s.importEvents(s.t, newOrder(id, id, s.now(), 25))
		r := s.readCurrentReport()
		for i, want := range []float64{1, 0, 1, 0} {
			if got := r.Metrics[i].Results[0].Value.Value; got != want {
				s.t.Errorf("%s is %g, want %g", r.Metrics[i].Metric, got, want)
			}
		}
		expectText(s.t, r, "The property items was corrected in 1 order, but the property filter (where) of first",
			"The filter of large matches no event", "The filter of refunds matches no event. The exposed units have 1 order, and none that counts")
	})
}

func TestFunnel_leavesATiedEventToTheStepThatNeedsIt(t *testing.T) {
	t.Parallel()
	withViews := func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "m", Kind: experiment.MetricFunnel, Steps: &experiment.Steps{"view", "view"}, Event: "view", Filter: `tier == "gold"`}}
	}
	runOnBothEngines(t, withViews, func(s *story) {
		const units = 20
		s.exposeNewUnits("b", 1)
		var events []experiment.Event
		for _, id := range s.exposeNewUnits("a", units) {
			view := newEvent(id, "view", s.now())
			events = append(events, view, view, withTier(view, "gold"))
		}
		s.importEvents(s.t, events...)
		s.advanceClock(time.Hour)
		s.expectReport(fmt.Sprint(units, "/", units, " 0/1"))
	})
}

func TestReport_namesAChangedBaseline(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "orders", Kind: experiment.MetricCount, Event: "purchase"}}
	})
	s.exposeNewUnits("a", 1)
	s.advanceClock(time.Hour)
	e, err := s.Experiment(t.Context(), "button")
	if err == nil {
		e.Metrics = []experiment.Metric{{Key: "orders", Kind: experiment.MetricCount, Event: "purchase", BaselineDays: 14}}
		_, err = s.ReviseExperiment(t.Context(), e.Definition, e.Version)
	}
	if err != nil {
		t.Fatal(err)
	}
	expectText(t, s.readCurrentReport(), "baseline_days of orders")
}
