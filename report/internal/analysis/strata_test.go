package analysis

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

// drawYoungPeriod returns a run whose weights have just changed. Each arm has 250 orders of 30 or 90 in the first period, but only the given
// number in the second period, which has as many units.
func drawYoungPeriod(random *rand.Rand, lateOrders int) (units []sampledUnit) {
	for stratum, orders := range []int{250, lateOrders} {
		for i := range 600 {
			u := sampledUnit{cell: cell(stratum, int16(i%2))}
			if i/2 < orders {
				u.values = []int64{[]int64{30, 30, 30, 90}[random.IntN(4)]}
			}
			units = append(units, u)
		}
	}
	return units
}

func TestStrata_fewOrdersOfANewPeriodDecideNothing(t *testing.T) {
	t.Parallel()
	const runs, strictLevel = 100, 0.001
	e := experiment.Experiment{State: experiment.StateStopped, Run: &experiment.Run{StoppedAt: timeOfUnit(1)}}
	e.FixedHorizon, e.Treatments = true, []experiment.Treatment{{Key: "a", Control: true, Weight: 1}, {No: 1, Key: "b", Weight: 1}}
	for _, m := range []experiment.Metric{
		{Key: "average", Kind: experiment.MetricMean, Event: "order", Per: "order"},
		{Key: "median", Kind: experiment.MetricQuantile, Event: "order", Quantile: 0.5},
	} {
		for _, lateOrders := range []int{2, 3, 10} {
			random, winners, worstShift := rand.New(rand.NewPCG(1, uint64(lateOrders))), 0, 0.0
			for range runs {
				d, s := NewDesign(e, nil), newSampleSource(drawYoungPeriod(random, lateOrders))
				got := testkit.Must(d.Measure(t.Context(), s, m, d.arms(s.Strata(), testkit.Must(s.Counts(t.Context()))(t))))(t)
				testkit.Must(d.evaluateGoals([]content.Metric{got}, nil))(t)
				if got.Direction(*got.Results[1].Comparison, strictLevel) != 0 {
					winners++
				}
				worstShift = max(worstShift, math.Abs(got.Results[0].Weighted.Value/got.Results[0].Value.Value-1))
			}
			if winners > 1 || worstShift > 0.1 {
				t.Errorf("%s with %d late orders: %d of %d A/A runs are highly significant, and the weights move a value by %.2f", m.Key, lateOrders, winners, runs, worstShift)
			}
		}
	}
}
