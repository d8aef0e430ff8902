package stats

import (
	"fmt"
	"math"
	"slices"
)

// Baseline describes a metric's distribution in the absence of any treatment.
type Baseline struct {
	Mean     float64
	Variance float64 // variance of the units' values

	// Converts marks a conversion metric. Mean is then the conversion rate, and Variance is ignored because it follows
	// from the rate.
	Converts bool

	// Correlation is the correlation between the units' values and the CUPED covariate of [Adjusted], or 0 without
	// CUPED. Its square is the fraction of the sample size that CUPED saves, and can be estimated by the Reduction of
	// past experiments.
	Correlation float64
}

// Design describes an experiment's allocation of units and its error rates.
type Design struct {
	Shares []float64 // weights of the arms, control first
	Alpha  float64   // significance level of the two-sided tests
	Power  float64   // probability of detecting a real effect
	Tests  int       // number of tests that share Alpha (Bonferroni); 0 means 1
}

// SampleSize returns the total number of units, not rounded, that is needed to detect a difference from control with
// the design's power. Conversion rates use the pooled test of [TwoProportions] (Fleiss, Levin and Paik 2003, section
// 4.3), and means use the normal limit of the t test. The calculation uses the treatment with the smallest share, so
// that every treatment reaches the power.
//
// The result is undefined if the difference is zero or the metric has no variance. A conversion rate that would leave
// [0, 1] and an invalid design are an [*InvalidError].
func SampleSize(d Design, b Baseline, difference float64) (Number, error) {
	if err := d.validate(b); err != nil {
		return Number{}, err
	}
	if err := b.validateDifference(difference); err != nil {
		return Number{}, err
	}
	null, alternative := d.standardErrors(b, difference)
	if alternative == 0 {
		return Number{}, nil
	}
	root := (d.critical()*null + d.powerQuantile()*alternative) / math.Abs(difference)
	return number(root * root), nil
}

// Power returns the probability of detecting a difference from control with the given total number of units. It does
// not use d.Power. Undefined results and errors are as in [SampleSize].
func Power(d Design, b Baseline, difference float64, units int64) (Number, error) {
	if err := d.validate(b); err != nil {
		return Number{}, err
	}
	if err := b.validateDifference(difference); err != nil {
		return Number{}, err
	}
	null, alternative := d.standardErrors(b, difference)
	if alternative == 0 || units < 1 || difference == 0 {
		return Number{}, nil
	}
	z := (math.Abs(difference)*math.Sqrt(float64(units)) - d.critical()*null) / alternative
	return number(upperTail(-z)), nil
}

// Detectable returns the minimum detectable effect (MDE): the smallest increase over control that the given total
// number of units detects with the design's power, as a difference and as a lift. Both are undefined if no increase is
// large enough. The lift is also undefined for a mean of zero. For a decrease in a conversion rate, use the increase in
// its complement. Errors are as in [SampleSize].
func Detectable(d Design, b Baseline, units int64) (difference, lift Number, err error) {
	if err := d.validate(b); err != nil {
		return Number{}, Number{}, err
	}
	if units < 1 {
		return Number{}, Number{}, nil
	}
	root := math.Sqrt(float64(units))
	isUndetected := func(increase float64) bool {
		null, alternative := d.standardErrors(b, increase)
		return increase*root < d.critical()*null+d.powerQuantile()*alternative
	}
	upperBound := 1 - b.Mean
	if !b.Converts {
		// The standard errors do not depend on the difference.
		null, alternative := d.standardErrors(b, 0)
		upperBound = 2 * (d.critical()*null + d.powerQuantile()*alternative) / root
	}
	if isUndetected(upperBound) || upperBound <= 0 {
		return Number{}, Number{}, nil
	}
	increase := bisect(0, upperBound, isUndetected)
	return number(increase), number(increase / math.Abs(b.Mean)), nil
}

// Runtime returns the day, counted from 1, on which an experiment reaches the given number of units. cumulativeUnits has
// the number of distinct units up to the end of each day. The counts are cumulative because units return, so a week has
// fewer than seven times the units of a day. ok is false if cumulativeUnits never reaches the number.
func Runtime(units float64, cumulativeUnits []int64) (days int, ok bool) {
	day := slices.IndexFunc(cumulativeUnits, func(n int64) bool { return float64(n) >= units })
	return day + 1, day >= 0
}

// FactorialShare returns the sample size of a full factorial design as a fraction of the sample size of an experiment
// with one treatment per change, given the number of levels of each factor. In a factorial design every unit
// contributes to every factor, so the factor with the most levels determines the size. The other design needs a
// separate arm for the control and for every changed level (Box, Hunter and Hunter 2005, Statistics for Experimenters,
// section 5). The result applies to main effects with equal shares, and is undefined unless some factor has at least
// two levels.
func FactorialShare(levels ...int) Number {
	arms, maxLevels := 1, 1
	for _, n := range levels {
		if n < 1 {
			return Number{}
		}
		arms += n - 1
		maxLevels = max(maxLevels, n)
	}
	if maxLevels < 2 {
		return Number{}
	}
	return number(float64(maxLevels) / float64(arms))
}

// standardErrors returns the standard error of the difference under the null hypothesis and under the alternative, each
// multiplied by the square root of the total number of units.
func (d Design) standardErrors(b Baseline, difference float64) (null, alternative float64) {
	shares := normalize(d.Shares)
	control, treatment := shares[0], slices.Min(shares[1:])
	unexplained := 1 - b.Correlation*b.Correlation
	if !b.Converts {
		se := math.Sqrt(unexplained * b.Variance * (1/control + 1/treatment))
		return se, se
	}
	variance := func(rate float64) float64 { return unexplained * rate * (1 - rate) }
	changed := b.Mean + difference
	pooled := (control*b.Mean + treatment*changed) / (control + treatment)
	return math.Sqrt(variance(pooled) * (1/control + 1/treatment)),
		math.Sqrt(variance(b.Mean)/control + variance(changed)/treatment)
}

// critical returns the |z| above which a test is significant, after the Bonferroni correction for d.Tests.
func (d Design) critical() float64 { return normalCritical(d.Alpha / float64(max(d.Tests, 1))) }

// powerQuantile returns the number of standard errors by which the effect must exceed the critical value to reach the
// design's power.
func (d Design) powerQuantile() float64 { return normalCritical(2 * (1 - d.Power)) }

func (d Design) validate(b Baseline) error {
	if err := validateAlpha(d.Alpha); err != nil {
		return err
	}
	if !(d.Power > 0 && d.Power < 1) {
		return &InvalidError{Field: "power", Reason: fmt.Sprintf("%g is not between 0 and 1", d.Power)}
	}
	if d.Tests < 0 {
		return &InvalidError{Field: "tests", Reason: fmt.Sprintf("the number of tests (%d) must not be negative", d.Tests)}
	}
	if len(d.Shares) < 2 {
		return &InvalidError{Field: "shares", Reason: "must list at least two arms: the control and a treatment"}
	}
	for i, share := range d.Shares {
		if !(share > 0) || math.IsInf(share, 1) {
			return &InvalidError{Field: "shares", Reason: fmt.Sprintf("the share %g of arm %d must be positive and finite", share, i)}
		}
	}
	return b.validate()
}

func (b Baseline) validate() error {
	switch {
	case !(math.Abs(b.Correlation) < 1):
		return &InvalidError{Field: "correlation", Reason: fmt.Sprintf("%g is not between -1 and 1", b.Correlation)}
	case !number(b.Mean).Defined, b.Converts && (b.Mean < 0 || b.Mean > 1):
		return &InvalidError{Field: "mean", Reason: fmt.Sprintf("the baseline mean %g must be finite, and between 0 and 1 for a conversion rate", b.Mean)}
	case !b.Converts && (!number(b.Variance).Defined || b.Variance < 0):
		return &InvalidError{Field: "variance", Reason: fmt.Sprintf("%g must be finite and not negative", b.Variance)}
	}
	return nil
}

func (b Baseline) validateDifference(difference float64) error {
	changed := b.Mean + difference
	if !number(changed).Defined || b.Converts && (changed < 0 || changed > 1) {
		reason := fmt.Sprintf("adding %g to the baseline mean %g must give a finite value, between 0 and 1 for a conversion rate", difference, b.Mean)
		return &InvalidError{Field: "difference", Reason: reason}
	}
	return nil
}
