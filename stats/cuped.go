package stats

import (
	"fmt"
	"math"
	"math/big"
)

// AdjustedTest compares the means of a metric in two treatments after CUPED, which removes the variance that the units'
// pre-experiment data explains.
type AdjustedTest struct {
	Difference Effect `json:"difference"`
	Lift       Effect `json:"lift"`
	SE         Number `json:"se"` // standard error of the difference
	Z          Number `json:"z"`
	P          Number `json:"p"`
	Theta      Number `json:"theta"`     // regression slope of x on the covariate y
	Reduction  Number `json:"reduction"` // fraction by which the variance of the difference is reduced

	Variances [2]float64 `json:"-"` // of the adjusted values per unit, in the control and the treatment; 0 for fewer than two units
}

// Adjusted compares each treatment with the first arm, the control, using CUPED (Deng, Xu, Kohavi and Walker 2013,
// WSDM). x is a unit's value after exposure. y is a covariate from before exposure, such as the same metric in the
// preceding weeks. Adjusted subtracts theta·(y - mean y) from every x. This removes the variance that y explains, and
// does not bias the difference because no treatment can have changed y.
//
// Theta, the slope of x on y, is pooled over all arms, because separate slopes would adjust the means to different
// populations. If y is constant, theta is undefined and nothing is adjusted. The lift is relative to the control's
// unadjusted mean, with a delta-method interval. The test and the intervals use the normal approximation.
//
// As in [Ratios], the difference is undefined without units, the test is undefined without variance or if an arm has
// fewer than two units, and the lift is undefined if the control mean is zero. Adjusted returns an [*InvalidError] for
// no arms, inconsistent sums or an alpha outside (0, 1).
func Adjusted(arms []Joint, alpha float64) ([]AdjustedTest, error) {
	if len(arms) == 0 {
		return nil, &InvalidError{Field: "arms", Reason: "must not be empty: the first arm is the control"}
	}
	var pooled Joint
	for i, arm := range arms {
		if err := arm.validate(fmt.Sprintf("arms[%d]", i)); err != nil {
			return nil, err
		}
		pooled = pooled.Merge(arm)
	}
	if err := validateAlpha(alpha); err != nil {
		return nil, err
	}
	var theta Number
	slope := new(big.Rat)
	if spread := scatter(pooled.N, pooled.yy, pooled.y, pooled.y); spread.Sign() > 0 {
		slope.Quo(scatter(pooled.N, pooled.xy, pooled.x, pooled.y), spread)
		theta = number(float(slope))
	}
	tests := make([]AdjustedTest, 0, len(arms)-1)
	for _, arm := range arms[1:] {
		test := adjustedTest(arms[0], arm, slope, alpha)
		test.Theta = theta
		tests = append(tests, test)
	}
	return tests, nil
}

// adjustedTest compares the means of x - theta·y in two arms. It leaves the result's Theta unset.
func adjustedTest(control, treatment Joint, theta *big.Rat, alpha float64) AdjustedTest {
	if control.N < 1 || treatment.N < 1 {
		return AdjustedTest{}
	}
	negTheta := new(big.Rat).Neg(theta)
	difference := treatment.mean(one(), negTheta)
	difference.Sub(difference, control.mean(one(), negTheta))
	compared := contrast{difference: difference, base: control.mean(one(), new(big.Rat))}
	var reduction Number
	var variances [2]float64
	if control.N > 1 && treatment.N > 1 {
		variances = [2]float64{float(control.variance(one(), negTheta)), float(treatment.variance(one(), negTheta))}
		squaredT := variances[1] / float64(treatment.N)
		compared.se = math.Sqrt(variances[0]/float64(control.N) + squaredT)
		unadjusted := squaredError(control, one(), new(big.Rat)) + squaredError(treatment, one(), new(big.Rat))
		reduction = number(1 - compared.se*compared.se/unadjusted)
		if compared.base.Sign() != 0 {
			// The control mean appears in both the numerator and the denominator of the lift.
			part := new(big.Rat).Quo(difference, compared.base)
			squaredC := squaredError(control, part.Add(part, one()), negTheta)
			compared.liftSE = math.Sqrt(squaredC+squaredT) / math.Abs(float(compared.base))
		}
	}
	test := compared.test(alpha)
	return AdjustedTest{
		Difference: test.Difference, Lift: test.Lift,
		SE: test.SE, Z: test.Z, P: test.P, Reduction: reduction, Variances: variances,
	}
}

// squaredError is the squared standard error of the mean of a·x + b·y.
func squaredError(j Joint, a, b *big.Rat) float64 {
	return float(j.variance(a, b)) / float64(j.N)
}
