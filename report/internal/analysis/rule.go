package analysis

import (
	"math"

	"gonum.org/v1/gonum/mathext"

	"github.com/xpd-platform/xpd/stats"
)

// Alpha is the error probability of every interval: they are 95 % intervals.
const Alpha = 0.05

// TunedUnits is the number of units where an interval that may be looked at any time is narrowest,
// unless the experiment expects another.
const TunedUnits = 5000

// rule is what a way of looking at results makes of a test that holds for a single look.
type rule interface {
	// p returns what the p-value of such a test of so many units comes to.
	p(single float64, units int64) float64
	// alpha undoes p: intervals of that error probability hold at the level.
	alpha(level float64, units int64) float64
}

// once is a single look.
type once struct{}

func (once) p(single float64, _ int64) float64 { return single }

func (once) alpha(level float64, _ int64) float64 { return level }

// anyTime is any number of looks, by a confidence sequence that is narrowest at tuned units.
type anyTime struct{ tuned int64 }

func (a anyTime) p(single float64, units int64) float64 {
	_, p, err := stats.Sequence(deviate(single), 1, max(units, 1), a.tuned, Alpha)
	if err != nil {
		return 1 // no argument can be wrong
	}
	return p.Value
}

func (a anyTime) alpha(level float64, units int64) float64 {
	return twoSided(stats.SequenceBound(units, a.tuned, Alpha, level))
}

// Looks is how many a planned run has, each after the same number of units.
const Looks = 4

// planned is the look with that number, from 1 on, by group sequential bounds.
type planned struct{ look int }

// p is the least level whose bound is crossed, to a thousandth of it.
func (l planned) p(single float64, units int64) float64 {
	low, high := math.Log(1e-12), 0.0
	for range 15 {
		if middle := (low + high) / 2; single < l.alpha(math.Exp(middle), units) {
			high = middle
		} else {
			low = middle
		}
	}
	if single < l.alpha(Alpha, units) { // to the last digit, as the intervals are
		return min(math.Exp(high), math.Nextafter(Alpha, 0))
	}
	return max(math.Exp(high), Alpha)
}

func (l planned) alpha(level float64, _ int64) float64 {
	information := make([]float64, l.look)
	for i := range information {
		information[i] = float64(i+1) / Looks
	}
	bounds, err := stats.Bounds(information, level)
	if err != nil || !bounds[l.look-1].Defined {
		return least // nothing is enough
	}
	return twoSided(bounds[l.look-1].Value)
}

// least is a p-value beyond which z does not change what anybody sees.
const least = 1e-300

// deviate is the z that has the two-sided p-value p.
func deviate(p float64) float64 { return -mathext.NormalQuantile(max(p, least) / 2) }

// twoSided undoes deviate.
func twoSided(z float64) float64 { return max(math.Erfc(z/math.Sqrt2), least) }
