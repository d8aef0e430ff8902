package stats

import "math/big"

// Known summarizes the units of a [Joint] that have pre-experiment data, that is, whose covariate y is not 0.
type Known struct {
	N int64
	X *big.Rat // sum of x over these units; nil is 0
}

// Merge returns the combined totals of k and o.
func (k Known) Merge(o Known) Known { return Known{k.N + o.N, dot(one(), k.X, one(), o.X)} }

// minGroupSize is the number of units with pre-experiment data, and of units without, that is needed to estimate a
// separate mean for each group.
const minGroupSize = 50

// WithNewcomers prepares arms for [Adjusted] when many units are new. A new unit's covariate y is 0, which carries no
// information but still pulls the slope toward 0. WithNewcomers therefore replaces y with the best linear prediction of
// x from y and from an indicator of whether the unit has pre-experiment data. No treatment can have changed that
// indicator either (Deng, Xu, Kohavi and Walker 2013, section 4.2).
//
// known has one element per arm. The arms are returned unchanged unless the replacement removes at least another 5 % of
// the variance.
func WithNewcomers(arms []Joint, known []Known) []Joint {
	var pooled Joint
	var pooledKnown Known
	for i, arm := range arms {
		if known[i].N == 0 && arm.yy != nil && arm.yy.Sign() != 0 { // the caller did not count the units with pre-experiment data
			return arms
		}
		pooled, pooledKnown = pooled.Merge(arm), pooledKnown.Merge(known[i])
	}
	if min(pooledKnown.N, pooled.N-pooledKnown.N) < minGroupSize {
		return arms
	}
	// z is the indicator, 1 for a unit with pre-experiment data and 0 otherwise, so z·z = z and y·z = y.
	z := big.NewRat(pooledKnown.N, 1)
	xx, xy, yy := scatter(pooled.N, pooled.xx, pooled.x, pooled.x), scatter(pooled.N, pooled.xy, pooled.x, pooled.y), scatter(pooled.N, pooled.yy, pooled.y, pooled.y)
	xz, yz, zz := scatter(pooled.N, pooledKnown.X, pooled.x, z), scatter(pooled.N, pooled.y, pooled.y, z), scatter(pooled.N, z, z, z)
	negYZ := new(big.Rat).Neg(yz)
	determinant := dot(yy, zz, negYZ, yz)
	if determinant.Sign() <= 0 {
		return arms
	}
	// The best linear prediction of x is slope·y + step·z, plus a constant.
	slope, step := dot(xy, zz, negYZ, xz), dot(xz, yy, negYZ, xy)
	slope.Quo(slope, determinant)
	step.Quo(step, determinant)
	// gain is the variance that the indicator explains in addition to y. It must be at least 1/20 of the variance of x.
	gain := dot(slope, xy, step, xz)
	if gain.Sub(gain, new(big.Rat).Quo(dot(xy, xy), yy)); dot(gain, big.NewRat(20, 1)).Cmp(xx) < 0 {
		return arms
	}
	out := make([]Joint, len(arms))
	for i, arm := range arms {
		z := big.NewRat(known[i].N, 1)
		out[i] = Joint{
			N: arm.N, x: arm.x, xx: arm.xx, y: dot(slope, arm.y, step, z), xy: dot(slope, arm.xy, step, known[i].X),
			yy: dot(dot(slope, slope), arm.yy, dot(slope, step), dot(arm.y, big.NewRat(2, 1)), dot(step, step), z),
		}
	}
	return out
}
