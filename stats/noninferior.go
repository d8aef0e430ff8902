package stats

import "github.com/xpd-platform/xpd/internal/student"

// NonInferior returns the one-sided p-value of a non-inferiority test, whose null hypothesis is that the treatment is
// worse than control by margin or more (Wellek 2010, Testing Statistical Hypotheses of Equivalence and Noninferiority).
// The estimate is a difference for which higher is better; negate it if lower is better. If df is undefined, the test
// uses the normal distribution.
//
// The result is undefined unless all inputs are finite and the standard error and the degrees of freedom are positive.
func NonInferior(estimate, se, margin float64, df Number) Number {
	distance := number((estimate + margin) / se)
	if !distance.Defined || !number(se).Defined || se <= 0 || df.Defined && df.Value <= 0 {
		return Number{}
	}
	if !df.Defined {
		return number(upperTail(distance.Value))
	}
	p := student.TwoSided(distance.Value, df.Value) / 2
	if distance.Value < 0 {
		p = 1 - p
	}
	return number(p)
}
