package tuningbench

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

// randomSamples returns samples in which B takes factor times as long as A. Each round has its own random speed.
func randomSamples(rnd *rand.Rand, rounds int, factor float64) [sides][]sample {
	var out [sides][]sample
	for r := range rounds {
		pace := math.Exp(0.1 * rnd.NormFloat64())
		for s, times := range [sides]float64{0.1, 1, factor} {
			own := pace * math.Exp(0.03*rnd.NormFloat64()) // The speed of this side in this round.
			for range 50 {
				took := time.Duration(own * times * float64(time.Millisecond) * math.Exp(0.3*rnd.NormFloat64()))
				out[s] = append(out[s], sample{took, r})
			}
		}
	}
	return out
}

// countVerdicts counts the verdicts of many simulated runs in which B takes factor times as long as A.
func countVerdicts(factor float64) map[Verdict]int {
	const runs = 60
	rnd := rand.New(rand.NewPCG(1, 2))
	got := map[Verdict]int{Helps: 0, Harms: 0, NoEffect: 0, TooLittle: 0}
	for range runs {
		e := estimateEffects(randomSamples(rnd, 6, factor), 6, rnd)[0]
		got[e.verdict(6)]++
	}
	return got
}

func TestVerdict_detectsRealEffects(t *testing.T) {
	t.Parallel()
	if got := countVerdicts(0.7); got[Helps] < 57 {
		t.Errorf("B takes 0.7 times as long, and the verdicts are %v", got)
	}
	if got := countVerdicts(1.5); got[Harms] < 57 {
		t.Errorf("B takes 1.5 times as long, and the verdicts are %v", got)
	}
}

func TestVerdict_avoidsFalsePositives(t *testing.T) {
	t.Parallel()
	if got := countVerdicts(1); got[NoEffect] < 58 {
		t.Errorf("B is as fast as A, and the verdicts are %v", got)
	}
}

func TestVerdict_rule(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		low, high float64
		rounds    int
		want      Verdict
	}{
		{0.5, 0.94, 6, Helps},
		{0.5, 0.96, 6, NoEffect},
		{0.5, 2, 6, NoEffect},
		{1.04, 2, 6, NoEffect},
		{1.06, 2, 6, Harms},
		{0.01, 0.02, 4, TooLittle},
	} {
		if got := (Effect{Low: c.low, High: c.high}).verdict(c.rounds); got != c.want {
			t.Errorf("%g to %g in %d rounds: %q, want %q", c.low, c.high, c.rounds, got, c.want)
		}
	}
}

func TestQuantiles(t *testing.T) {
	t.Parallel()
	var sorted []sample
	for i := range 1000 {
		sorted = append(sorted, sample{time.Duration(i + 1), i % 2})
	}
	for _, c := range []struct {
		weight []int
		want   [4]time.Duration
	}{
		{[]int{1, 1}, [4]time.Duration{500, 950, 990, 999}},
		{[]int{2, 0}, [4]time.Duration{499, 949, 989, 999}}, // The first round, which has the odd numbers, counts twice.
	} {
		if got := quantiles(sorted, c.weight); [4]time.Duration(got) != c.want {
			t.Errorf("rounds %v times: %v, want %v", c.weight, got, c.want)
		}
	}
	if got := quantiles([]sample{{7, 0}}, []int{1}); len(got) != 4 || got[3] != 7 {
		t.Errorf("of one sample: %v", got)
	}
}

func TestEstimateEffects_isDeterministicPerSeed(t *testing.T) {
	t.Parallel()
	of := randomSamples(rand.New(rand.NewPCG(3, 4)), 6, 0.9)
	first, again := estimateEffects(of, 6, rand.New(rand.NewPCG(5, 6))), estimateEffects(of, 6, rand.New(rand.NewPCG(5, 6)))
	for i := range first {
		if first[i] != again[i] {
			t.Errorf("%+v, then %+v", first[i], again[i])
		}
	}
}
