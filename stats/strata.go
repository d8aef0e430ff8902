package stats

import (
	"fmt"
	"math"
)

// Stratum is a part of the units within which control and treatment can be compared, such as those
// that came while the weights were the same. An estimate without a standard error does not vary.
type Stratum struct {
	Weight             float64 // of its estimates among those of all strata
	Control, Treatment Estimate
}

// StratifiedTest compares two treatments by weighted means of their estimates in the strata.
type StratifiedTest struct {
	MeanTest

	Control, Treatment Estimate
}

// Stratified compares treatment and control within each stratum and puts the results together, so
// that it does no harm if one of them has more of its units in a good stratum (Simpson's paradox).
// Weights must not depend on the results; 1/(1/n + 1/m) of the numbers of units gives the most
// precise difference (Cochran 1954, Biometrics 10:417). The estimates may be of any kind. The test
// is normal, so DF is undefined; the lift is as in [WelchT].
//
// Everything is undefined without strata. A weight that is not above 0, an estimate without a value
// and an alpha outside (0, 1) are an [*InvalidError].
func Stratified(strata []Stratum, alpha float64) (StratifiedTest, error) {
	if err := validateAlpha(alpha); err != nil || len(strata) == 0 {
		return StratifiedTest{}, err
	}
	var weights float64
	for i, s := range strata {
		if !(s.Weight > 0) || math.IsInf(s.Weight, 1) || !s.Control.Value.Defined || !s.Treatment.Value.Defined {
			return StratifiedTest{}, &InvalidError{Field: fmt.Sprintf("strata[%d]", i), Reason: "needs a weight above 0 and two values"}
		}
		weights += s.Weight
	}
	var c, t side
	for _, s := range strata {
		c.weigh(s.Weight/weights, s.Control)
		t.weigh(s.Weight/weights, s.Treatment)
	}
	test := StratifiedTest{MeanTest: compare(c, t, normalCritical(alpha)), Control: c.estimate(), Treatment: t.estimate()}
	if test.T.Defined {
		test.P = number(normalTwoSided(test.T.Value))
	}
	return test, nil
}

func (s *side) weigh(weight float64, e Estimate) {
	s.value += weight * e.Value.Value
	s.squared += weight * e.SE.Value * weight * e.SE.Value
}

func (s *side) estimate() Estimate {
	return Estimate{Value: number(s.value), SE: number(math.Sqrt(s.squared))}
}
