package stats_test

import (
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

// TestFalsePositiveRate simulates experiments without an effect. Each statistical test must be significant in 5 % of the experiments.
// The tolerance of 0.016 is more than three standard errors of that rate.
func TestFalsePositiveRate(t *testing.T) {
	t.Parallel()
	const runs, units = 2000, 400
	for name, test := range map[string]func(*rand.Rand) (stats.Number, error){
		"proportions": func(rng *rand.Rand) (stats.Number, error) {
			arm := func() stats.Proportion {
				p := stats.Proportion{N: units}
				for range units {
					if rng.IntN(5) == 0 {
						p.Successes++
					}
				}
				return p
			}
			got, err := stats.TwoProportions(arm(), arm(), 0.05)
			return got.P, err
		},
		"means": func(rng *rand.Rand) (stats.Number, error) {
			// The treatment has half as many units as the control, as in a cautious rollout.
			got, err := stats.WelchT(sampleSpending(rng, units), sampleSpending(rng, units/2), 0.05)
			return got.P, err
		},
		"ratios": func(rng *rand.Rand) (stats.Number, error) {
			arm := func() stats.Joint {
				return sampleJoint(units, func() (x, y int64) {
					sessions := 1 + rng.Int64N(6)
					return sessions * rng.Int64N(4), sessions // The sessions of one unit are correlated.
				})
			}
			got, err := stats.Ratios(arm(), arm(), 0.05)
			return got.P, err
		},
		"adjusted means": func(rng *rand.Rand) (stats.Number, error) {
			arm := func() stats.Joint {
				return sampleJoint(units, func() (x, y int64) {
					before := rng.Int64N(100)
					return before + rng.Int64N(60), before
				})
			}
			got, err := stats.Adjusted([]stats.Joint{arm(), arm()}, 0.05)
			return got[0].P, err
		},
		"medians": func(rng *rand.Rand) (stats.Number, error) {
			arm := func() stats.QuantilePoints {
				values := make([]float64, units)
				for i := range values {
					values[i] = rng.ExpFloat64()
				}
				slices.Sort(values)
				disc := func(fraction float64) float64 { return values[int(math.Ceil(fraction*units))-1] }
				low, high, _ := stats.QuantileRanks(units, 0.5, 0.05)
				return stats.QuantilePoints{N: units, Q: 0.5, At: disc(0.5), Low: disc(low), High: disc(high)}
			}
			got, err := stats.Quantiles(arm(), arm(), 0.05)
			return got.P, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(11, 13))
			significant := 0
			for range runs {
				p, err := test(rng)
				if err != nil || !p.Defined {
					t.Fatalf("p = %+v, %v", p, err)
				}
				if p.Value < 0.05 {
					significant++
				}
			}
			if share := float64(significant) / runs; share < 0.034 || share > 0.066 {
				t.Errorf("%.4f of the experiments are significant", share)
			}
		})
	}
}

func sampleJoint(units int64, draw func() (x, y int64)) stats.Joint {
	var x, y, xx, xy, yy int64
	for range units {
		a, b := draw()
		x, y, xx, xy, yy = x+a, y+b, xx+a*a, xy+a*b, yy+b*b
	}
	rat := func(v int64) *big.Rat { return big.NewRat(v, 1) }
	return stats.ExactJoint(units, rat(x), rat(y), rat(xx), rat(xy), rat(yy))
}

// sampleSpending returns the summary of random amounts, of which most are zero.
func sampleSpending(rng *rand.Rand, units int64) stats.Summary {
	s := stats.Summary{N: units}
	for range units {
		if v := float64(rng.IntN(100) - 60); v > 0 {
			s.Sum += v
			s.SumSquares += v * v
		}
	}
	return s
}

// Each experiment is analyzed 100 times. A fixed-horizon test would give a false positive in about a third of the experiments.
func TestFalsePositiveRate_sequential(t *testing.T) {
	t.Parallel()
	const runs, looks, between = 2000, 100, 25
	rng := rand.New(rand.NewPCG(17, 19))
	sequence, naive := 0, 0
	for range runs {
		var control, treatment stats.Summary
		wrong, wrongOnce := false, false
		for range looks {
			control, treatment = control.Merge(sampleSpending(rng, between)), treatment.Merge(sampleSpending(rng, between))
			estimates, err := stats.RobustCells([]stats.Summary{control, treatment}, stats.HC2)
			if err != nil {
				t.Fatal(err)
			}
			effects, err := stats.Factorial([]int{2}, estimates, 0.05)
			if err != nil {
				t.Fatal(err)
			}
			effect := effects[0].Contrasts[0]
			ends, p, err := stats.Sequence(effect.Difference.Estimate.Value, effect.SE.Value, control.N+treatment.N, looks*between, 0.05)
			if err != nil || excludesZero(ends) != (p.Value < 0.05) {
				t.Fatalf("%+v, p %+v, %v", ends, p, err)
			}
			wrong = wrong || p.Value < 0.05
			wrongOnce = wrongOnce || effect.P.Value < 0.05
		}
		if wrong {
			sequence++
		}
		if wrongOnce {
			naive++
		}
	}
	if share := float64(sequence) / runs; share > 0.05 {
		t.Errorf("%.4f of the experiments are significant in at least one analysis, want at most 0.05", share)
	}
	if share := float64(naive) / runs; share < 0.25 {
		t.Errorf("the fixed-horizon test has a false positive rate of only %.4f, so the simulation proves nothing", share)
	}
}
