package robust

import (
	"math"

	"github.com/xpd-platform/xpd/internal/student"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Mean is the mean, rate or ratio of one arm.
type Mean struct {
	Units     int64
	Value     float64
	Variance  float64 // per unit; for a ratio, by the delta method; with CUPED, after the adjustment
	Explained float64 // the variance per unit that CUPED has removed
	Predicted float64 // the variance per unit that the history predicts, if AllowForRareLosses should consider that

	// EffectiveUnits is set for a ratio. It is the result of CountEffectiveUnits for the denominator.
	EffectiveUnits float64
}

// CountEffectiveUnits returns the number of units with equally many events that are as informative as the actual units, if all
// events of a unit are alike (Kish's formula). sum and squares add up the units' numbers of events and their squares.
func CountEffectiveUnits(sum, squares float64) float64 {
	if squares == 0 {
		return 0
	}
	return sum / squares * sum
}

// spread returns the variance per unit and its degrees of freedom. A unit with many events pulls a ratio toward its own values, so
// the delta method underestimates the variance if a few units have most of the events.
func (m Mean) spread() (variance, df float64) {
	units := float64(m.Units)
	if m.EffectiveUnits == 0 {
		return m.Variance, units - 1
	}
	effective := max(min(m.EffectiveUnits, units), 2)
	bias := (1 - 1/effective) / (1 - 1/units)
	return m.Variance / (bias * bias), max(effective*effective/units-1, 1)
}

// errorSum adds up the squared standard errors of a difference.
type errorSum struct {
	squaredMargins // for a critical value of 1

	uncertainty float64 // the denominator of Satterthwaite's degrees of freedom
}

// test returns the t-test of a difference from the control's value.
func (e errorSum) test(control, difference, alpha float64) Result {
	squared := e.control + e.treatment
	df := squared * squared / e.uncertainty
	critical := student.Critical(alpha, df)
	half, k := critical*math.Sqrt(squared), critical*critical
	return Result{
		P:          figure.Of(student.TwoSided(difference/math.Sqrt(squared), df)),
		Difference: figure.Between(difference-half, difference+half),
		Lift:       squaredMargins{k * e.control, k * e.treatment, k * e.base}.fieller(control, difference),
	}
}

// CompareMeans runs two t-tests, one with each arm's own variance (Welch) and one with the pooled variance. It returns the larger
// p-value and the wider intervals. With skewed values, a small arm that has had no large value yet underestimates both its mean
// and its variance, which misleads Welch's test. The pooled test errs only in the other direction, or if the variances really
// differ. The two tests have the same standard error if the arms are equally large.
func CompareMeans(strata []Stratum[Mean], alpha float64) Result {
	var own, pooled errorSum
	var control, difference, scale float64
	for _, s := range strata {
		if min(s.Control.Units, s.Treatment.Units) < 2 {
			return Result{}
		}
		scale = max(scale, math.Sqrt(s.Control.Variance), math.Sqrt(s.Treatment.Variance)) // Squared variances could overflow.
	}
	if scale == 0 || scale <= roundingError*math.Abs(strata[0].Control.Value) {
		return compareConstants(strata, alpha)
	}
	weights := sumWeights(strata)
	for _, s := range strata {
		w, nC, nT := s.Weight/weights, float64(s.Control.Units), float64(s.Treatment.Units)
		control, difference = control+w*s.Control.Value, difference+w*(s.Treatment.Value-s.Control.Value)
		varianceC, dfC := s.Control.spread()
		varianceT, dfT := s.Treatment.spread()
		factor := w / scale * w / scale
		c, t := factor*varianceC/nC, factor*varianceT/nT
		own.control, own.treatment, own.uncertainty = own.control+c, own.treatment+t, own.uncertainty+c*c/dfC+t*t/dfT
		own.base += factor * s.Control.Explained / nC

		factor *= (1/nC + 1/nT) / (nC + nT - 2)
		c, t = factor*varianceC*(nC-1), factor*varianceT*(nT-1)
		pooled.control, pooled.treatment, pooled.uncertainty = pooled.control+c, pooled.treatment+t, pooled.uncertainty+(c+t)*(c+t)/(dfC+dfT)
	}
	pooled.base = own.base
	a, b := own.test(control/scale, difference/scale, alpha), pooled.test(control/scale, difference/scale, alpha)
	out := Result{P: figure.Of(max(a.P.Value, b.P.Value)), Difference: hull(a.Difference, b.Difference), Lift: hull(a.Lift, b.Lift)}
	if own.treatment == 0 && control+difference == 0 { // Zeros alone give no scale by which to bound the lift.
		out.Lift = stats.Interval{}
	}
	out.Difference.Low, out.Difference.High = scale*out.Difference.Low, scale*out.Difference.High
	return out
}

// minNormalContributors is the number of contributors from which WidenForSkew changes nothing.
const minNormalContributors = 50

// WidenForSkew widens the intervals of a mean or a ratio if few units make up most of the sum. contributors is the result of
// CountEffectiveUnits for the values, scaled to the smaller arm. A real effect then also changes the variance, in a tail that the
// sample may have missed. The ends move away from 0, as for a t distribution with that many degrees of freedom, so the verdict
// stays the same.
func (r Result) WidenForSkew(contributors, alpha float64) Result {
	if contributors >= minNormalContributors || r.isExact {
		return r
	}
	growth := student.Critical(alpha, max(contributors-1, 1))/zFromP(alpha) - 1
	widen := func(i stats.Interval) stats.Interval {
		if !i.Defined {
			return i
		}
		half := (i.High - i.Low) / 2
		return figure.Between(i.Low-growth*min(max(-i.Low, 0), half), i.High+growth*min(max(i.High, 0), half))
	}
	return Result{P: r.P, Difference: widen(r.Difference), Lift: widen(r.Lift)}
}

// roundingError bounds the relative difference between two computed means of the same number.
const roundingError = 4e-15

// compareConstants compares arms in which all units have the same value, by the exact permutation test: only one assignment of the
// units separates their values so completely in this direction. The intervals use the standard error that gives the same p-value.
func compareConstants(strata []Stratum[Mean], alpha float64) Result {
	var control, difference, logAssignments float64
	weights := sumWeights(strata)
	for _, s := range strata {
		own := s.Treatment.Value - s.Control.Value
		if math.Abs(own) <= roundingError*math.Abs(s.Control.Value) || own*difference < 0 {
			return Result{}
		}
		control, difference = control+s.Weight/weights*s.Control.Value, difference+s.Weight/weights*own
		logAssignments += logChoose(float64(s.Control.Units+s.Treatment.Units), float64(s.Control.Units))
	}
	if difference == 0 {
		return Result{}
	}
	p := min(1, 2*math.Exp(-logAssignments))
	half := math.Abs(difference) * zFromP(alpha) / zFromP(p)
	low, high := difference-half, difference+half
	return Result{figure.Of(p), figure.Between(low, high), figure.Between(low/math.Abs(control), high/math.Abs(control)), true}
}
