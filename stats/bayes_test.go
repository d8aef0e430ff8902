package stats_test

import (
	"math"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

// The expected values were computed with 25 significant digits.
func TestBelieveRates_several(t *testing.T) {
	t.Parallel()
	got, err := stats.BelieveRates([]stats.Proportion{{Successes: 30, N: 1000}, {Successes: 40, N: 1000}, {Successes: 8, N: 200}}, 1, 1, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	best := []float64{0.0405175162844719, 0.408124691669372, 0.551357792046156}
	loss := []float64{0.018247428206664, 0.00826738828650429, 0.00463109651361443}
	for i := range got {
		tolerance{Rel: 1e-10}.check(t, want{"best", got[i].Best, &best[i]}, want{"loss", got[i].Loss, &loss[i]})
	}
}

// Identical arms have the same probability of being best, for any sample size and any prior.
func TestBelieveRates_equal(t *testing.T) {
	t.Parallel()
	for _, arm := range []stats.Proportion{{}, {N: 3}, {N: 100_000}, {Successes: 7, N: 7}, {Successes: 40_000_000, N: 1_000_000_000}} {
		for _, prior := range []float64{0.3, 1, 50} {
			got, err := stats.BelieveRates([]stats.Proportion{arm, arm, arm, arm}, prior, 2*prior, 0.05)
			if err != nil {
				t.Fatal(err)
			}
			quarter := 0.25
			for i := range got {
				tolerance{Rel: 1e-8}.check(t, want{"best", got[i].Best, &quarter})
				if !(got[i].Loss.Value > 0 && got[i].Interval.Low < got[i].Mean.Value && got[i].Mean.Value < got[i].Interval.High) {
					t.Errorf("%+v of %+v", got[i], arm)
				}
			}
		}
	}
}

// The results must match the closed-form expressions for two arms.
func TestBelieveMeans(t *testing.T) {
	t.Parallel()
	estimate := func(value, se float64) stats.Estimate {
		return stats.Estimate{Value: stats.Number{Value: value, Defined: true}, SE: stats.Number{Value: se, Defined: true}}
	}
	for _, apart := range []float64{0, 0.3, 2, 20, 400} {
		got, err := stats.BelieveMeans([]stats.Estimate{estimate(10, 3), {}, estimate(10+apart, 0.04)}, stats.Estimate{}, 0.05)
		if err != nil {
			t.Fatal(err)
		}
		sd := math.Hypot(3, 0.04)
		z := apart / sd
		above, density := math.Erfc(z/math.Sqrt2)/2, math.Exp(-z*z/2)/math.Sqrt(2*math.Pi)
		loss := sd*density - apart*above
		lost := loss + apart
		below := 1 - above
		tolerance{Rel: 1e-9, Abs: 1e-15}.check(t,
			want{"control is best", got[0].Best, &above}, want{"treatment is best", got[2].Best, &below},
			want{"loss with treatment", got[2].Loss, &loss}, want{"loss with control", got[0].Loss, &lost},
			want{"arm without data", got[1].Best, nil})
	}
	// If the data and the prior have equal precision, the posterior mean is halfway between them.
	got, err := stats.BelieveMeans([]stats.Estimate{estimate(4, 1)}, estimate(0, 1), 0.05)
	if err != nil {
		t.Fatal(err)
	}
	two, sd, certain := 2., math.Sqrt(0.5), 1.
	exact.check(t, want{"mean", got[0].Mean, &two}, want{"sd", got[0].SD, &sd}, want{"best of one", got[0].Best, &certain})
}

func TestBelieve_invalid(t *testing.T) {
	t.Parallel()
	_, prior := stats.BelieveRates(nil, 0, 1, 0.05)
	_, arm := stats.BelieveRates([]stats.Proportion{{}, {Successes: 1}}, 1, 1, 0.05)
	_, alpha := stats.BelieveMeans(nil, stats.Estimate{}, 1)
	if !isInvalid(prior, "prior") || !isInvalid(arm, "arms[1]") || !isInvalid(alpha, "alpha") {
		t.Errorf("%v, %v, %v", prior, arm, alpha)
	}
	if got, err := stats.BelieveRates(nil, 1, 1, 0.05); err != nil || len(got) != 0 {
		t.Errorf("without arms: %+v, %v", got, err)
	}
}

func checkBeliefs(t *testing.T, c workedCase) {
	t.Helper()
	var in struct {
		A    float64    `json:"a"`
		B    float64    `json:"b"`
		Arms [][2]int64 `json:"arms"`
	}
	var out struct {
		Mean     []float64   `json:"posterior_mean"`
		SD       []float64   `json:"posterior_sd"`
		Interval [][]float64 `json:"credible_95"`
		Best     []float64   `json:"prob_best"`
		Loss     []float64   `json:"expected_loss"`
	}
	decode(t, c.Inputs, &in)
	decode(t, c.Expected, &out)
	arms := make([]stats.Proportion, len(in.Arms))
	for i, arm := range in.Arms {
		arms[i] = stats.Proportion{Successes: arm[0], N: arm[1]}
	}
	beliefs, err := stats.BelieveRates(arms, in.A, in.B, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	for i, got := range beliefs {
		c.Tolerance.check(t,
			want{"mean", got.Mean, &out.Mean[i]}, want{"sd", got.SD, &out.SD[i]},
			want{"best", got.Best, &out.Best[i]}, want{"loss", got.Loss, &out.Loss[i]})
		c.Tolerance.checkInterval(t, "interval", got.Interval, out.Interval[i])
	}
}
