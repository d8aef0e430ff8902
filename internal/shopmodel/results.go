package shopmodel

import (
	"math"
	"slices"
)

// Result is the result of a metric for one treatment. A number that the data do not determine is NaN.
type Result struct {
	Units, Converted, Capped int
	Value                    float64
	Variance                 float64 // between units; NaN for a quantile
	Adjusted                 float64 // the value after CUPED, up to a constant that all treatments share; NaN without a baseline
}

// Evaluate returns the metric's results by treatment. A treatment without units has no entry. CapQuantile applies only through WithCapOf.
func (m Metric) Evaluate(units []Unit, scope Scope) map[string]Result {
	all := m.observeAll(units, scope)
	capped := m.applyCap(all)
	adjust := fitCUPED(all)
	results := map[string]Result{}
	for treatment, group := range groupBy(all, func(o observation) string { return o.treatment }) {
		r := m.summarize(group)
		if r.Capped, r.Adjusted = capped[treatment], math.NaN(); m.BaselineDays > 0 {
			r.Adjusted = mean(column(group, adjust))
		}
		results[treatment] = r
	}
	return results
}

func (m Metric) observeAll(units []Unit, scope Scope) (all []observation) {
	for _, u := range units {
		if o, isClosed := m.observe(u, scope); isClosed && !m.omits(o) {
			all = append(all, o)
		}
	}
	return all
}

// WithCapOf returns m with the fixed cap that its CapQuantile yields for the units of the whole run.
func (m Metric) WithCapOf(units []Unit, scope Scope) Metric {
	if m.CapQuantile > 0 {
		m.Cap = m.quantileCap(m.observeAll(units, scope))
	}
	return m
}

// applyCap limits each unit's value, or in a ratio its average. It returns the number of capped units by treatment.
func (m Metric) applyCap(all []observation) map[string]int {
	capped := map[string]int{}
	for i, o := range all {
		if per := max(o.per, 1); m.Cap > 0 && o.value/per > m.Cap {
			all[i].value = m.Cap * per
			capped[o.treatment]++
		}
	}
	return capped
}

func (m Metric) quantileCap(all []observation) float64 {
	var averages []float64
	for _, o := range all {
		if o.per > 0 {
			averages = append(averages, o.value/o.per)
		}
	}
	if m.Per == "" || len(averages) == 0 {
		return quantile(averages, m.CapQuantile)
	}
	slices.Sort(averages)
	return averages[int(math.Ceil(m.CapQuantile*float64(len(averages))))-1]
}

func (m Metric) summarize(group []observation) Result {
	r := Result{Units: len(group)}
	var values []float64
	for _, o := range group {
		if values = append(values, o.values...); o.isConverted {
			r.Converted++
		}
	}
	if m.isQuantile() {
		r.Value, r.Variance = quantile(values, m.Quantile), math.NaN()
		return r
	}
	value, influences := linearize(group)
	r.Value, r.Variance = value, covariance(influences, influences)
	return r
}

// linearize returns the value of a group and each unit's influence on that value, by the delta method. If every denominator is 1, an
// influence is the deviation from the mean.
func linearize(group []observation) (value float64, influences []float64) {
	per := mean(column(group, func(o observation) float64 { return o.per }))
	if per == 0 {
		per = math.NaN()
	}
	value = mean(column(group, func(o observation) float64 { return o.value })) / per
	return value, column(group, func(o observation) float64 { return (o.value - value*o.per) / per })
}

// fitCUPED returns a function that subtracts from a unit's value what its baseline predicts. The slopes are estimated once, over
// all treatments. Whether the unit was active is a second covariate if both kinds of unit are common, and if that covariate
// removes a further 5 % of the variance.
func fitCUPED(all []observation) func(observation) float64 {
	const minUnits, minGain = 50, 0.05
	value := func(o observation) float64 { return o.value }
	baseline := func(o observation) float64 { return o.baseline }
	activity := func(o observation) float64 {
		if o.wasActive {
			return 1
		}
		return 0
	}
	simple := regressOut(all, value, baseline)
	extended := regressOut(all, simple, regressOut(all, activity, baseline))
	variance := func(f func(observation) float64) float64 { return covariance(column(all, f), column(all, f)) }
	active := sum(column(all, activity))
	if min(active, float64(len(all))-active) >= minUnits && variance(extended) <= (1-minGain)*variance(simple) {
		return extended
	}
	return simple
}

// regressOut returns y without the part that a least-squares line through x predicts.
func regressOut(all []observation, y, x func(observation) float64) func(observation) float64 {
	xs, slope := column(all, x), 0.0
	if variance := covariance(xs, xs); variance > 0 {
		slope = covariance(column(all, y), xs) / variance
	}
	return func(o observation) float64 { return y(o) - slope*x(o) }
}

func column(group []observation, f func(observation) float64) []float64 {
	values := make([]float64, len(group))
	for i, o := range group {
		values[i] = f(o)
	}
	return values
}

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}

func mean(values []float64) float64 { return sum(values) / float64(len(values)) }

// covariance returns the sample covariance.
func covariance(xs, ys []float64) float64 {
	meanX, meanY, products := mean(xs), mean(ys), 0.0
	for i := range xs {
		products += (xs[i] - meanX) * (ys[i] - meanY)
	}
	return products / float64(len(xs)-1)
}

// quantile interpolates linearly between the two nearest values.
func quantile(values []float64, q float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted, position := slices.Sorted(slices.Values(values)), q*float64(len(values)-1)
	below, above := sorted[int(math.Floor(position))], sorted[int(math.Ceil(position))]
	return below + (position-math.Floor(position))*(above-below)
}
