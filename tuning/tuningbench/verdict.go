package tuningbench

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"gonum.org/v1/gonum/stat/distuv"
)

// How an experiment is judged. It names one percentile beforehand; the others are shown.
// There is an effect if the whole 95 % interval of B's latency as a share of A's is more than
// 5 % away from 1. With fewer than 5 rounds the interval would be a guess.
const (
	confidence = 0.95
	negligible = 0.05
	fewRounds  = 5
	resamples  = 2000
)

// Verdict is what came of an experiment.
type Verdict string

// Verdicts.
const (
	Helps     Verdict = "B helps"
	Harms     Verdict = "B harms"
	NoEffect  Verdict = "no measurable effect"
	TooLittle Verdict = "measured for too short a time to tell"
)

// Effect compares A and B at one percentile of latency.
type Effect struct {
	Percentile float64 `json:"percentile"`
	Floor      Millis  `json:"floor_ms"` // of an empty request
	A          Millis  `json:"a_ms"`
	B          Millis  `json:"b_ms"`

	// Ratio is B's latency divided by A's, with its interval.
	Ratio float64 `json:"ratio"`
	Low   float64 `json:"low"`
	High  float64 `json:"high"`
}

func (e Effect) verdict(rounds int) Verdict {
	switch {
	case rounds < fewRounds:
		return TooLittle
	case e.High < 1-negligible:
		return Helps
	case e.Low > 1+negligible:
		return Harms
	}
	return NoEffect
}

// sample is how long a request took, in which round.
type sample struct {
	took  time.Duration
	round int
}

// percentiles are those that are shown, in order.
func percentiles() []float64 { return []float64{p50, p95, p99, p999} }

// quantiles returns the percentiles of sorted samples, each round counted weight times.
func quantiles(sorted []sample, weight []int) []time.Duration {
	total := 0
	for _, s := range sorted {
		total += weight[s.round]
	}
	ranks := percentiles()
	for i, p := range ranks {
		ranks[i] = float64(rank(p, total))
	}
	out := make([]time.Duration, 0, len(ranks))
	seen := 0
	for _, s := range sorted {
		w := weight[s.round]
		if w == 0 {
			continue
		}
		for seen += w; float64(seen) >= ranks[len(out)]; {
			if out = append(out, s.took); len(out) == len(ranks) {
				return out
			}
		}
	}
	return out
}

// rank returns how many of total are at most the percentile p.
func rank(p float64, total int) int {
	const rounding = 1e-9 // 0.999 × 1000 is a little more than 999
	return max(1, int(math.Ceil(p*float64(total)-rounding)))
}

// compare returns the effects at all percentiles that there are enough requests for. Every
// side needs samples in every round.
// Whole rounds are drawn again, A and B together: requests of one round are not independent.
func compare(of [sides][]sample, rounds int, rnd *rand.Rand) []Effect {
	for _, s := range of {
		slices.SortFunc(s, func(a, b sample) int { return cmp.Compare(a.took, b.took) })
	}
	once := slices.Repeat([]int{1}, rounds)
	low, a, b := quantiles(of[floor], once), quantiles(of[sideA], once), quantiles(of[sideB], once)
	ratios := make([][]float64, len(a))
	weight := make([]int, rounds)
	for range resamples {
		clear(weight)
		for range rounds {
			weight[rnd.IntN(rounds)]++
		}
		a, b := quantiles(of[sideA], weight), quantiles(of[sideB], weight)
		for i := range a {
			ratios[i] = append(ratios[i], ratio(b[i], a[i]))
		}
	}
	var out []Effect
	tail := tailOf(rounds)
	for i, p := range percentiles() {
		if float64(len(of[sideA]))*(1-p) < 1 {
			break // it would be the longest of all
		}
		slices.Sort(ratios[i])
		most := float64(resamples - 1)
		out = append(out, Effect{
			Percentile: p, Floor: Millis(low[i]), A: Millis(a[i]), B: Millis(b[i]), Ratio: ratio(b[i], a[i]),
			Low: ratios[i][int(math.Floor(tail*most))], High: ratios[i][int(math.Ceil((1-tail)*most))],
		})
	}
	return out
}

func ratio(b, a time.Duration) float64 { return float64(b) / float64(max(a, 1)) }

// tailOf returns the share of resamples outside each end of the interval. Few rounds vary
// less when they are drawn again than rounds do; a smaller share makes up for it, as Student's
// t does for a mean (Hesterberg 2015, "What Teachers Should Know About the Bootstrap").
func tailOf(rounds int) float64 {
	if rounds < 2 { //nolint:mnd // one round alone does not vary
		return 0
	}
	n := float64(rounds)
	t := distuv.StudentsT{Sigma: 1, Nu: n - 1}.Quantile((1 - confidence) / 2) //nolint:mnd // two ends
	return distuv.UnitNormal.CDF(t * math.Sqrt(n/(n-1)))
}
