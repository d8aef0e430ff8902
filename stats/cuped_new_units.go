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
// The arms are returned unchanged unless the replacement removes at least another 5 % of the variance.
func WithNewcomers(arms []Joint, known []Known) []Joint {
	var all Joint
	var allKnown Known
	for i, arm := range arms {
		if known[i].N == 0 && arm.yy != nil && arm.yy.Sign() != 0 { // the known units were not counted
			return arms
		}
		all, allKnown = all.Merge(arm), allKnown.Merge(known[i])
	}
	if min(allKnown.N, all.N-allKnown.N) < minGroupSize {
		return arms
	}
	// z is the indicator, 1 for a known unit and 0 otherwise, so z·z = z and y·z = y.
	z := big.NewRat(allKnown.N, 1)
	xx, xy, yy := scatter(all.N, all.xx, all.x, all.x), scatter(all.N, all.xy, all.x, all.y), scatter(all.N, all.yy, all.y, all.y)
	xz, yz, zz := scatter(all.N, allKnown.X, all.x, z), scatter(all.N, all.y, all.y, z), scatter(all.N, z, z, z)
	negYZ := new(big.Rat).Neg(yz)
	determinant := dot(yy, zz, negYZ, yz)
	if determinant.Sign() <= 0 {
		return arms
	}
	slope, step := dot(xy, zz, negYZ, xz), dot(xz, yy, negYZ, xy)
	slope.Quo(slope, determinant)
	step.Quo(step, determinant)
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
