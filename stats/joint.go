package stats

import (
	"fmt"
	"math/big"
	"slices"
)

// Joint holds the sufficient statistics of two values x and y per unit of one treatment.
// The zero value has no units.
type Joint struct {
	N int64 // number of units, including units whose values are zero

	x, y, xx, xy, yy *big.Rat // exact sums; nil is 0
}

// ExactJoint returns the statistics of n units from the sums of x, y, x², x·y and y². The sums must be exact,
// because validation allows no rounding error.
func ExactJoint(n int64, x, y, xx, xy, yy *big.Rat) Joint {
	return Joint{N: n, x: dot(one(), x), y: dot(one(), y), xx: dot(one(), xx), xy: dot(one(), xy), yy: dot(one(), yy)}
}

// Merge returns the combined statistics of j and o, whose units must be disjoint.
func (j Joint) Merge(o Joint) Joint {
	sum := func(a, b *big.Rat) *big.Rat { return dot(one(), a, one(), b) }
	return Joint{
		N: j.N + o.N,
		x: sum(j.x, o.x), y: sum(j.y, o.y),
		xx: sum(j.xx, o.xx), xy: sum(j.xy, o.xy), yy: sum(j.yy, o.yy),
	}
}

// Ratio returns sum x / sum y and its delta-method variance, which is the variance of (x - ratio·y) / mean y over
// units. The squared standard error of the ratio is variance / N (Deng, Knoblich and Lu 2018, KDD, section 3). Both
// results are undefined if the sum of y is zero. The variance is also undefined for fewer than two units.
func (j Joint) Ratio() (value, variance Number) {
	ratio := j.ratio()
	if ratio == nil {
		return Number{}, Number{}
	}
	if j.N > 1 {
		meanY := j.mean(new(big.Rat), one())
		spread := j.variance(one(), new(big.Rat).Neg(ratio))
		variance = number(float(spread.Quo(spread, meanY.Mul(meanY, meanY))))
	}
	return number(float(ratio)), variance
}

// ratio returns sum x / sum y, or nil if there are no units or the denominator is zero.
func (j Joint) ratio() *big.Rat {
	x, y := dot(one(), j.x), dot(one(), j.y)
	if j.N < 1 || y.Sign() == 0 {
		return nil
	}
	return x.Quo(x, y)
}

// mean returns the mean of a·x + b·y. It requires at least one unit.
func (j Joint) mean(a, b *big.Rat) *big.Rat {
	return dot(dot(a, j.x, b, j.y), big.NewRat(1, j.N))
}

// variance returns the sample variance of a·x + b·y. It requires at least two units.
func (j Joint) variance(a, b *big.Rat) *big.Rat {
	sum := dot(a, j.x, b, j.y)
	squares := dot(dot(a, a), j.xx, dot(b, b), j.yy, dot(a, b), j.xy, dot(a, b), j.xy)
	spread := scatter(j.N, squares, sum, sum)
	return spread.Quo(spread, dot(big.NewRat(j.N, 1), big.NewRat(j.N-1, 1)))
}

// validate checks that real values could produce the sums: the variances are not negative, and the covariance is at
// most their geometric mean.
func (j Joint) validate(field string) error {
	invalid := func(format string, args ...any) error {
		return &InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
	}
	if j.N < 0 {
		return invalid("the number of units (%d) must not be negative", j.N)
	}
	if j.N == 0 {
		for _, sum := range []*big.Rat{j.x, j.y, j.xx, j.xy, j.yy} {
			if sum != nil && sum.Sign() != 0 {
				return invalid("the sums must be 0 if the number of units is 0")
			}
		}
		return nil
	}
	xx, yy, xy := scatter(j.N, j.xx, j.x, j.x), scatter(j.N, j.yy, j.y, j.y), scatter(j.N, j.xy, j.x, j.y)
	if xx.Sign() < 0 || yy.Sign() < 0 || dot(xy, xy).Cmp(dot(xx, yy)) > 0 {
		return invalid("the sums of %d units are inconsistent: they imply a negative variance or a correlation beyond ±1", j.N)
	}
	return nil
}

// scatter is n² times the covariance with divisor n, from the sum of products and the sums
// of both factors.
func scatter(n int64, products, a, b *big.Rat) *big.Rat {
	spread := dot(big.NewRat(n, 1), products)
	return spread.Sub(spread, dot(a, b))
}

// dot returns the sum of the products of consecutive pairs: dot(a, b, c, d) is a·b + c·d. A nil factor is 0.
func dot(factors ...*big.Rat) *big.Rat {
	sum := new(big.Rat)
	for pair := range slices.Chunk(factors, 2) {
		if pair[0] != nil && pair[1] != nil {
			sum.Add(sum, new(big.Rat).Mul(pair[0], pair[1]))
		}
	}
	return sum
}

func one() *big.Rat { return big.NewRat(1, 1) }

func float(r *big.Rat) float64 {
	f, _ := r.Float64()
	return f
}
