package analysis

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/robust"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Strata lists the experiment versions at which a run's treatment weights changed. Each of these versions starts a new
// stratum. Units are comparable only within a stratum: otherwise, a treatment that got more of its units in a good week
// would look better.
type Strata []int64

// CellsPerStratum is greater than every treatment number. Sums are grouped by cell, which is stratum·CellsPerStratum +
// treatment number. Code that aggregates or stores sums by treatment therefore also separates the strata.
const CellsPerStratum = 32

// maxStrata keeps cell numbers within a smallint. Any further strata are merged into the last stratum.
const maxStrata = math.MaxInt16 / CellsPerStratum

// cell returns the number of the cell for one treatment within one stratum; see CellsPerStratum.
func cell(stratum int, treatment int16) int16 {
	return int16(stratum*CellsPerStratum) + treatment //nolint:gosec // stratum is at most maxStrata
}

// StrataOf returns the strata of e's run, up to e's version.
func StrataOf(e experiment.Experiment, weights []Weight) Strata {
	versions := map[int64]map[int16]int64{}
	for _, w := range weights {
		if w.Version > e.Version || w.At.Before(e.Run.StartedAt.Truncate(time.Microsecond)) || w.Weight == 0 {
			continue
		}
		if versions[w.Version] == nil {
			versions[w.Version] = map[int16]int64{}
		}
		versions[w.Version][w.Treatment] = w.Weight
	}
	var out Strata
	order := slices.Sorted(maps.Keys(versions))
	for i := 1; i < len(order) && len(out) < maxStrata; i++ {
		if !sameShares(versions[order[i-1]], versions[order[i]]) {
			out = append(out, order[i])
		}
	}
	return out
}

// sameShares reports whether two sets of weights give every treatment the same share of the traffic.
func sameShares(a, b map[int16]int64) bool {
	var sumA, sumB int64
	for no := range a {
		sumA, sumB = sumA+a[no], sumB+b[no]
	}
	return maps.EqualFunc(a, b, func(x, y int64) bool { return x*sumB == y*sumA })
}

// indexOf returns the stratum of the units that were assigned under a version.
func (s Strata) indexOf(version int64) int {
	i, _ := slices.BinarySearch(s, version+1)
	return i
}

// stratifiedSums holds the sums of a metric in each stratum, and the weight of each stratum.
type stratifiedSums struct {
	method    method
	metric    experiment.Metric
	arms      []Arm
	control   int              // index into arms
	byStratum []map[int16]sums // by stratum and treatment number
	weights   []float64        // by stratum; 0 if no treatment can be compared with the control
	minUnits  []int64          // by arm; see findMinUnits
}

// stratify computes the weights of the strata, or returns nil if fewer than two strata have units. All treatments use
// the same weights, so the control has the same value in all comparisons that cover the same strata. With two arms,
// these are Cochran's weights.
func stratify(metricMethod method, m experiment.Metric, arms []Arm, control int, byStratum []map[int16]sums) *stratifiedSums {
	w := &stratifiedSums{method: metricMethod, metric: m, arms: arms, control: control, byStratum: byStratum, weights: make([]float64, len(byStratum))}
	populated := 0
	for s := range byStratum {
		if slices.ContainsFunc(arms, func(a Arm) bool { return a.unitsByStratum[s] > 0 }) {
			populated++
		}
	}
	if populated < 2 {
		return nil
	}
	for arm := range arms {
		w.minUnits = append(w.minUnits, w.findMinUnits(arm))
	}
	for s := range byStratum {
		w.weights[s] = w.weigh(s)
	}
	return w
}

// sizeOf returns what an arm's value in a stratum is an average of: its units, its denominator, or the events of a quantile. The
// weighted value is then close to the plain value, unless the arms have different shares of the strata.
func (w *stratifiedSums) sizeOf(stratum, arm int) float64 {
	switch s := w.sums(stratum, arm); {
	case !w.omitsUnits():
	case w.metric.Per != "":
		return s.secondary.Sum
	case s.quantile.Distribution != nil:
		return float64(s.quantile.Distribution.Events)
	}
	return float64(w.arms[arm].unitsByStratum[stratum])
}

// weigh returns the weight of a stratum.
func (w *stratifiedSums) weigh(stratum int) float64 {
	var inverse, others float64
	for arm := range w.arms {
		if arm != w.control && w.hasEstimate(stratum, arm) {
			inverse, others = inverse+1/w.sizeOf(stratum, arm), others+1
		}
	}
	if others == 0 || !w.hasEstimate(stratum, w.control) {
		return 0
	}
	return 1 / (1/w.sizeOf(stratum, w.control) + inverse/others)
}

// findMinUnits returns how many units with data an arm needs in a stratum. Two units give a standard error, but equal values often make
// that error 0. A ratio or a quantile therefore waits for more units, unless that would omit over a fifth of the arm's units.
func (w *stratifiedSums) findMinUnits(arm int) int64 {
	var all, inSmallStrata int64
	for s := range w.byStratum {
		units := w.method.units(w.sums(s, arm))
		if all += units; units < minUnitsPerArm {
			inSmallStrata += units
		}
	}
	if w.omitsUnits() && 5*inSmallStrata <= all {
		return minUnitsPerArm
	}
	return 2
}

// omitsUnits reports whether the metric omits the units without data.
func (w *stratifiedSums) omitsUnits() bool {
	return (w.metric.Per != "" || w.metric.Kind.Traits().Quantile) && !w.method.weighsByExposure
}

// countOmitted counts the units with data, of a treatment and the control, in the strata that both have but that have too little data.
func (w *stratifiedSums) countOmitted(arm int) (units int64) {
	shared := w.sharedStrata(arm)
	for s := range w.byStratum {
		if w.omitsUnits() && !slices.Contains(shared, s) && w.arms[arm].unitsByStratum[s] > 0 && w.arms[w.control].unitsByStratum[s] > 0 {
			units += w.method.units(w.sums(s, arm)) + w.method.units(w.sums(s, w.control))
		}
	}
	return units
}

// countUnmatched counts an arm's units in the strata without a comparison, other than the strata of countOmitted.
func (w *stratifiedSums) countUnmatched(arm int) (units int64) {
	shared := w.sharedStrata(arm)
	for s := range w.byStratum {
		hasPartner := slices.ContainsFunc(w.arms, func(o Arm) bool { return o.Control != w.arms[arm].Control && o.unitsByStratum[s] > 0 })
		if !slices.Contains(shared, s) && (!hasPartner || !w.omitsUnits()) {
			units += w.method.units(w.sums(s, arm))
		}
	}
	return units
}

func (w *stratifiedSums) sums(stratum, arm int) sums { return w.byStratum[stratum][w.arms[arm].No] }

// hasEstimate reports whether an arm has a value in a stratum, and enough units for a standard error.
func (w *stratifiedSums) hasEstimate(stratum, arm int) bool {
	s := w.sums(stratum, arm)
	value, _ := w.method.value(s)
	return w.method.units(s) >= w.minUnits[arm] && value.Defined
}

// sharedStrata returns the strata in which a treatment can be compared with the control.
func (w *stratifiedSums) sharedStrata(arm int) []int {
	var out []int
	for s, weight := range w.weights {
		if weight > 0 && w.hasEstimate(s, arm) {
			out = append(out, s)
		}
	}
	return out
}

// stratum returns the estimates of the control and a treatment in stratum s. For rates, the standard errors use the
// pooled rate, as the pooled z test does, because a small group may have no conversions.
func (w *stratifiedSums) stratum(s, arm int) stats.Stratum {
	c, t := w.sums(s, w.control), w.sums(s, arm)
	estimate := func(armSums sums) stats.Estimate {
		value, variance := w.method.value(armSums)
		switch kind := w.metric.Kind.Traits(); {
		case kind.Quantile:
			points := armSums.quantile.symmetricPoints()
			return stats.Estimate{Value: value, SE: figure.Of((points.High - points.Low) / 2 / zFromP(QuantileAlpha))}
		case kind.Share:
			rate := float64(c.converted+t.converted) / float64(c.summary.N+t.summary.N)
			variance = figure.Of(rate * (1 - rate))
		}
		return stats.Estimate{Value: value, SE: figure.Of(math.Sqrt(variance.Value / float64(w.method.units(armSums))))}
	}
	return stats.Stratum{Weight: w.weights[s], Control: estimate(c), Treatment: estimate(t)}
}

// strata returns the estimates of the control and a treatment in each stratum in which both can be compared.
func (w *stratifiedSums) strata(arm int) []stats.Stratum {
	var out []stats.Stratum
	for _, s := range w.sharedStrata(arm) {
		out = append(out, w.stratum(s, arm))
	}
	return out
}

// estimate returns the weighted value of a treatment, or of the control.
func (w *stratifiedSums) estimate(arm int) stats.Estimate {
	t, _ := stats.Stratified(w.strata(arm), experiment.DefaultAlpha) // sharedStrata excludes the strata that would cause an error
	return t.Treatment
}

// weightVariance returns the variance of an arm's units around their weighted value, if each stratum has the same share as in that value.
// The result is nil for a quantile, and for an arm without a weighted value.
func (w *stratifiedSums) weightVariance(arm int, weighted float64) *figure.Number {
	var weights, squares float64
	for _, s := range w.sharedStrata(arm) {
		value, variance := w.method.value(w.sums(s, arm))
		weights, squares = weights+w.weights[s], squares+w.weights[s]*(variance.Value+(value.Value-weighted)*(value.Value-weighted))
	}
	if weights == 0 || w.metric.Kind.Traits().Quantile {
		return nil
	}
	return new(figure.Of(squares / weights))
}

// compareWithControl returns the stratified test of a treatment against the control.
func (w *stratifiedSums) compareWithControl(arm int) testSpec {
	var treatment, control int64
	var information float64
	for _, s := range w.sharedStrata(arm) {
		information += sumVariance(w.method, w.metric, w.sums(s, w.control), w.sums(s, arm))
		treatment, control = treatment+w.method.units(w.sums(s, arm)), control+w.method.units(w.sums(s, w.control))
	}
	strata := w.strata(arm)
	both, _ := stats.Stratified(strata, experiment.DefaultAlpha) // sharedStrata excludes the strata that would cause an error
	spec := testSpec{
		units: treatment + control, minArmUnits: min(treatment, control), inAllStrata: len(strata) == len(w.sharedStrata(w.control)),
		values: [2]stats.Number{both.Control.Value, both.Treatment.Value}, information: information,
	}
	shared := w.sharedSums(arm)
	spec.isRegressed = isRegressed(w.metric, shared)
	adjust := w.chooseAdjustment(spec.isRegressed)
	spec.test = func(alpha float64) (*content.Comparison, error) {
		t, err := stats.Stratified(strata, alpha)
		if err != nil {
			return nil, err
		}
		if lift := &t.Lift.Interval; w.metric.Kind.Traits().Share && lift.Defined {
			lift.Low = max(lift.Low, -1) // a rate cannot fall below 0, but Fieller's interval can
		}
		c := &content.Comparison{
			Test: content.TestStratifiedZ, Difference: t.Difference, Lift: t.Lift, Statistic: t.T, P: t.P,
			Stratified: &content.Stratified{Periods: len(strata), Control: t.Control.Value, Omitted: w.countOmitted(arm)},
		}
		if adjust != nil {
			c.Adjusted, err = w.adjustStrata(adjust, arm, t.SE, alpha)
		}
		return c, err
	}
	w.addRobustTest(&spec, shared, adjust)
	return spec
}

// sharedSums returns the sums of the control and a treatment in each stratum in which both can be compared.
func (w *stratifiedSums) sharedSums(arm int) (strata []robust.Stratum[sums]) {
	for _, s := range w.sharedStrata(arm) {
		strata = append(strata, robust.Stratum[sums]{Weight: w.weights[s], Control: w.sums(s, w.control), Treatment: w.sums(s, arm)})
	}
	return strata
}

// adjustFunc returns the adjusted test of a treatment within one stratum.
type adjustFunc func(control, treatment sums, alpha float64) (stats.AdjustedTest, error)

// chooseAdjustment returns nil for a comparison without an adjustment.
func (w *stratifiedSums) chooseAdjustment(isRegressed bool) adjustFunc {
	switch {
	case isRegressed:
		return func(c, t sums, alpha float64) (stats.AdjustedTest, error) {
			return w.method.testRegressed(c, t, alpha), nil
		}
	case w.metric.BaselineDays != 0:
		return func(c, t sums, alpha float64) (stats.AdjustedTest, error) {
			tests, err := stats.Adjusted(cupedInputs(c, t), alpha)
			if err != nil {
				return stats.AdjustedTest{}, err
			}
			return tests[0], nil
		}
	}
	return nil
}

// addRobustTest sets the test that decides the verdict of a treatment. adjust may be nil.
func (w *stratifiedSums) addRobustTest(spec *testSpec, strata []robust.Stratum[sums], adjust adjustFunc) {
	if w.metric.Kind.Traits().Quantile {
		useDistributions(spec, strata)
		return
	}
	var adjusted []stats.AdjustedTest
	for i := 0; adjust != nil && i < len(strata); i++ {
		test, err := adjust(strata[i].Control, strata[i].Treatment, experiment.DefaultAlpha)
		if err != nil {
			return // spec.test returns the same error
		}
		adjusted = append(adjusted, test)
	}
	addRobustTest(spec, w.method, w.metric, strata, adjusted)
}

// adjustStrata returns the stratified effect of a treatment, with the adjustment applied within each stratum. unadjustedSE is
// the standard error without the adjustment.
func (w *stratifiedSums) adjustStrata(adjust adjustFunc, arm int, unadjustedSE stats.Number, alpha float64) (*content.Adjusted, error) {
	var strata []stats.Stratum
	for _, s := range w.sharedStrata(arm) {
		test, err := adjust(w.sums(s, w.control), w.sums(s, arm), alpha)
		if err != nil {
			return nil, err
		}
		stratum, seRatio := w.stratum(s, arm), math.Sqrt(1-test.Reduction.Value)
		stratum.Treatment.Value = figure.Of(stratum.Control.Value.Value + test.Difference.Estimate.Value)
		stratum.Control.SE.Value, stratum.Treatment.SE.Value = seRatio*stratum.Control.SE.Value, seRatio*stratum.Treatment.SE.Value
		strata = append(strata, stratum)
	}
	t, err := stats.Stratified(strata, alpha)
	seRatio := t.SE.Value / unadjustedSE.Value
	return &content.Adjusted{Difference: t.Difference, Lift: t.Lift, P: t.P, Reduction: figure.Of(1 - seRatio*seRatio)}, err
}
