package stats

import (
	"math"
	"math/big"
)

// RatioTest compares a ratio of sums, such as money per order, in two treatments.
type RatioTest struct {
	Difference Effect `json:"difference"`
	Lift       Effect `json:"lift"`
	SE         Number `json:"se"` // of the difference
	Z          Number `json:"z"`
	P          Number `json:"p"`
}

// Ratios compares sum x / sum y in treatment and control. Units were randomised and not
// what y counts, so the standard errors are those of [Joint.Ratio], and the test and both
// intervals are normal. The lift is difference / |control ratio| with the interval of the
// delta method, which for a noisy control can hold zero where that of the difference does
// not: the p-value is that of the difference.
//
// Undefined are the difference if one of the ratios is, the test and both intervals if a
// treatment has fewer than two units or neither ratio varies, the lift if the control ratio
// is zero, and its interval also if all of treatment's x are. Sums that no units can have and
// an alpha outside (0, 1) are an [*InvalidError].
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

// RatiosFieller is [Ratios] with Fieller's interval of the lift, as in [WelchT]: that of the delta
// method is too narrow where the control is noisy. It is also undefined if the control ratio is not
// told from zero.
func RatiosFieller(control, treatment Joint, alpha float64) (RatioTest, error) {
	test, err := Ratios(control, treatment, alpha)
	if err != nil || !test.Lift.Interval.Defined {
		return test, err
	}
	of := func(j Joint) side {
		value, variance := j.Ratio()
		return side{value.Value, variance.Value / float64(j.N)}
	}
	test.Lift.Interval = compare(of(control), of(treatment), normalCritical(alpha)).Lift.Interval
	return test, nil
}

// contrast is a difference, and the value in control that its lift is relative to. A
// standard error of 0 is none.
type contrast struct {
	difference, base *big.Rat
	se, liftSE       float64
}

// test takes the estimates for normal.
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

func normalEffect(estimate, se, critical float64) Effect {
	effect := Effect{Estimate: number(estimate)}
	if se > 0 {
		effect.Interval = interval(estimate-critical*se, estimate+critical*se)
	}
	return effect
}
