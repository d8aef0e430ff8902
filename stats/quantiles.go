package stats

import (
	"fmt"
	"math"
)

// QuantilePoints summarizes a quantile of the units' values, such as the median, by three order statistics: the
// quantile and the ends of its interval.
type QuantilePoints struct {
	N         int64
	Q         float64 // which quantile: 0.5 is the median
	At        float64 // the value at the quantile
	Low, High float64 // the values at ranks N·Q ∓ z·sqrt(N·Q·(1-Q))
}

// QuantileRanks returns the ranks of the ends of a quantile's confidence interval among n units, as fractions for
// percentile_disc. It uses the normal approximation for the binomial number of units below the quantile (Conover 1999,
// Practical Nonparametric Statistics, section 3.2). ok is false if n is too small for both ends to lie within the
// sample, or if q or alpha is outside (0, 1).
func QuantileRanks(n int64, q, alpha float64) (low, high float64, ok bool) {
	if n < 1 || !(q > 0 && q < 1) || validateAlpha(alpha) != nil {
		return 0, 0, false
	}
	half := normalCritical(alpha) * math.Sqrt(q*(1-q)/float64(n))
	if q-half <= 0 || q+half >= 1 {
		return 0, 0, false
	}
	return q - half, q + half, true
}

// Quantiles compares a quantile between treatment and control. A quantile's standard error is the width of its interval
// from [QuantileRanks], which must use the same alpha, divided by twice the normal critical value (Deng, Knoblich and
// Lu 2018, KDD). The test and the intervals use the normal approximation, so DF is undefined. The lift is as in
// [WelchT].
//
// The difference is undefined if an arm has no units. The test and both intervals are undefined if an arm has too few
// units for QuantileRanks, or so many ties that its interval has zero width. Different quantiles, points that are out
// of order and an alpha outside (0, 1) are an [*InvalidError].
func Quantiles(control, treatment QuantilePoints, alpha float64) (MeanTest, error) {
	if err := validateAlpha(alpha); err != nil {
		return MeanTest{}, err
	}
	if err := control.validate("control", alpha); err != nil {
		return MeanTest{}, err
	}
	if err := treatment.validate("treatment", alpha); err != nil {
		return MeanTest{}, err
	}
	if control.Q != treatment.Q {
		reason := fmt.Sprintf("has the quantile %g, but the control has %g; both must be the same", treatment.Q, control.Q)
		return MeanTest{}, &InvalidError{Field: "treatment", Reason: reason}
	}
	if control.N == 0 || treatment.N == 0 {
		return MeanTest{}, nil
	}
	critical := normalCritical(alpha)
	c, t := control.estimate(alpha), treatment.estimate(alpha)
	if c.squaredSE == 0 || t.squaredSE == 0 {
		return compareArms(armEstimate{value: c.value}, armEstimate{value: t.value}, 0), nil
	}
	test := compareArms(c, t, critical)
	test.P = number(normalTwoSided((t.value - c.value) / math.Sqrt(c.squaredSE+t.squaredSE)))
	return test, nil
}

// estimate returns the value at the quantile with its squared standard error, which is 0 if there are too few units for an interval.
func (p QuantilePoints) estimate(alpha float64) armEstimate {
	e := armEstimate{value: p.At}
	if _, _, ok := QuantileRanks(p.N, p.Q, alpha); ok {
		se := (p.High - p.Low) / 2 / normalCritical(alpha)
		e.squaredSE = se * se
	}
	return e
}

func (p QuantilePoints) validate(field string, alpha float64) error {
	invalid := func(format string, args ...any) error {
		return &InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
	}
	switch _, _, ranked := QuantileRanks(p.N, p.Q, alpha); {
	case p.N < 0:
		return invalid("the number of units (%d) must not be negative", p.N)
	case !(p.Q > 0 && p.Q < 1):
		return invalid("quantile %g is not between 0 and 1", p.Q)
	case p.N > 0 && !number(p.At).Defined:
		return invalid("the value %g at the quantile is not finite", p.At)
	case ranked && (!interval(p.Low, p.High).Defined || p.Low > p.At || p.At > p.High):
		return invalid("the value %g at the quantile must lie within a finite interval, but the interval is %g to %g", p.At, p.Low, p.High)
	}
	return nil
}
