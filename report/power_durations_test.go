package report_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"gonum.org/v1/gonum/stat"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// zSum is the sum of the normal quantiles for a significance level of 5 % and a power of 80 %.
const zSum = 1.959963985 + 0.841621234

func countOrders(d *experiment.Definition) {
	d.Metrics = []experiment.Metric{{Key: "orders", Kind: experiment.MetricCount, Event: experiment.EventPurchase}}
}

// simulateOrders enrolls 20 units in each treatment every day. Each unit orders at its own constant rate, also in the 60 days before
// its exposure. The result has, for the end of each day, the number of orders of each exposed unit of the control.
func (s *story) simulateOrders(days int) [][]float64 {
	random, begin, byDay := rand.New(rand.NewPCG(7, 7)), s.now(), make([][]float64, days)
	var events []experiment.Event
	for _, treatment := range []string{"a", "b"} {
		in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true}
		for i, id := range units(treatment, 20*days) {
			arrival, rate, orders := i/20, 0.02+0.2*float64(i%4/3), 0.0
			in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: treatment, At: begin.AddDate(0, 0, arrival)})
			for d := arrival - 60; d < days; d++ {
				if random.Float64() < rate {
					if events = append(events, purchase(id, begin.AddDate(0, 0, d).Add(time.Hour), 100, "EUR")); d >= arrival {
						orders++
					}
				}
				if treatment == "a" && d >= arrival {
					byDay[d] = append(byDay[d], orders)
				}
			}
		}
		testkit.Must(s.ImportAssignments(s.t.Context(), in))(s.t)
	}
	s.importEvents(s.t, events...)
	s.advanceClock(time.Duration(days) * day)
	return byDay
}

// Orders accumulate, so a short run has a lower mean and a smaller saving than the whole past run.
func TestPower_usesTheBaselineOfEachDuration(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, countOrders, func(s *story) {
		t, ctx, begin := s.t, s.t.Context(), s.now()
		orders := s.simulateOrders(28)
		plan := func(q content.PowerQuery) content.Power {
			q.Experiment = "button"
			return testkit.Must(s.Power(ctx, q))(t)
		}
		plainLift := func(days int) float64 {
			mean, sd := stat.MeanStdDev(orders[days-1], nil)
			return zSum * sd * math.Sqrt(2/float64(len(orders[days-1]))) / mean
		}
		week := plan(content.PowerQuery{Days: 7})
		for _, after := range week.After[:3] {
			r := testkit.Must(s.ReportWith(ctx, "button", report.Settings{DateRange: content.DateRange{To: begin.AddDate(0, 0, after.Days)}}))(t)
			want, adjusted := plainLift(after.Days), r.Metrics[0].Comparisons()[0].Adjusted
			if adjusted != nil {
				want *= math.Sqrt(1 - adjusted.ControlReduction.Value)
			} else if after.Days > 7 { // The first week has too few buyers.
				t.Errorf("the report is not adjusted after %d days", after.Days)
			}
			if got := after.FixedHorizon.Value; math.Abs(got/want-1) > 1e-6 {
				t.Errorf("the detectable lift after %d days is %g, want %g", after.Days, got, want)
			}
		}
		if got, want := week.Savings[0].Without.FixedHorizon.Lift.Value, plainLift(7); math.Abs(got/want-1) > 1e-6 || *week.Question.Mean != stat.Mean(orders[6], nil) {
			t.Errorf("a week without the adjustment has the lift %g, want %g; %s", got, want, week.Assumed())
		}

		// The duration for a lift is the first that detects the lift, and the sample size is reached on its last day.
		const lift = 0.3
		needed := plan(content.PowerQuery{Lift: lift}).Plan.FixedHorizon
		last, before := plan(content.PowerQuery{Days: *needed.Days}).Plan.FixedHorizon, plan(content.PowerQuery{Days: *needed.Days - 1}).Plan.FixedHorizon
		if last.Lift.Value > lift || before.Lift.Value <= lift || *needed.Units > *last.Units || *needed.Units <= *before.Units {
			t.Errorf("the plan has %s, but its last two days have %s and %s", formatPlan(needed), formatPlan(before), formatPlan(last))
		}

		// A final result has no days, so the plan estimates them.
		s.moveToState(experiment.StateStopped)
		s.advanceClock(40 * day)
		s.archiveBefore("2025-07")
		archived := plan(content.PowerQuery{Days: 7})
		for i, after := range archived.After {
			if ratio := after.FixedHorizon.Value / week.After[i].FixedHorizon.Value; ratio < 0.99 || ratio > 2 {
				t.Errorf("without the events, the detectable lift after %d days is %g times as large, want 1 to 2", after.Days, ratio)
			}
		}
		if !strings.Contains(fmt.Sprint(archived.Notes), "are archived") {
			t.Errorf("the notes are %q", archived.Notes)
		}
	})
}

// Every unit orders on the day of its exposure, and every second order is cancelled after 15 days. A shorter run does not see that.
func TestPower_excludesLaterChangesOfOrders(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, countOrders, func(s *story) {
		t, begin := s.t, s.now()
		var orders, cancellations []experiment.Event
		for i, id := range append(s.exposeNewUnits("a", 100)[:80:80], s.exposeNewUnits("b", 100)[:80]...) {
			placed, cancelled := purchase(id, begin.Add(time.Hour), 500, "EUR"), purchase(id, begin.Add(15*day+time.Hour), 0, "EUR")
			placed.Order, cancelled.Order = id, id
			if orders = append(orders, placed); i%2 == 0 {
				cancellations = append(cancellations, cancelled)
			}
		}
		s.advanceClock(30 * day)
		s.importEvents(t, orders...)
		s.importEvents(t, cancellations...)
		for _, tt := range []struct {
			q    content.PowerQuery
			mean float64
		}{
			{content.PowerQuery{Days: 7}, 0.8},
			{content.PowerQuery{Days: 15}, 0.8},
			{content.PowerQuery{Days: 16}, 0.4},
			{content.PowerQuery{Days: 40}, 0.4},
			{content.PowerQuery{Lift: 0.5}, 0.8},
		} {
			tt.q.Experiment = "button"
			if got := testkit.Must(s.Power(t.Context(), tt.q))(t); math.Abs(*got.Question.Mean-tt.mean) > 1e-9 {
				t.Errorf("%+v: %s, want a mean of %g", tt.q, got.Assumed(), tt.mean)
			}
		}
	})
}

// The control has the values 0 and 2 before a weight change, and 0 and 1 afterwards. The periods get the weights 100 and 90.
func TestPower_weightsTheVarianceLikeTheMean(t *testing.T) {
	t.Parallel()
	s := newStory(t, countOrders)
	first := s.exposeNewUnits("a", 200)[:100]
	s.exposeNewUnits("b", 200)
	s.revise(func(d *experiment.Definition) { d.Treatments[1].Weight = 9 })
	second := s.exposeNewUnits("a", 100)[:50]
	s.exposeNewUnits("b", 900)
	for _, ids := range [][]string{first, first, second} {
		s.recordPurchases(s.now(), ids...)
	}
	s.advanceClock(time.Hour)
	q := testkit.Must(s.Power(t.Context(), content.PowerQuery{Experiment: "button", Lift: 0.1}))(t).Question
	const mean = (100*1 + 90*0.5) / 190
	const variance = (100*(200./199+1)+90*(25./99+0.25))/190 - mean*mean
	if math.Abs(*q.Mean-mean) > 1e-9 || math.Abs(*q.SD-math.Sqrt(variance)) > 1e-9 {
		t.Errorf("the baseline has the mean %g and the standard deviation %g, want %g and %g", *q.Mean, *q.SD, mean, math.Sqrt(variance))
	}
}
