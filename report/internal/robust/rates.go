package robust

import (
	"math"

	"github.com/xpd-platform/xpd/stats"
)

// The z-test of two rates is accurate if the split is about even and neither outcome is rare.
const (
	minEvenShare     = 0.4 // of the units, in the smaller arm
	minExpectedUnits = 5   // with either outcome, in the smaller arm (Cochran 1954, Biometrics 10:417)
)

// CompareRates returns the pooled z-test of two rates. If that test may be inaccurate, the p-value is at least the mid-p-value of
// Fisher's exact test, and the intervals reach 0 unless both tests are significant.
func CompareRates(control, treatment stats.Proportion, alpha float64) (Result, error) {
	z, err := stats.TwoProportions(control, treatment, alpha)
	if err != nil || !z.P.Defined {
		return Result{}, err
	}
	out := Result{P: z.P, Difference: z.Difference.Interval, Lift: z.Lift.Interval}
	units, converted := control.N+treatment.N, control.Successes+treatment.Successes
	smallerShare := float64(min(control.N, treatment.N)) / float64(units)
	if smallerShare >= minEvenShare && smallerShare*float64(min(converted, units-converted)) >= minExpectedUnits {
		return out, nil
	}
	out.Lift = widenLift(out.Lift, control, treatment, alpha)
	if out.P.Value = max(out.P.Value, midP(control, treatment)); out.P.Value >= alpha {
		zero := stats.Interval{Defined: true}
		out.Difference, out.Lift = hull(out.Difference, zero), hull(out.Lift, zero)
	}
	return out, nil
}

// widenLift extends the log interval of a lift, which is too narrow for a rate near 1, to the interval that combines the Wilson
// intervals of both rates. No end crosses 0.
func widenLift(lift stats.Interval, control, treatment stats.Proportion, alpha float64) stats.Interval {
	z, c, t := zFromP(alpha), control.Rate().Value, treatment.Rate().Value
	// squaredMargin returns the squared distance from a rate to the lower (-1) or upper (1) end of its Wilson interval.
	squaredMargin := func(rate float64, units int64, direction float64) float64 {
		k := z * z / float64(units)
		distance := (k*(0.5-rate) + direction*math.Sqrt(k*rate*(1-rate)+k*k/4)) / (1 + k)
		return distance * distance
	}
	low := squaredMargins{control: squaredMargin(c, control.N, 1), treatment: squaredMargin(t, treatment.N, -1)}.fieller(c, t-c)
	high := squaredMargins{control: squaredMargin(c, control.N, -1), treatment: squaredMargin(t, treatment.N, 1)}.fieller(c, t-c)
	if lift.Defined && low.Defined && (low.Low > 0) == (lift.Low > 0) {
		lift.Low = min(lift.Low, low.Low)
	}
	if lift.Defined && high.Defined && (high.High < 0) == (lift.High < 0) {
		lift.High = max(lift.High, high.High)
	}
	return lift
}

// midP returns twice the hypergeometric probability of a more extreme table, in which the observed table counts half.
func midP(a, b stats.Proportion) float64 {
	if a.Rate().Value < b.Rate().Value {
		a, b = b, a
	}
	nA, nB, x, y := float64(a.N), float64(b.N), float64(a.Successes), float64(b.Successes)
	term := math.Exp(logChoose(nA, x) + logChoose(nB, y) - logChoose(nA+nB, x+y))
	tail := term / 2
	for ; term > tail*1e-16; x, y = x+1, y-1 {
		term *= (nA - x) / (x + 1) * y / (nB - y + 1)
		tail += term
	}
	return min(1, 2*tail)
}
