package stats

import (
	"fmt"
	"math"
)

// Sequence is a confidence sequence and its p-value: both hold however often one looks while
// units come in. The chance that the interval ever leaves out the true effect is at most
// alpha, and so is the chance that without an effect the p-value is ever below alpha
// (Waudby-Smith et al. 2024, Annals of Statistics 52:2613; arXiv 2103.06476, equation 9).
//
// It takes an estimate with its standard error over units of both arms. Tuned is the number
// of units where it is narrowest; it must not depend on the results. The method is
// asymptotic: the first look asks for as many units as a normal interval does.
//
// Both are undefined without units or without a standard error. An estimate that is not
// finite, a negative standard error or number of units, tuned below 1 and an alpha outside
// (0, 1) are an [*InvalidError].
func Sequence(estimate, se float64, units, tuned int64, alpha float64) (Interval, Number, error) {
	if err := validateEstimate(estimate, se); err != nil {
		return Interval{}, Number{}, err
	}
	if units < 0 {
		return Interval{}, Number{}, &InvalidError{Field: "units", Reason: fmt.Sprintf("%d units", units)}
	}
	if tuned < 1 {
		return Interval{}, Number{}, &InvalidError{Field: "tuned", Reason: fmt.Sprintf("%d units", tuned)}
	}
	if err := validateAlpha(alpha); err != nil {
		return Interval{}, Number{}, err
	}
	if units == 0 || se == 0 {
		return Interval{}, Number{}, nil
	}
	spread, half := spreadOf(units, tuned, alpha), se*SequenceBound(units, tuned, alpha, alpha)
	z := estimate / se
	log := math.Log1p(spread)/2 - z*z/2*spread/(1+spread)
	return interval(estimate-half, estimate+half), number(math.Min(1, math.Exp(log))), nil
}

// SequenceBound returns the |z| beyond which the p-value of [Sequence] is below level, which may be
// smaller than the alpha that it is tuned to. It is infinite without units.
func SequenceBound(units, tuned int64, alpha, level float64) float64 {
	spread := spreadOf(units, tuned, alpha)
	return math.Sqrt((1 + 1/spread) * (math.Log1p(spread) - 2*math.Log(level)))
}

// spreadOf is n·rho².
func spreadOf(units, tuned int64, alpha float64) float64 {
	most := -2 * math.Log(alpha)
	return float64(units) * (most + math.Log1p(most)) / float64(tuned)
}

func validateEstimate(estimate, se float64) error {
	if !number(estimate).Defined {
		return &InvalidError{Field: "estimate", Reason: fmt.Sprintf("%g is not finite", estimate)}
	}
	if !number(se).Defined || se < 0 {
		return &InvalidError{Field: "se", Reason: fmt.Sprintf("%g is no standard error", se)}
	}
	return nil
}
