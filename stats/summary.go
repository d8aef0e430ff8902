package stats

import (
	"fmt"
	"math"
	"math/big"
)

// Summary holds the sufficient statistics for the mean and variance of a metric over the units of one treatment.
//
// The sums must be accurate to float64 precision, as they are when the database adds bigint or numeric values. The
// rounding errors of a long float8 addition would appear as variance. If the values are large and differ little,
// float64 precision is not enough: use [Exactly].
type Summary struct {
	N          int64   // number of units, including units whose value is zero
	Sum        float64 // sum of the units' values
	SumSquares float64 // sum of the squares of the units' values

	exactDeviations Number // sum of squared deviations from the mean; set only by Exactly
}

// Exactly returns the summary of n units from exact sums, so that the variance stays accurate however large the values
// are. Sums that overflow a float64 are infinite in the summary.
func Exactly(n int64, sum, squares *big.Rat) Summary {
	s := Summary{N: n}
	s.Sum, _ = sum.Float64()
	s.SumSquares, _ = squares.Float64()
	if n > 0 {
		mean := new(big.Rat).Quo(sum, new(big.Rat).SetInt64(n))
		spread, _ := new(big.Rat).Sub(squares, mean.Mul(mean, sum)).Float64()
		s.exactDeviations = number(spread)
	}
	return s
}

const (
	epsilon = 0x1p-52

	// roundingNoise bounds the rounding error of Sum and SumSquares, relative to SumSquares. Smaller deviations do not
	// count as variance.
	roundingNoise = 16 * epsilon

	// maxDeficit is the largest negative sum of squared deviations, relative to SumSquares, that rounding can explain.
	// Beyond it, the two sums are inconsistent.
	maxDeficit = 1e-9
)

// Merge returns the combined summary of s and o, whose units must be disjoint.
func (s Summary) Merge(o Summary) Summary {
	merged := Summary{N: s.N + o.N, Sum: s.Sum + o.Sum, SumSquares: s.SumSquares + o.SumSquares}
	if s.exactDeviations.Defined && o.exactDeviations.Defined {
		meanDifference := s.Sum/float64(s.N) - o.Sum/float64(o.N)
		merged.exactDeviations = number(s.exactDeviations.Value + o.exactDeviations.Value + meanDifference*meanDifference*float64(s.N)*(float64(o.N)/float64(merged.N)))
	}
	return merged
}

// Mean returns the mean, which is undefined without units.
func (s Summary) Mean() Number {
	if s.N < 1 {
		return Number{}
	}
	return number(s.Sum / float64(s.N))
}

// Variance returns the sample variance, with divisor N-1. It is undefined for fewer than two units. Unless the sums are
// exact, a variance that is indistinguishable from rounding error (a coefficient of variation below 6e-8) is returned
// as 0. Otherwise a constant such as 0.1 would have a tiny variance and every difference would be significant.
func (s Summary) Variance() Number {
	if s.N < 2 {
		return Number{}
	}
	if s.exactDeviations.Defined {
		return number(s.exactDeviations.Value / float64(s.N-1))
	}
	deviations := s.deviations()
	if deviations <= roundingNoise*s.SumSquares {
		return number(0)
	}
	return number(deviations / float64(s.N-1))
}

// deviations returns the sum of squared deviations from the mean, (N·SumSquares - Sum²)/N, which rounded sums can
// make negative. The subtraction can cancel almost all digits, so FMA restores the rounding errors of the two products.
// For sums of integers, the result is accurate to the last digits.
func (s Summary) deviations() float64 {
	n := float64(s.N)
	scaled, squared := n*s.SumSquares, s.Sum*s.Sum
	roundingError := math.FMA(n, s.SumSquares, -scaled) - math.FMA(s.Sum, s.Sum, -squared)
	return (scaled - squared + roundingError) / n
}

func (s Summary) validate(field string) error {
	invalid := func(format string, args ...any) error {
		return &InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
	}
	switch {
	case s.N < 0:
		return invalid("the number of units (%d) must not be negative", s.N)
	case !number(s.Sum).Defined || !number(s.SumSquares).Defined:
		return invalid("the sum %g and the sum of squares %g must be finite", s.Sum, s.SumSquares)
	case s.SumSquares < 0:
		return invalid("sum of squares %g is negative", s.SumSquares)
	case s.N == 0 && (s.Sum != 0 || s.SumSquares != 0):
		return invalid("the sum %g and the sum of squares %g must be 0 if the number of units is 0", s.Sum, s.SumSquares)
	case s.exactDeviations.Defined && s.exactDeviations.Value < 0, s.N > 0 && s.deviations() < -maxDeficit*s.SumSquares:
		return invalid("the sum %g of %d units is too large for the sum of squares %g: the variance would be negative", s.Sum, s.N, s.SumSquares)
	}
	return nil
}

// Proportion counts the units of one treatment (N) and the units that converted (Successes).
type Proportion struct {
	Successes int64
	N         int64
}

// Rate returns the conversion rate, which is undefined without units.
func (p Proportion) Rate() Number {
	if p.N < 1 {
		return Number{}
	}
	return number(p.rate())
}

// Summary returns the conversion as a metric which is 1 for the units that
// converted and 0 for the others.
func (p Proportion) Summary() Summary {
	x := float64(p.Successes)
	return Summary{N: p.N, Sum: x, SumSquares: x}
}

func (p Proportion) rate() float64 { return float64(p.Successes) / float64(p.N) }

// complement returns 1 - rate, computed from the counts to avoid cancellation.
func (p Proportion) complement() float64 { return float64(p.N-p.Successes) / float64(p.N) }

func (p Proportion) validate(field string) error {
	switch {
	case p.N < 0:
		return &InvalidError{Field: field, Reason: fmt.Sprintf("the number of units (%d) must not be negative", p.N)}
	case p.Successes < 0:
		return &InvalidError{Field: field, Reason: fmt.Sprintf("the number of successes (%d) must not be negative", p.Successes)}
	case p.Successes > p.N:
		return &InvalidError{Field: field, Reason: fmt.Sprintf("the number of successes (%d) exceeds the number of units (%d)", p.Successes, p.N)}
	}
	return nil
}
