package analysis

import (
	"math"

	"gonum.org/v1/gonum/mathext"

	"github.com/xpd-platform/xpd/stats"
)

// Alpha is the error probability of every interval: they are 95 % intervals.
const Alpha = 0.05

// TunedUnits is the number of units where an interval that may be looked at any time is narrowest.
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

// least is a p-value beyond which z does not change what anybody sees.
const least = 1e-300

// deviate is the z that has the two-sided p-value p.
func deviate(p float64) float64 { return -mathext.NormalQuantile(max(p, least) / 2) }

// twoSided undoes deviate.
func twoSided(z float64) float64 { return max(math.Erfc(z/math.Sqrt2), least) }
