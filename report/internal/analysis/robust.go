package analysis

import (
	"fmt"
	"math"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/robust"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// robustFunc runs the test that decides a verdict, and computes intervals at significance level alpha.
type robustFunc func(alpha float64) (robust.Result, error)

// addRobustTest sets the test that decides the verdict of a comparison of rates, means or ratios. cuped has the adjusted
// test of each stratum, or is nil.
func addRobustTest(t *testSpec, metricMethod method, m experiment.Metric, strata []robust.Stratum[sums], cuped []stats.AdjustedTest) {
	isPlainRate := m.Kind.Traits().Share && len(strata) == 1 && cuped == nil
	means := make([]robust.Stratum[robust.Mean], len(strata))
	var effective [2]float64
	for i, s := range strata {
		if !isPlainRate && (!hasVariance(metricMethod, s.Control) || !hasVariance(metricMethod, s.Treatment)) {
			return
		}
		c, treated := robustMean(metricMethod, m, s.Control), robustMean(metricMethod, m, s.Treatment)
		if cuped != nil {
			c, treated = adjustMeans(c, treated, cuped[i], t.isRegressed && m.Margin > 0)
		}
		means[i] = robust.Stratum[robust.Mean]{Weight: s.Weight, Control: c, Treatment: treated}
		effective[0], effective[1] = effective[0]+c.EffectiveUnits, effective[1]+treated.EffectiveUnits
	}
	contributors := countContributors(m, strata)
	t.contributors, t.isSparse = contributors, !isPlainRate && contributors < minContributors
	t.isConcentrated = m.Per != "" && min(effective[0], effective[1]) < minEffectiveUnits
	limitsLoss := hasLimitedLoss(t.isRegressed, m, strata)
	t.robust = func(alpha float64) (r robust.Result, err error) {
		if isPlainRate {
			r, err = robust.CompareRates(strata[0].Control.proportion(), strata[0].Treatment.proportion(), alpha)
		} else {
			r = robust.CompareMeans(means, alpha).WidenForSkew(contributors, alpha)
		}
		if m.Margin > 0 || !m.Kind.Traits().Share { // The variance of a rate follows from the rate itself.
			r = r.AllowForRareLosses(means, alpha)
		}
		if m.Kind.Traits().Share || limitsLoss || isPlainCount(m) {
			r.Lift = limitLoss(r.Lift)
		}
		return r, err
	}
	limitAdjustedLoss(t, limitsLoss)
}

// isPlainCount reports whether m counts events, values or days, and has no baseline that could make its estimate negative.
func isPlainCount(m experiment.Metric) bool {
	return m.Kind.Traits().Counts && m.BaselineDays == 0
}

// hasLimitedLoss reports whether a comparison is adjusted, and its sums show that the treatment can lose at most the whole value of m. Orders
// and their refunds count together.
func hasLimitedLoss(isRegressed bool, m experiment.Metric, strata []robust.Stratum[sums]) bool {
	const rounding = 1e-9
	isNegative := func(s sums) bool {
		hasNegativeEvents := m.Kind.Traits().NeedsValue && s.capped == 0 && s.volume > s.summary.Sum*(1+rounding)
		return s.summary.Sum < 0 || hasNegativeEvents
	}
	return isRegressed && !slices.ContainsFunc(strata, func(s robust.Stratum[sums]) bool { return isNegative(s.Control) || isNegative(s.Treatment) })
}

// limitLoss truncates the interval of a lift at -100 %, which Fieller's interval and the adjustment can exceed.
func limitLoss(lift figure.Interval) figure.Interval {
	lift.Low, lift.High = max(lift.Low, -1), max(lift.High, -1)
	return lift
}

// limitAdjustedLoss keeps the adjusted lift from falling below -100 %, if isLimited is set.
func limitAdjustedLoss(t *testSpec, isLimited bool) {
	if !isLimited {
		return
	}
	test := t.test
	t.test = func(alpha float64) (*content.Comparison, error) {
		c, err := test(alpha)
		if err == nil {
			lift := &c.Adjusted.Lift
			lift.Estimate.Value, lift.Interval = max(lift.Estimate.Value, -1), limitLoss(lift.Interval)
		}
		return c, err
	}
}

// adjustMeans applies an adjusted test to the means of a control and a treatment. setsPredicted is for an automatically adjusted guardrail
// with a margin, whose interval decides its verdict.
func adjustMeans(c, t robust.Mean, test stats.AdjustedTest, setsPredicted bool) (control, treatment robust.Mean) {
	c.Explained = max(c.Variance-test.Variances[0], 0)
	if setsPredicted {
		c.Predicted, t.Predicted = c.Explained, max(t.Variance-test.Variances[1], 0)
	}
	c.Variance, t.Variance, t.Value = test.Variances[0], test.Variances[1], c.Value+test.Difference.Estimate.Value
	return c, t
}

// countContributors returns how many units of the smaller arm make up its sum, if the treatment has no effect. Units with large
// values count for more; see robust.CountEffectiveUnits.
func countContributors(m experiment.Metric, strata []robust.Stratum[sums]) (contributors float64) {
	for _, s := range strata {
		both := s.Control.merge(s.Treatment)
		units := float64(both.converted)
		if !m.Kind.Traits().Share {
			units = min(robust.CountEffectiveUnits(max(both.volume, math.Abs(both.summary.Sum)), both.summary.SumSquares), float64(both.summary.N))
		}
		contributors += units * float64(min(s.Control.summary.N, s.Treatment.summary.N)) / float64(both.summary.N)
	}
	return contributors
}

func hasVariance(metricMethod method, s sums) bool {
	_, variance := metricMethod.value(s)
	return variance.Defined
}

func robustMean(metricMethod method, m experiment.Metric, s sums) robust.Mean {
	value, variance := metricMethod.value(s)
	out := robust.Mean{Units: metricMethod.units(s), Value: value.Value, Variance: variance.Value}
	if m.Per != "" {
		out.EffectiveUnits = robust.CountEffectiveUnits(s.secondary.Sum, s.secondary.SumSquares)
	}
	return out
}

// run returns the textbook test at significance level alpha, with the p-value of the robust test.
func (t testSpec) run(alpha float64) (*content.Comparison, error) {
	c, err := t.test(alpha)
	if err != nil || t.robust == nil {
		return c, err
	}
	r, err := t.robust(alpha)
	c.RobustP = r.P
	return c, err
}

// intervals returns the confidence intervals that match the deciding p-value, at significance level alpha.
func (t testSpec) intervals(alpha float64) (content.Intervals, error) {
	if t.robust != nil {
		r, err := t.robust(alpha)
		return content.Intervals{Difference: r.Difference, Lift: r.Lift}, err
	}
	c, err := t.test(alpha)
	if err != nil {
		return content.Intervals{}, err
	}
	return content.Intervals{Difference: c.Difference.Interval, Lift: c.Lift.Interval}, nil
}

// Sample sizes below which no test is reliable.
const (
	minUnitsPerArm    = 10 // the mean of fewer units is not normally distributed
	minContributors   = 3  // for the interval of a mean or a ratio; see countContributors
	minEffectiveUnits = 5  // for a ratio; see robust.CountEffectiveUnits
)

// explainShortage returns why the comparison has too few units for any test, or "" if it has enough.
func (t testSpec) explainShortage() string {
	switch {
	case t.minArmUnits < minUnitsPerArm:
		return fmt.Sprintf("a test needs at least %d units with data in each group", minUnitsPerArm)
	case t.isConcentrated:
		return "a few units have most of a group's events, so no test is reliable; exclude these units if they are bots, or use a metric per unit"
	}
	return ""
}

// estimateOf returns the difference of a comparison, with the standard error that its tests imply. The difference includes the automatic
// adjustment, but not that of baseline_days.
func (d *Design) estimateOf(measured *content.Comparison) stats.Estimate {
	c := *measured
	if d.tests[measured].isRegressed {
		c.Difference = c.Adjusted.Difference
		c.Statistic = figure.Of(2 * zFromP(d.e.Alpha()) * c.Difference.Estimate.Value / (c.Difference.Interval.High - c.Difference.Interval.Low))
	}
	e, z := stats.Estimate{Value: c.Difference.Estimate}, math.Abs(c.Statistic.Value)
	if textbook := textbookP(c); c.RobustP.Value > max(textbook.Value, minP) && textbook.Defined {
		z *= zFromP(c.RobustP.Value) / zFromP(textbook.Value)
	}
	if z > 0 {
		e.SE = figure.Of(math.Abs(e.Value.Value) / z)
	} else if i := c.Difference.Interval; i.Defined { // a difference of zero does not determine the standard error
		e.SE = figure.Of((i.High - i.Low) / 2 / zFromP(d.e.Alpha()))
	}
	return e
}

// textbookP returns the p-value of the test that the robust test has replaced.
func textbookP(c content.Comparison) stats.Number {
	c.RobustP = stats.Number{}
	return c.NominalP()
}
