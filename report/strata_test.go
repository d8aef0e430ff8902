package report_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// The first period has a quarter of the orders, and the only ten orders per treatment.
func TestReport_ratioKeepsManySmallPeriods(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "order_value", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase"}}
	})
	addPeriod := func(buyers int, totalOfB int64) {
		s.advanceClock(time.Hour)
		s.revise(func(d *experiment.Definition) {
			d.Treatments[0].Weight, d.Treatments[1].Weight = 100, d.Treatments[1].Weight%2+101
		})
		s.advanceClock(time.Hour)
		var events []experiment.Event
		for treatment, total := range map[string]int64{"a": 5000, "b": totalOfB} {
			for i, id := range s.exposeNewUnits(treatment, 10*buyers)[:buyers] {
				events = append(events, purchase(id, s.now(), total+int64(100*(i%3)), "EUR"))
			}
		}
		s.importEvents(t, events...)
	}
	addPeriod(24, 5750)
	addPeriod(3, 3500)
	expectText(t, s.readCurrentReport(), "excluded: 6 units of b and the control in periods with too little data")
	for range 11 {
		addPeriod(6, 3500)
	}
	if r := s.readCurrentReport(); !strings.HasPrefix(r.Answer, "a (control) beats b") || r.Metrics[0].Results[1].Comparison.Stratified.Periods != 13 {
		t.Errorf("the answer is %q, from %+v", r.Answer, r.Metrics[0].Results[1].Comparison.Stratified)
	}
}

// The heavy users of the first period make most requests, and see more errors in b.
func TestReport_ratioWeighsPeriodsByTheirDenominators(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "error_rate", Kind: experiment.MetricMean, Event: "rounds", Per: "rounds"}}
	})
	var sums, counts [2]float64
	for period, p := range []struct{ units, requests, errorsOfB int }{{30, 40, 45}, {300, 1, 25}} {
		s.revise(func(d *experiment.Definition) { d.Treatments[0].Weight, d.Treatments[1].Weight = 50, 51+period })
		s.advanceClock(time.Hour)
		var events []experiment.Event
		for arm, errors := range []int{30, p.errorsOfB} {
			for i, id := range s.exposeNewUnits("ab"[arm:arm+1], p.units) {
				for range p.requests {
					events = append(events, newRoundsEvent(id, s.now(), float64(errors+i%3)))
					sums[arm], counts[arm] = sums[arm]+float64(errors+i%3), counts[arm]+1
				}
			}
		}
		s.importEvents(t, events...)
		s.advanceClock(time.Hour)
	}
	for arm, r := range s.readCurrentReport().Metrics[0].Results {
		if want := sums[arm] / counts[arm]; r.Weighted == nil || math.Abs(r.Shown().Value-want) > 1e-9 {
			t.Errorf("%s has the ratio %v, want %v", r.Treatment, r.Shown(), want)
		}
	}
}

func TestReport_listsUnitsThatEnrolledWithoutAComparison(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	for _, period := range []struct{ a, b int }{{40, 40}, {0, 70}, {25, 0}} {
		s.advanceClock(time.Hour)
		s.revise(func(d *experiment.Definition) { d.Treatments[0].Weight, d.Treatments[1].Weight = period.a, period.b })
		s.advanceClock(time.Hour)
		s.recordPurchases(s.now(), s.exposeNewUnits("a", period.a)[:period.a/2]...)
		s.recordPurchases(s.now(), s.exposeNewUnits("b", period.b)[:period.b/2]...)
	}
	r := s.readCurrentReport()
	expectText(t, r, "excluded: 25 units of a that enrolled while there was no group to compare with",
		"excluded: 70 units of b that enrolled while there was no group to compare with")
}
