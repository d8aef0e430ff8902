package shopmodel

import (
	"maps"
	"math"
	"slices"
	"time"
)

const (
	day           = 24 * time.Hour
	historyPeriod = 90 * day
	recentPeriod  = 14 * day

	neededContributors = 30
)

// Effect is a treatment's difference from the control after the automatic adjustment.
type Effect struct {
	Difference float64
	Reduction  float64 // the share by which the adjustment reduces the variance of the difference
}

// Adjust returns the effects by treatment. A treatment whose comparison is not adjusted has no entry. If the units have several
// strata, the model assumes that the control has only one other treatment.
//
// The units that a ratio omits take part with the influence 0, because a treatment can affect which units have events.
func (m Metric) Adjust(units []Unit, scope Scope, control string) map[string]Effect {
	hasLateHistory := (m.Event == Purchase || m.Per == Purchase) && slices.ContainsFunc(units, func(u Unit) bool { return u.HasLateHistory })
	if m.BaselineDays > 0 || m.isQuantile() || hasLateHistory {
		return nil
	}
	var all []observation
	for _, u := range units {
		if o, isClosed := m.observe(u, scope); isClosed {
			o.stratum, o.covariates = u.Stratum, m.listCovariates(u, scope)
			all = append(all, o)
		}
	}
	m.applyCap(all)
	slopes := fitSlopes(all)
	if slopes == nil {
		return nil
	}
	effects := map[string]Effect{}
	byTreatment := groupBy(all, func(o observation) string { return o.treatment })
	for treatment, group := range byTreatment {
		if pairs := pairStrata(byTreatment[control], group, m.Per != ""); treatment != control && m.hasEnoughContributors(pairs) {
			effects[treatment] = m.compareAdjusted(pairs, slopes)
		}
	}
	return effects
}

// listCovariates summarizes a unit's history. The history has the orders of all currencies.
func (m Metric) listCovariates(u Unit, scope Scope) []float64 {
	var recent, events, amount, denominator float64
	for _, e := range u.History {
		if e.At.Before(u.ExposedAt.Add(-historyPeriod)) || e.At.Before(scope.HistorySince) || m.SkipUnsigned && e.IsUnsigned {
			continue
		}
		if m.isInDenominator(e) && (m.Per != m.Event || m.PerFilter != "") {
			denominator++
		}
		if !m.matches(e) {
			continue
		}
		if amount += m.amountOf(e); e.isRefund() {
			continue
		}
		if events++; !e.At.Before(u.ExposedAt.Add(-recentPeriod)) {
			recent++
		}
	}
	root := func(x float64) float64 { return math.Floor(math.Sqrt(x)) }
	return []float64{recent, min(events, 1), events, root(events * 10000), amount, root(max(amount, 0) * 100), denominator}
}

func (m Metric) amountOf(e Event) float64 {
	if e.Type == Purchase {
		return float64(e.Total - e.Discounts)
	}
	if value := m.valueOf(e); value != nil {
		return math.Floor(*value * 100)
	}
	return 0
}

// fitSlopes regresses the units' influences on their covariates, with an intercept for each stratum. The result is nil if the
// covariates explain too little.
func fitSlopes(all []observation) []float64 {
	if len(all) == 0 {
		return nil
	}
	var y []float64
	var squares float64
	xs := make([][]float64, len(all[0].covariates))
	for _, stratum := range groupBy(all, func(o observation) int { return o.stratum }) {
		value, influences := linearize(stratum)
		n := float64(len(stratum))
		if n < 2 || math.IsNaN(value) {
			continue
		}
		y, squares = append(y, influences...), squares+estimateSquaredError(stratum)*n*(n-1)
		for j := range xs {
			xs[j] = append(xs[j], center(column(stratum, func(o observation) float64 { return o.covariates[j] }))...)
		}
	}
	slopes, explained, rank := solveLeastSquares(y, xs)
	if explained/squares >= max(0.01, 3*float64(rank)/float64(len(y))) {
		return slopes
	}
	return nil
}

// solveLeastSquares uses Gram-Schmidt orthogonalization. It returns the slopes, the explained sum of squares, and the number of columns
// that are not redundant. A redundant column has the slope 0.
func solveLeastSquares(y []float64, xs [][]float64) (slopes []float64, explained float64, rank int) {
	const redundantShare = 1e-12
	var bases, recipes [][]float64 // A recipe has the factors of the columns that add up to its basis vector.
	slopes = make([]float64, len(xs))
	for j, x := range xs {
		basis, recipe := slices.Clone(x), make([]float64, len(xs))
		recipe[j] = 1
		for k, earlier := range bases {
			factor := dot(basis, earlier) / dot(earlier, earlier)
			addScaled(basis, -factor, earlier)
			addScaled(recipe, -factor, recipes[k])
		}
		if squares := dot(basis, basis); squares > redundantShare*dot(x, x) {
			bases, recipes = append(bases, basis), append(recipes, recipe)
			addScaled(slopes, dot(y, basis)/squares, recipe)
			explained += dot(y, basis) * dot(y, basis) / squares
		}
	}
	return slopes, explained, len(bases)
}

// pair has the units of the control and of one treatment in one stratum.
type pair struct {
	control, treatment []observation
	weight             float64
}

// pairStrata returns the strata in which both arms have a standard error. The weights count the units, or the denominators of a ratio.
func pairStrata(control, treatment []observation, isRatio bool) (pairs []pair) {
	sizeOf := func(group []observation) (size float64) {
		for _, o := range group {
			size += o.per
		}
		return size
	}
	stratumOf := func(o observation) int { return o.stratum }
	treated, controls := groupBy(treatment, stratumOf), groupBy(control, stratumOf)
	if isRatio {
		dropSmallStrata(treated)
		dropSmallStrata(controls)
	}
	for stratum, c := range controls {
		if t := treated[stratum]; len(t) > 0 && !math.IsNaN(estimateSquaredError(c)+estimateSquaredError(t)) {
			pairs = append(pairs, pair{c, t, 1 / (1/sizeOf(c) + 1/sizeOf(t))})
		}
	}
	return pairs
}

// dropSmallStrata removes the strata with fewer than ten observations, unless they have more than a fifth of the observations.
func dropSmallStrata(strata map[int][]observation) {
	isSmall := func(_ int, group []observation) bool { return len(group) < 10 }
	var small, large int
	for stratum, group := range strata {
		if isSmall(stratum, group) {
			small += len(group)
		} else {
			large += len(group)
		}
	}
	if large >= 4*small {
		maps.DeleteFunc(strata, isSmall)
	}
}

// hasEnoughContributors counts the units of the smaller arm that make up its sum, which cannot be more than the converted units.
// A rate also needs enough units that have not converted.
func (m Metric) hasEnoughContributors(pairs []pair) bool {
	var contributors, converted, others float64
	for _, p := range pairs {
		both := slices.Concat(p.control, p.treatment)
		values, n := column(both, func(o observation) float64 { return o.value }), float64(len(both))
		units, smaller := sum(values), float64(min(len(p.control), len(p.treatment)))
		if squares := dot(values, values); !m.isRate() && squares > 0 {
			volume := max(sum(column(both, func(o observation) float64 { return o.volume })), math.Abs(units))
			units = min(volume/squares*volume, n)
		}
		contributors, others = contributors+units*smaller/n, others+(1-units/n)*smaller
		converted += float64(m.summarize(both).Converted) * smaller / n
	}
	return min(contributors, converted) >= neededContributors && (!m.isRate() || others >= neededContributors)
}

// compareAdjusted combines the strata. The unadjusted test of a rate uses each stratum's pooled rate, so the stratum's reduction applies to
// the variance of that rate.
func (m Metric) compareAdjusted(pairs []pair, slopes []float64) Effect {
	var weights, difference, plain, adjusted float64
	for _, p := range pairs {
		c, t := adjustArm(p.control, slopes), adjustArm(p.treatment, slopes)
		squaredError := c.plainSquaredError + t.plainSquaredError
		remaining := (c.squaredError + t.squaredError) / squaredError
		if m.isRate() {
			rate, _ := linearize(slices.Concat(p.control, p.treatment))
			squaredError = rate * (1 - rate) * (1/float64(len(p.control)) + 1/float64(len(p.treatment)))
		}
		weights += p.weight
		difference += p.weight * (t.value - c.value)
		plain += p.weight * p.weight * squaredError
		adjusted += p.weight * p.weight * squaredError * remaining
	}
	return Effect{Difference: difference / weights, Reduction: 1 - adjusted/plain}
}

type adjustedArm struct{ value, squaredError, plainSquaredError float64 }

func adjustArm(group []observation, slopes []float64) adjustedArm {
	value, influences := linearize(group)
	predictions := column(group, func(o observation) float64 { return dot(slopes, o.covariates) })
	residuals, n := slices.Clone(influences), float64(len(group))
	addScaled(residuals, -1, predictions)
	plain, gain := estimateSquaredError(group), covariance(influences, influences)-covariance(residuals, residuals)
	return adjustedArm{value - mean(predictions), plain - gain/n, plain}
}

// estimateSquaredError returns the squared standard error of a group's unadjusted value.
func estimateSquaredError(group []observation) float64 {
	_, influences := linearize(dropEmpty(group))
	return covariance(influences, influences) / float64(len(influences))
}

// dropEmpty returns the units that a ratio does not omit.
func dropEmpty(group []observation) []observation {
	return slices.DeleteFunc(slices.Clone(group), isEmpty)
}

func groupBy[K comparable](all []observation, key func(observation) K) map[K][]observation {
	groups := map[K][]observation{}
	for _, o := range all {
		groups[key(o)] = append(groups[key(o)], o)
	}
	return groups
}

func center(values []float64) []float64 {
	average := mean(values)
	for i := range values {
		values[i] -= average
	}
	return values
}

func dot(xs, ys []float64) (total float64) {
	for i := range xs {
		total += xs[i] * ys[i]
	}
	return total
}

func addScaled(to []float64, factor float64, xs []float64) {
	for i := range to {
		to[i] += factor * xs[i]
	}
}
