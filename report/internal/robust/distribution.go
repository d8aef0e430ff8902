package robust

import (
	"math"
	"slices"
)

// Distribution is the part of one arm's distribution that bounds a quantile at any confidence level. Its JSON form is stored.
type Distribution struct {
	Quantile float64 `json:"quantile"` // which quantile: 0.5 is the median
	At       float64 `json:"at"`       // the value at the quantile
	Units    int64   `json:"units"`
	Events   int64   `json:"events"`

	// The effective sample sizes for the two ends of the interval: the number of independent events that are as informative as
	// the actual events, which are correlated within units.
	LowSize  float64 `json:"low_size"`
	HighSize float64 `json:"high_size"`

	Values []RankedValue `json:"values"` // the distinct values that RankRanges selects, in ascending order
}

// RankedValue is a value that has the ranks after Below and up to Upto, counted from 1.
type RankedValue struct {
	Value float64 `json:"v"`
	Below int64   `json:"b"`
	Upto  int64   `json:"u"`
}

// EventCounts adds up three numbers of each unit that has events: its events, those below the value at the quantile, and those
// above that value. The products are those with the number of events.
type EventCounts struct {
	Units, Events, EventsSquared       int64
	Below, BelowSquared, BelowProducts int64
	Above, AboveSquared, AboveProducts int64
}

// NewDistribution returns a Distribution without Values.
func NewDistribution(quantile, at float64, c EventCounts) Distribution {
	return Distribution{
		Quantile: quantile, At: at, Units: c.Units, Events: c.Events,
		LowSize: c.effectiveSize(c.Below, c.BelowSquared, c.BelowProducts), HighSize: c.effectiveSize(c.Above, c.AboveSquared, c.AboveProducts),
	}
}

// effectiveSize returns the effective sample size for the share of the events on one side of the quantile. It compares the
// cluster-robust variance of that share with the binomial variance (Deng, Knoblich and Lu 2018, KDD, section 4). If the data show
// nothing about the correlation, it assumes that all events of a unit are alike.
func (c EventCounts) effectiveSize(count, squares, products int64) float64 {
	units, events := float64(c.Units), float64(c.Events)
	share, ifAlike := float64(count)/events, CountEffectiveUnits(events, float64(c.EventsSquared))
	deviations := float64(squares) - 2*share*float64(products) + share*share*float64(c.EventsSquared)
	if c.Units < 2 || deviations <= 0 {
		return ifAlike
	}
	size := min(events, share*(1-share)*events*events/deviations*(units-1)/units)
	// The variance is itself an estimate. It rests on the units in the tail, and tends to be too low if those are few. That matters
	// only as far as units have several events.
	const caution = 6
	informative, clustering := min(ifAlike, 2*size*min(share, 1-share)), 1-ifAlike/events
	return max(size/(1+caution*clustering*clustering/informative), min(size, ifAlike))
}

// RankRange selects the values that overlap the ranks From to To, and that have a rank which is a multiple of Step.
type RankRange struct{ From, To, Step int64 }

// RankRanges returns which values d needs: the extremes, closely spaced values near the quantile, and a few farther away for very
// small p-values. They select at most about 450 values.
func (d Distribution) RankRanges() []RankRange {
	out := []RankRange{{1, 1, 1}, {d.Events, d.Events, 1}}
	center := int64(d.Quantile * float64(d.Events))
	for _, grid := range []struct{ reach, step float64 }{{5, 1. / 16}, {40, 2}} { // in standard errors
		low, high := d.rankError(d.LowSize), d.rankError(d.HighSize)
		out = append(out,
			RankRange{center - int64(grid.reach*low) - 1, center + 1, max(1, int64(grid.step*low))},
			RankRange{center, center + int64(grid.reach*high) + 2, max(1, int64(grid.step*high))})
	}
	return out
}

// rankError returns the standard error of the quantile's rank.
func (d Distribution) rankError(size float64) float64 {
	return float64(d.Events) * math.Sqrt(d.Quantile*(1-d.Quantile)/size)
}

// Interval returns the confidence interval of the quantile. An end is the sample's extreme if the sample is too small.
func (d Distribution) Interval(alpha float64) (low, high float64) {
	down, up := d.sides()
	return d.At - down.reach(zFromP(alpha)).distance, d.At + up.reach(zFromP(alpha)).distance
}

// limit is a candidate for one end of a quantile's interval.
type limit struct {
	distance float64 // from the value at the quantile
	z        float64 // the evidence that the true quantile is no farther away
	isTied   bool
}

// side lists the limits on one side of a quantile, nearest first.
type side []limit

// sides converts the values to limits, by a binomial test of the share of the events beyond each value. Unlike a standard error,
// this test is valid with ties.
func (d Distribution) sides() (down, up side) {
	events := float64(d.Events)
	for _, v := range d.Values {
		isTied := v.Upto-v.Below > 1
		if v.Value <= d.At {
			down = append(down, limit{d.At - v.Value, binomialZ(float64(v.Below)/events, d.Quantile, d.LowSize), isTied})
		}
		if v.Value >= d.At {
			up = append(up, limit{v.Value - d.At, binomialZ(1-float64(v.Upto)/events, 1-d.Quantile, d.HighSize), isTied})
		}
	}
	slices.Reverse(down)
	return down, up
}

// binomialZ returns the z whose upper tail is the probability that at most the observed share of n trials succeed. It is the signed
// root of the likelihood ratio with a continuity correction, which is accurate even without any success.
func binomialZ(observed, expected, n float64) float64 {
	share := (observed*n + 2./3) / (n + 1./3)
	if share >= 1 {
		return math.Inf(-1)
	}
	divergence := share*math.Log(share/expected) + (1-share)*math.Log((1-share)/(1-expected))
	return math.Copysign(math.Sqrt(2*(n+1./3)*max(divergence, 0)), expected-share)
}

// reach describes one side of a quantile's interval.
type reach struct {
	distance  float64
	gap       float64 // the longest step between two values within the distance
	isTied    bool    // the value at the end has ties
	shortfall float64 // if the sample ends too early, the ratio of the critical value to the evidence at its end; otherwise 0
}

// reach returns how far the interval with the critical value z extends. It interpolates only between values without ties.
func (s side) reach(z float64) (r reach) {
	previous := limit{isTied: true}
	for _, next := range s {
		step := next.distance - previous.distance
		if next.z >= z && !next.isTied && !previous.isTied && !math.IsInf(previous.z, -1) {
			step *= (z - previous.z) / (next.z - previous.z)
		}
		if r.distance, r.gap, r.isTied = previous.distance+step, max(r.gap, step), next.isTied; next.z >= z {
			return r
		}
		previous = next
	}
	r.shortfall = z / max(previous.z, 0.5)
	return r
}
