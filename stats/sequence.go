package stats

import (
	"fmt"
	"math"
)

// Sequence returns a confidence sequence and an always-valid p-value, which stay valid however often they are checked
// while units arrive. The probability that the interval ever excludes the true effect is at most alpha. So is the
// probability that the p-value ever falls below alpha when there is no effect (Waudby-Smith et al. 2024, Annals of
// Statistics 52:2613; arXiv 2103.06476, equation 9).
//
// units is the number of units in both arms. tuned is the sample size for which the interval is optimized, and must not
// depend on the results. The method is asymptotic, so the first check needs as many units as a normal interval does.
//
// Both results are undefined if units or se is 0. A non-finite estimate, a negative se or units, tuned below 1 and an
// alpha outside (0, 1) are an [*InvalidError].
func Sequence(estimate, se float64, units, tuned int64, alpha float64) (Interval, Number, error) {
	if err := validateEstimate(estimate, se); err != nil {
		return Interval{}, Number{}, err
	}
	if units < 0 {
		return Interval{}, Number{}, &InvalidError{Field: "units", Reason: fmt.Sprintf("the number of units (%d) must not be negative", units)}
	}
	if tuned < 1 {
		return Interval{}, Number{}, &InvalidError{Field: "tuned", Reason: fmt.Sprintf("the sample size to optimize for (%d) must be at least 1", tuned)}
	}
	if err := validateAlpha(alpha); err != nil {
		return Interval{}, Number{}, err
	}
	if units == 0 || se == 0 {
		return Interval{}, Number{}, nil
	}
	mixture, half := mixtureVariance(units, tuned, alpha), se*SequenceBound(units, tuned, alpha, alpha)
	z := estimate / se
	logP := math.Log1p(mixture)/2 - z*z/2*mixture/(1+mixture)
	return interval(estimate-half, estimate+half), number(math.Min(1, math.Exp(logP))), nil
}

// SequenceBound returns the |z| above which the p-value of [Sequence] is below level. level may be smaller than the
// alpha that the sequence is tuned to. The result is infinite without units.
func SequenceBound(units, tuned int64, alpha, level float64) float64 {
	mixture := mixtureVariance(units, tuned, alpha)
	return math.Sqrt((1 + 1/mixture) * (math.Log1p(mixture) - 2*math.Log(level)))
}

// mixtureVariance returns units·rho², where rho is the parameter that makes the interval narrowest at tuned units.
func mixtureVariance(units, tuned int64, alpha float64) float64 {
	logTerm := -2 * math.Log(alpha)
	return float64(units) * (logTerm + math.Log1p(logTerm)) / float64(tuned)
}

func validateEstimate(estimate, se float64) error {
	if !number(estimate).Defined {
		return &InvalidError{Field: "estimate", Reason: fmt.Sprintf("%g is not finite", estimate)}
	}
	if !number(se).Defined || se < 0 {
		return &InvalidError{Field: "se", Reason: fmt.Sprintf("the standard error %g must be finite and not negative", se)}
	}
	return nil
}
