package analysis

import (
	"fmt"
	"math"

	"gonum.org/v1/gonum/mathext"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// TunedUnits is the number of units where an interval that may be looked at any time is narrowest.
const TunedUnits = 5000

// sums are the sufficient statistics of one metric in one treatment.
type sums struct {
	converted int64
	capped    int64
	summary   stats.Summary
	joint     stats.Joint // with the second amount of each unit, if the metric has one
	steps     []int64     // units that took each, of a funnel
	points    stats.QuantilePoints
}

func (s sums) proportion() stats.Proportion {
	return stats.Proportion{Successes: s.converted, N: s.summary.N}
}

// compare returns the results of all treatments, each but the control compared
// with it.
func compare(by method, m experiment.Metric, arms []Arm, found map[int16]sums) ([]content.Result, error) {
	var control sums
	for _, t := range arms {
		if t.Control {
			control = found[t.No]
		}
	}
	results := make([]content.Result, len(arms))
	for i, t := range arms {
		s := found[t.No]
		r := content.Result{Treatment: t.Key, Units: by.units(s), Converted: s.converted, Capped: s.capped, Steps: s.steps}
		r.Value, r.Variance = by.value(s)
		if !t.Control {
			test := func(alpha float64) (*content.Comparison, error) { return by.compare(control, s, alpha) }
			if m.BaselineDays != 0 {
				test = adjusted(test, arms, found, t)
			}
			var err error
			if r.Comparison, err = watched(test, by.units(control)+r.Units); err != nil {
				return nil, fmt.Errorf("compare treatment %q: %w", t.Key, err)
			}
		}
		results[i] = r
	}
	return results, nil
}

// test compares a treatment with the control, with intervals of that error probability.
type test func(alpha float64) (*content.Comparison, error)

// watched adds to what compare finds of so many units what holds at any time: the intervals of a
// smaller error probability, so that they agree with their p-value as the others do.
func watched(compare test, units int64) (*content.Comparison, error) {
	c, err := compare(Alpha)
	if err != nil {
		return nil, err
	}
	p := c.P
	if c.Adjusted != nil {
		p = c.Adjusted.P
	}
	if !p.Defined || units == 0 {
		return c, nil
	}
	_, always, err := stats.Sequence(deviate(p.Value), 1, units, TunedUnits, Alpha)
	if err != nil {
		return nil, err
	}
	within, _, err := stats.Sequence(0, 1, units, TunedUnits, Alpha)
	if err != nil {
		return nil, err
	}
	wide, err := compare(max(math.Erfc(within.High/math.Sqrt2), least)) // of two units it is too small for float64
	if err != nil {
		return nil, err
	}
	c.Watched = &content.Watched{Difference: wide.Difference.Interval, Lift: wide.Lift.Interval, P: always}
	if a := wide.Adjusted; a != nil {
		c.Watched.Difference, c.Watched.Lift = a.Difference.Interval, a.Lift.Interval
	}
	return c, nil
}

// least is a p-value beyond which z does not change what anybody sees.
const least = 1e-300

// deviate is the z that has the two-sided p-value p.
func deviate(p float64) float64 {
	return -mathext.NormalQuantile(max(p, least) / 2)
}

// adjusted adds to what compare finds of a treatment what it comes to without what units did
// before their exposure.
func adjusted(compare test, arms []Arm, found map[int16]sums, of Arm) test {
	joints, place := make([]stats.Joint, 1, len(arms)), 0
	for _, t := range arms {
		switch {
		case t.Control:
			joints[0] = found[t.No].joint
		default:
			if t.No == of.No {
				place = len(joints) - 1
			}
			joints = append(joints, found[t.No].joint)
		}
	}
	return func(alpha float64) (*content.Comparison, error) {
		c, err := compare(alpha)
		if err != nil {
			return nil, err
		}
		tests, err := stats.Adjusted(joints, alpha)
		if err != nil {
			return nil, err
		}
		t := tests[place]
		c.Adjusted = &content.Adjusted{Difference: t.Difference, Lift: t.Lift, P: t.P, Reduction: t.Reduction}
		return c, nil
	}
}

// method is how statistics compare treatments by a kind of metric.
type method struct {
	units   func(sums) int64
	value   func(sums) (value, variance stats.Number)
	compare func(control, treatment sums, alpha float64) (*content.Comparison, error)
}

// methodOf returns false for a kind of which nothing is known.
func methodOf(m experiment.Metric) (method, bool) {
	switch kind := m.Kind.Traits(); {
	case kind.Share:
		return method{allUnits, shareOf, compareShares}, true
	case kind.Additive:
		if m.Per != "" {
			return method{func(s sums) int64 { return s.joint.N }, ratioOf, compareRatios}, true
		}
		return method{allUnits, meanOf, compareMeans}, true
	case kind.Quantile:
		return method{func(s sums) int64 { return s.converted }, quantileOf, compareQuantiles}, true
	}
	return method{}, false
}

func allUnits(s sums) int64 { return s.summary.N }

func shareOf(s sums) (value, variance stats.Number) {
	return s.proportion().Rate(), s.proportion().Summary().Variance()
}

func meanOf(s sums) (value, variance stats.Number) { return s.summary.Mean(), s.summary.Variance() }

func ratioOf(s sums) (value, variance stats.Number) { return s.joint.Ratio() }

func compareShares(control, treatment sums, alpha float64) (*content.Comparison, error) {
	z, err := stats.TwoProportions(control.proportion(), treatment.proportion(), alpha)
	if err != nil {
		return nil, err
	}
	return &content.Comparison{Test: content.TestPooledZ, Difference: z.Difference, Lift: z.Lift, Statistic: z.Z, P: z.P}, nil
}

func compareMeans(control, treatment sums, alpha float64) (*content.Comparison, error) {
	t, err := stats.WelchT(control.summary, treatment.summary, alpha)
	if err != nil {
		return nil, err
	}
	return &content.Comparison{Test: content.TestWelchT, Difference: t.Difference, Lift: t.Lift, Statistic: t.T, DF: t.DF, P: t.P}, nil
}

func compareRatios(control, treatment sums, alpha float64) (*content.Comparison, error) {
	r, err := stats.Ratios(control.joint, treatment.joint, alpha)
	if err != nil {
		return nil, err
	}
	return &content.Comparison{Test: content.TestDelta, Difference: r.Difference, Lift: r.Lift, Statistic: r.Z, P: r.P}, nil
}

// Alpha is the error probability of every interval: they are 95 % intervals.
const Alpha = 0.05
