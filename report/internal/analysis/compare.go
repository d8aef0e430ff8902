package analysis

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/regression"
	"github.com/xpd-platform/xpd/report/internal/robust"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// sums are the sufficient statistics of one metric in one treatment.
type sums struct {
	converted int64 // the number of units with a matching event
	capped    int64 // the number of units whose value was capped
	summary   stats.Summary
	joint     stats.Joint   // joint sums with the secondary value (a ratio's denominator or the CUPED covariate), if the metric has one
	known     stats.Known   // the units whose secondary value is not 0
	steps     []int64       // for a funnel, the number of units that reached each step
	volume    float64       // the sum of the absolute values of the events
	secondary stats.Summary // the sums of the secondary value alone
	quantile  CellQuantile  // for a quantile metric

	history    regression.Sums        // of the covariates from before the exposure
	adjustment *regression.Adjustment // set by regress, and only for one treatment in one stratum
}

func (s sums) proportion() stats.Proportion {
	return stats.Proportion{Successes: s.converted, N: s.summary.N}
}

// merge returns the combined sums of s and o. Quantiles and adjustments cannot be merged and are dropped.
func (s sums) merge(o sums) sums {
	switch {
	case s.summary.N == 0:
		return o
	case o.summary.N == 0:
		return s
	}
	out := sums{
		converted: s.converted + o.converted, capped: s.capped + o.capped,
		summary: s.summary.Merge(o.summary), joint: s.joint.Merge(o.joint), known: s.known.Merge(o.known), steps: slices.Clone(s.steps),
		volume: s.volume + o.volume, secondary: s.secondary.Merge(o.secondary), history: s.history.Merge(o.history),
	}
	for i, n := range o.steps {
		out.steps[i] += n
	}
	return out
}

// compare returns the results of all treatments, including each treatment's comparison with the control. byStratum has
// the sums by stratum (a period of constant treatment weights) and treatment number.
func (d *Design) compare(metricMethod method, m experiment.Metric, arms []Arm, byStratum []map[int16]sums) ([]content.Result, error) {
	regress(metricMethod, m, arms, byStratum)
	pooled, control := map[int16]sums{}, 0
	results := make([]content.Result, len(arms))
	for i, t := range arms {
		for _, stratum := range byStratum {
			pooled[t.No] = pooled[t.No].merge(stratum[t.No])
		}
		s := pooled[t.No]
		results[i] = content.Result{Treatment: t.Key, Units: metricMethod.units(s), Converted: s.converted, Capped: s.capped, Steps: s.steps}
		if IsAverage(m) && m.Kind.Traits().NeedsValue { // An average omits the units whose events have no value.
			results[i].Converted = results[i].Units
		}
		results[i].Value, results[i].Variance = metricMethod.value(s)
		if t.Control {
			control = i
		}
	}
	strata := stratify(metricMethod, m, arms, control, byStratum)
	factorial := d.newFactorialData(metricMethod, m, arms, []map[int16]sums{pooled}, []float64{1})
	if strata != nil {
		factorial = d.newFactorialData(metricMethod, m, arms, byStratum, strata.weights)
	}
	for i, t := range arms {
		if strata != nil {
			weighted := strata.estimate(i)
			results[i].Weighted, results[i].WeightedVariance = &weighted.Value, strata.weightVariance(i, weighted.Value.Value)
			results[i].Unmatched = strata.countUnmatched(i)
		}
		if t.Control {
			continue
		}
		var spec testSpec
		if strata != nil {
			spec = strata.compareWithControl(i)
		} else {
			spec = comparePooled(metricMethod, m, arms, pooled, arms[control], t)
		}
		spec.versus = func(other int) testSpec { return comparePair(metricMethod, m, arms[other], t, pooled, byStratum) }
		spec.factorial, spec.controlReduction = factorial, measureReduction(metricMethod, byStratum, arms[control].No)
		spec.noDenominator = explainNoDenominator(m, results[control], results[i])
		var err error
		if results[i].Comparison, err = d.runComparison(spec); err != nil {
			return nil, fmt.Errorf("compare treatment %q: %w", t.Key, err)
		}
	}
	return results, nil
}

// comparePair compares treatment with baseline, which takes the role of the control, over the strata in which both have units.
// pooled has the sums of all strata together, by treatment number.
func comparePair(metricMethod method, m experiment.Metric, baseline, treatment Arm, pooled map[int16]sums, byStratum []map[int16]sums) testSpec {
	baseline.Control = true
	pair := []Arm{baseline, treatment}
	if strata := stratify(metricMethod, m, pair, 0, byStratum); strata != nil {
		return strata.compareWithControl(1)
	}
	return comparePooled(metricMethod, m, pair, pooled, baseline, treatment)
}

// sumVariance returns the variance of the sum over the units of two treatments. A quantile has no variance per unit, so
// each of its units counts as 1.
func sumVariance(metricMethod method, m experiment.Metric, a, b sums) float64 {
	if m.Kind.Traits().Quantile {
		return float64(metricMethod.units(a) + metricMethod.units(b))
	}
	_, first := metricMethod.value(a)
	_, second := metricMethod.value(b)
	return float64(metricMethod.units(a))*first.Value + float64(metricMethod.units(b))*second.Value
}

// comparePooled compares a treatment with the control over all of their units, without stratification.
func comparePooled(metricMethod method, m experiment.Metric, arms []Arm, pooled map[int16]sums, control, treatment Arm) testSpec {
	c, t := pooled[control.No], pooled[treatment.No]
	spec := testSpec{units: metricMethod.units(c) + metricMethod.units(t), minArmUnits: min(metricMethod.units(c), metricMethod.units(t)), inAllStrata: true}
	spec.test = func(alpha float64) (*content.Comparison, error) { return metricMethod.compare(c, t, alpha) }
	spec.values[0], _ = metricMethod.value(c)
	spec.values[1], _ = metricMethod.value(t)
	spec.information = sumVariance(metricMethod, m, c, t)
	both := []robust.Stratum[sums]{{Weight: 1, Control: c, Treatment: t}}
	var cuped []stats.AdjustedTest
	if spec.isRegressed = isRegressed(m, both); spec.isRegressed || m.BaselineDays != 0 {
		adjust := func(alpha float64) (stats.AdjustedTest, error) { return metricMethod.testRegressed(c, t, alpha), nil }
		if m.BaselineDays != 0 {
			adjust = prepareCUPED(arms, pooled, treatment)
		}
		adjusted, _ := adjust(experiment.DefaultAlpha) // spec.test returns the same error
		spec.test, cuped = withCUPED(spec.test, adjust), []stats.AdjustedTest{adjusted}
	}
	if m.Kind.Traits().Quantile {
		useDistributions(&spec, both)
	} else {
		addRobustTest(&spec, metricMethod, m, both, cuped)
	}
	if m.Kind.Traits().Share && !spec.isRegressed {
		spec.probHigher = func() (float64, error) {
			beliefs, err := stats.BelieveRates([]stats.Proportion{c.proportion(), t.proportion()}, 1, 1, experiment.DefaultAlpha) // The level affects only the unused intervals.
			if err != nil {
				return 0, err
			}
			return beliefs[1].Best.Value, nil
		}
	}
	return spec
}

// testFunc compares a treatment with the control, and computes intervals at significance level alpha.
type testFunc func(alpha float64) (*content.Comparison, error)

// runComparison runs a test, records its spec in d.tests, and sets the comparison's Watched field to the always-valid
// p-value and intervals. Those intervals are the test's own intervals at a smaller alpha, so they stay consistent with
// the p-value.
func (d *Design) runComparison(spec testSpec) (*content.Comparison, error) {
	c, err := spec.run(d.e.Alpha())
	if err != nil {
		return nil, err
	}
	if !d.e.FixedHorizon || d.isStopped() {
		spec.rule = d.defaultRule()
	}
	if spec.isRegressed {
		spec.reduction = c.Adjusted.Reduction.Value
	}
	if d.tests[c] = spec; c.Adjusted != nil {
		c.Adjusted.UnitsSaved, c.Adjusted.ControlReduction = countSavedUnits(spec.units, c.Adjusted.Reduction), spec.controlReduction
	}
	p := c.NominalP()
	if !p.Defined || spec.units == 0 {
		return c, nil
	}
	alwaysValid := d.alwaysValidRule()
	wide, err := spec.intervals(alwaysValid.alpha(d.e.Alpha(), spec.units))
	if err != nil {
		return nil, err
	}
	c.Watched = &content.Watched{Difference: wide.Difference, Lift: wide.Lift, P: figure.Of(alwaysValid.p(p.Value, spec.units))}
	return c, nil
}

// withCUPED wraps the test of a treatment so that the result also has the adjusted effect.
func withCUPED(compare testFunc, adjust func(alpha float64) (stats.AdjustedTest, error)) testFunc {
	return func(alpha float64) (*content.Comparison, error) {
		c, err := compare(alpha)
		if err != nil {
			return nil, err
		}
		t, err := adjust(alpha)
		c.Adjusted = &content.Adjusted{Difference: t.Difference, Lift: t.Lift, P: t.P, Reduction: t.Reduction}
		return c, err
	}
}

// prepareCUPED returns the CUPED-adjusted test of a treatment. The slope is estimated over all arms.
func prepareCUPED(arms []Arm, pooled map[int16]sums, treatment Arm) func(alpha float64) (stats.AdjustedTest, error) {
	controlFirst, index := make([]sums, 1, len(arms)), 0
	for _, t := range arms {
		switch {
		case t.Control:
			controlFirst[0] = pooled[t.No]
		default:
			if t.No == treatment.No {
				index = len(controlFirst) - 1
			}
			controlFirst = append(controlFirst, pooled[t.No])
		}
	}
	joints := cupedInputs(controlFirst...)
	return func(alpha float64) (stats.AdjustedTest, error) {
		tests, err := stats.Adjusted(joints, alpha)
		if err != nil {
			return stats.AdjustedTest{}, err
		}
		return tests[index], nil
	}
}

// cupedInputs converts the sums of treatments to the input of stats.Adjusted.
func cupedInputs(arms ...sums) []stats.Joint {
	joints, known := make([]stats.Joint, len(arms)), make([]stats.Known, len(arms))
	for i, s := range arms {
		joints[i], known[i] = s.joint, s.known
	}
	return stats.WithNewcomers(joints, known)
}

// method holds the functions that estimate and compare one kind of metric.
type method struct {
	units   func(sums) int64
	value   func(sums) (value, variance stats.Number)
	compare func(control, treatment sums, alpha float64) (*content.Comparison, error)

	weighsByExposure bool // see StoredSource
}

// methodOf returns the method for m, or false if m's kind is unknown.
func methodOf(m experiment.Metric) (method, bool) {
	switch kind := m.Kind.Traits(); {
	case kind.Share:
		return method{units: allUnits, value: rateOf, compare: compareRates}, true
	case kind.Additive:
		if m.Per != "" {
			return method{units: func(s sums) int64 { return s.joint.N }, value: ratioOf, compare: compareRatios}, true
		}
		return method{units: allUnits, value: meanOf, compare: compareMeans}, true
	case kind.Quantile:
		return method{units: func(s sums) int64 { return s.converted }, value: quantileOf, compare: compareQuantiles}, true
	}
	return method{}, false
}

func allUnits(s sums) int64 { return s.summary.N }

func rateOf(s sums) (value, variance stats.Number) {
	return s.proportion().Rate(), s.proportion().Summary().Variance()
}

func meanOf(s sums) (value, variance stats.Number) { return s.summary.Mean(), s.summary.Variance() }

func ratioOf(s sums) (value, variance stats.Number) { return s.joint.Ratio() }

func compareRates(control, treatment sums, alpha float64) (*content.Comparison, error) {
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
