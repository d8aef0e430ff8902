package stats

import (
	"math"
	"math/big"
)

// RatioTest compares a ratio of sums, such as revenue per order, in two treatments.
type RatioTest struct {
	Difference Effect `json:"difference"`
	Lift       Effect `json:"lift"`
	SE         Number `json:"se"` // standard error of the difference
	Z          Number `json:"z"`
	P          Number `json:"p"`
}

// Ratios compares sum x / sum y between treatment and control. The randomization unit differs from the items that y
// counts, so the standard errors come from the delta method of [Joint.Ratio]. The test and both intervals use the
// normal approximation. The lift is difference / |control ratio|, with a delta-method interval. For a noisy control,
// that interval can contain zero although the interval of the difference does not. The p-value belongs to the
// difference.
//
// The difference is undefined if either ratio is undefined. The test and both intervals are undefined if an arm has
// fewer than two units or neither ratio has variance. The lift is undefined if the control ratio is zero, and its
// interval also if every x in the treatment is zero. Inconsistent sums and an alpha outside (0, 1) are an
// [*InvalidError].
func Ratios(control, treatment Joint, alpha float64) (RatioTest, error) {
	if err := control.validate("control"); err != nil {
		return RatioTest{}, err
	}
	if err := treatment.validate("treatment"); err != nil {
		return RatioTest{}, err
	}
	if err := validateAlpha(alpha); err != nil {
		return RatioTest{}, err
	}
	ratioC, ratioT := control.ratio(), treatment.ratio()
	if ratioC == nil || ratioT == nil {
		return RatioTest{}, nil
	}
	_, varianceC := control.Ratio()
	_, varianceT := treatment.Ratio()
	compared := contrast{difference: new(big.Rat).Sub(ratioT, ratioC), base: ratioC}
	if varianceC.Defined && varianceT.Defined {
		squaredC := varianceC.Value / float64(control.N)
		squaredT := varianceT.Value / float64(treatment.N)
		compared.se = math.Sqrt(squaredC + squaredT)
		compared.liftSE = math.Hypot(math.Sqrt(squaredT), math.Sqrt(squaredC)*float(ratioT)/float(ratioC)) / math.Abs(float(ratioC))
	}
	return compared.test(alpha), nil
}

// RatiosFieller is like [Ratios] but uses Fieller's interval for the lift, as [WelchT] does, because the delta-method
// interval is too narrow for a noisy control. The interval is also undefined if the control ratio is not significantly
// different from zero.
func RatiosFieller(control, treatment Joint, alpha float64) (RatioTest, error) {
	test, err := Ratios(control, treatment, alpha)
	if err != nil || !test.Lift.Interval.Defined {
		return test, err
	}
	estimateOf := func(j Joint) armEstimate {
		value, variance := j.Ratio()
		return armEstimate{value.Value, variance.Value / float64(j.N)}
	}
	test.Lift.Interval = compareArms(estimateOf(control), estimateOf(treatment), normalCritical(alpha)).Lift.Interval
	return test, nil
}

// contrast is a difference between two arms, together with the control value (base) that the lift is relative to. A
// standard error of 0 means unknown.
type contrast struct {
	difference, base *big.Rat
	se, liftSE       float64
}

// test returns the z test and the intervals of the contrast, using the normal approximation.
func (c contrast) test(alpha float64) RatioTest {
	critical := normalCritical(alpha)
	difference := float(c.difference)
	test := RatioTest{Difference: normalEffect(difference, c.se, critical)}
	if c.base.Sign() != 0 {
		lift := new(big.Rat).Quo(c.difference, new(big.Rat).Abs(c.base))
		test.Lift = normalEffect(float(lift), c.liftSE, critical)
	}
	if c.se > 0 {
		z := difference / c.se
		test.SE, test.Z, test.P = number(c.se), number(z), number(normalTwoSided(z))
	}
	return test
}

// normalEffect returns the estimate with an interval of critical standard errors to each side, or without one if se is 0.
func normalEffect(estimate, se, critical float64) Effect {
	effect := Effect{Estimate: number(estimate)}
	if se > 0 {
		effect.Interval = interval(estimate-critical*se, estimate+critical*se)
	}
	return effect
}
