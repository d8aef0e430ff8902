package tuningbench

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"gonum.org/v1/gonum/stat/distuv"
)

// Parameters of the verdict. Each experiment names its deciding percentile in advance, and the other percentiles are
// only displayed. There is an effect if the whole 95 % confidence interval of the latency ratio B/A is more than 5 %
// away from 1. With fewer than 5 rounds, the interval is unreliable.
const (
	confidence = 0.95
	negligible = 0.05
	minRounds  = 5
	resamples  = 2000
)

// Verdict is the conclusion of an experiment.
type Verdict string

// Verdicts.
const (
	Helps     Verdict = "B helps"
	Harms     Verdict = "B harms"
	NoEffect  Verdict = "no measurable effect"
	TooLittle Verdict = "measured for too short a time to tell" // too few rounds or requests for a verdict
)

// Effect compares A and B at one percentile of latency.
type Effect struct {
	Percentile float64 `json:"percentile"`
	Floor      Millis  `json:"floor_ms"` // latency of an empty request
	A          Millis  `json:"a_ms"`
	B          Millis  `json:"b_ms"`

	// Ratio is B's latency divided by A's. Low and High are its confidence interval.
	Ratio float64 `json:"ratio"`
	Low   float64 `json:"low"`
	High  float64 `json:"high"`
}

func (e Effect) verdict(rounds int) Verdict {
	switch {
	case rounds < minRounds:
		return TooLittle
	case e.High < 1-negligible:
		return Helps
	case e.Low > 1+negligible:
		return Harms
	}
	return NoEffect
}

// sample is the latency of one request and the round in which it ran.
type sample struct {
	latency time.Duration
	round   int
}

// percentiles returns the reported percentiles in ascending order.
func percentiles() []float64 { return []float64{p50, p95, p99, p999} }

// quantiles returns the percentiles of sorted samples. A sample of round r counts weight[r] times.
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
			if out = append(out, s.latency); len(out) == len(ranks) {
				return out
			}
		}
	}
	return out
}

// rank returns the 1-based rank of percentile p among total samples.
func rank(p float64, total int) int {
	const rounding = 1e-9 // In floating point, 0.999 × 1000 is slightly more than 999.
	return max(1, int(math.Ceil(p*float64(total)-rounding)))
}

// estimateEffects returns the effect at each percentile for which there are enough requests. samples holds the latencies of the
// empty request, of A and of B. Each of the three needs samples in every round.
//
// The confidence intervals come from a block bootstrap. It resamples whole rounds, with A and B paired, because
// requests within a round are not independent.
func estimateEffects(samples [sides][]sample, rounds int, rnd *rand.Rand) []Effect {
	for _, s := range samples {
		slices.SortFunc(s, func(a, b sample) int { return cmp.Compare(a.latency, b.latency) })
	}
	unitWeights := slices.Repeat([]int{1}, rounds)
	floors, a, b := quantiles(samples[floor], unitWeights), quantiles(samples[sideA], unitWeights), quantiles(samples[sideB], unitWeights)
	ratios := make([][]float64, len(a))
	weight := make([]int, rounds)
	for range resamples {
		clear(weight)
		for range rounds {
			weight[rnd.IntN(rounds)]++
		}
		a, b := quantiles(samples[sideA], weight), quantiles(samples[sideB], weight)
		for i := range a {
			ratios[i] = append(ratios[i], ratio(b[i], a[i]))
		}
	}
	var out []Effect
	tail := tailShare(rounds)
	for i, p := range percentiles() {
		if float64(len(samples[sideA]))*(1-p) < 1 {
			break // The percentile would be the maximum.
		}
		slices.Sort(ratios[i])
		lastIndex := float64(resamples - 1)
		out = append(out, Effect{
			Percentile: p, Floor: Millis(floors[i]), A: Millis(a[i]), B: Millis(b[i]), Ratio: ratio(b[i], a[i]),
			Low: ratios[i][int(math.Floor(tail*lastIndex))], High: ratios[i][int(math.Ceil((1-tail)*lastIndex))],
		})
	}
	return out
}

func ratio(b, a time.Duration) float64 { return float64(b) / float64(max(a, 1)) }

// tailShare returns the share of resamples beyond each end of the confidence interval. With few rounds, the bootstrap
// underestimates the variance. A smaller share compensates for that, as Student's t does for a mean (Hesterberg 2015,
// "What Teachers Should Know About the Bootstrap").
func tailShare(rounds int) float64 {
	if rounds < 2 { //nolint:mnd // a single round has no variance
		return 0
	}
	n := float64(rounds)
	t := distuv.StudentsT{Sigma: 1, Nu: n - 1}.Quantile((1 - confidence) / 2) //nolint:mnd // two-sided interval
	return distuv.UnitNormal.CDF(t * math.Sqrt(n/(n-1)))
}
