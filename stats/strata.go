package stats

import (
	"fmt"
	"math"
)

// Stratum is a subset of the units within which control and treatment are comparable, such as the units that enrolled
// while the weights were constant. An estimate without a standard error is treated as having no variance.
type Stratum struct {
	Weight             float64 // relative weight among all strata
	Control, Treatment Estimate
}

// StratifiedTest compares two treatments by weighted means of their estimates in the strata.
type StratifiedTest struct {
	MeanTest

	Control, Treatment Estimate
}

// Stratified compares treatment and control within each stratum and combines the results. This avoids Simpson's
// paradox, in which an arm looks better only because more of its units are in a good stratum. Weights must not depend
// on the results. For arms of n and m units, the weight 1/(1/n + 1/m) gives the most precise difference (Cochran 1954,
// Biometrics 10:417). The estimates may be of any kind. The test uses the normal approximation, so DF is undefined. The
// lift is as in [WelchT].
//
// All results are undefined without strata. A non-positive weight, an estimate without a value and an alpha outside
// (0, 1) are an [*InvalidError].
func Stratified(strata []Stratum, alpha float64) (StratifiedTest, error) {
	if err := validateAlpha(alpha); err != nil || len(strata) == 0 {
		return StratifiedTest{}, err
	}
	var weights float64
	for i, s := range strata {
		if !(s.Weight > 0) || math.IsInf(s.Weight, 1) || !s.Control.Value.Defined || !s.Treatment.Value.Defined {
			return StratifiedTest{}, &InvalidError{Field: fmt.Sprintf("strata[%d]", i), Reason: "needs a positive, finite weight and a defined value for both control and treatment"}
		}
		weights += s.Weight
	}
	var c, t armEstimate
	for _, s := range strata {
		c.addWeighted(s.Weight/weights, s.Control)
		t.addWeighted(s.Weight/weights, s.Treatment)
	}
	test := StratifiedTest{MeanTest: compareArms(c, t, normalCritical(alpha)), Control: c.estimate(), Treatment: t.estimate()}
	if test.T.Defined {
		test.P = number(normalTwoSided(test.T.Value))
	}
	return test, nil
}

func (s *armEstimate) addWeighted(weight float64, e Estimate) {
	s.value += weight * e.Value.Value
	s.squaredSE += weight * e.SE.Value * weight * e.SE.Value
}

func (s *armEstimate) estimate() Estimate {
	return Estimate{Value: number(s.value), SE: number(math.Sqrt(s.squaredSE))}
}
