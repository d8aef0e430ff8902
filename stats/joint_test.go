package stats_test

import (
	"errors"
	"math"
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

// whole has one unit for each pair of x and y.
func whole(values ...int64) stats.Joint {
	var j stats.Joint
	for i := 0; i < len(values); i += 2 {
		j = j.Merge(unit(big.NewRat(values[i], 1), big.NewRat(values[i+1], 1)))
	}
	return j
}

// TestJoint_exact: a shift far beyond the digits of a float64 changes no variance.
func TestJoint_exact(t *testing.T) {
	t.Parallel()
	const far = 4_000_000_000_000_000_000
	near := []stats.Joint{whole(1, 2, 4, 3, 2, 5, 9, 8), whole(5, 3, 1, 1, 7, 9)}
	shifted := []stats.Joint{
		whole(far+1, far+2, far+4, far+3, far+2, far+5, far+9, far+8),
		whole(far+5, far+3, far+1, far+1, far+7, far+9),
	}
	a, err := stats.Adjusted(near, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	b, err := stats.Adjusted(shifted, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	if a[0].Difference != b[0].Difference || a[0].SE != b[0].SE || a[0].Theta != b[0].Theta || !a[0].SE.Defined {
		t.Errorf("%+v, and shifted %+v", a[0], b[0])
	}
}

// TestRatios_ofOnes: where every unit counts once, the ratio is a mean.
func TestRatios_ofOnes(t *testing.T) {
	t.Parallel()
	got, err := stats.Ratios(whole(1, 1, 4, 1, 2, 1), whole(3, 1, 9, 1, 5, 1, 5, 1), 0.05)
	if err != nil {
		t.Fatal(err)
	}
	mean := mustWelch(t, summarize([]float64{1, 4, 2}), summarize([]float64{3, 9, 5, 5}))
	exact.check(t,
		want{"difference", got.Difference.Estimate, &mean.Difference.Estimate.Value},
		want{"se", got.SE, &mean.SE.Value},
		want{"lift", got.Lift.Estimate, &mean.Lift.Estimate.Value})
	half := 1.959963984540054 * mean.LiftSE.Value
	exact.checkInterval(t, "lift", got.Lift.Interval, []float64{got.Lift.Estimate.Value - half, got.Lift.Estimate.Value + half})
}

func TestRatios_edges(t *testing.T) {
	t.Parallel()
	varied := whole(1, 2, 4, 3, 2, 5)
	tests := []struct {
		name                       string
		control, treatment         stats.Joint
		diff, test, lift, liftEnds bool // what is defined
	}{
		{"no units at all", stats.Joint{}, stats.Joint{}, false, false, false, false},
		{"no units in control", stats.Joint{}, varied, false, false, false, false},
		{"one unit in treatment", varied, whole(1, 2), true, false, true, false},
		{"nothing to divide by", whole(1, 0, 2, 0), varied, false, false, false, false},
		{"the same ratio in every unit", whole(1, 3, 2, 6), whole(2, 3, 6, 9), true, false, true, false},
		{"control is zero", whole(0, 3, 0, 6), varied, true, true, false, false},
		{"treatment is zero", varied, whole(0, 3, 0, 6), true, true, true, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got, err := stats.Ratios(tt.control, tt.treatment, 0.05)
			if err != nil {
				t.Fatal(err)
			}
			wantDefined(t, "difference", got.Difference.Estimate.Defined, tt.diff)
			for _, defined := range []bool{got.Difference.Interval.Defined, got.SE.Defined, got.Z.Defined, got.P.Defined} {
				wantDefined(t, "test", defined, tt.test)
			}
			wantDefined(t, "lift", got.Lift.Estimate.Defined, tt.lift)
			wantDefined(t, "lift interval", got.Lift.Interval.Defined, tt.liftEnds)
			wantJSON(t, got)
		})
	}
}

// TestAdjusted_noPreExperimentData: without a covariate the plain difference is left.
func TestAdjusted_noPreExperimentData(t *testing.T) {
	t.Parallel()
	got, err := stats.Adjusted([]stats.Joint{whole(1, 0, 4, 0, 2, 0), whole(3, 0, 9, 0, 5, 0, 5, 0), {}, whole(3, 0)}, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	mean := mustWelch(t, summarize([]float64{1, 4, 2}), summarize([]float64{3, 9, 5, 5}))
	none := 0.0
	exact.check(t,
		want{"theta", got[0].Theta, nil},
		want{"reduction", got[0].Reduction, &none},
		want{"difference", got[0].Difference.Estimate, &mean.Difference.Estimate.Value},
		want{"se", got[0].SE, &mean.SE.Value},
		want{"difference without units", got[1].Difference.Estimate, nil},
		want{"p of one unit", got[2].P, nil})
	wantDefined(t, "difference of one unit", got[2].Difference.Estimate.Defined, true)
}

// TestAdjusted_negativeControl: a lift keeps the sign of the difference, and its interval is
// mirrored with it.
func TestAdjusted_negativeControl(t *testing.T) {
	t.Parallel()
	up, err := stats.Adjusted([]stats.Joint{whole(7, 2, 4, 1, 9, 3), whole(9, 1, 8, 3, 12, 3)}, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	down, err := stats.Adjusted([]stats.Joint{whole(-7, 2, -4, 1, -9, 3), whole(-9, 1, -8, 3, -12, 3)}, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	mirrored(t, 0, up[0].Difference, down[0].Difference)
	mirrored(t, 0, up[0].Lift, down[0].Lift)
}

func TestSequence_narrowest(t *testing.T) {
	t.Parallel()
	width := func(units int64) float64 {
		ends, _, err := stats.Sequence(0, 1/math.Sqrt(float64(units)), units, 10_000, 0.05)
		if err != nil {
			t.Fatal(err)
		}
		return ends.High * math.Sqrt(float64(units)) // compared with the interval for one look
	}
	for _, units := range []int64{10, 5_000, 9_000, 11_000, 20_000, 1e9} {
		if width(units) <= width(10_000) {
			t.Errorf("narrower after %d units than where it is tuned", units)
		}
	}
}

// TestSequence_intervalMatchesPValue: the p-value is below alpha where the interval excludes zero.
func TestSequence_intervalMatchesPValue(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(5, 5))
	told := 0
	for range 2000 {
		ends, p, err := stats.Sequence(4*rng.NormFloat64(), 1, 1+rng.Int64N(20_000), 10_000, 0.05)
		if err != nil {
			t.Fatal(err)
		}
		if excludesZero(ends) != (p.Value < 0.05) {
			t.Errorf("p %g, and the interval is %+v", p.Value, ends)
		}
		if excludesZero(ends) {
			told++
		}
	}
	if told < 100 {
		t.Errorf("only %d intervals exclude zero", told)
	}
}

// TestQuantileRanks has the lung volumes of 57 students from Bland, An Introduction to
// Medical Statistics: the interval of their median is from the 22nd to the 36th.
func TestQuantileRanks(t *testing.T) {
	t.Parallel()
	low, high, ok := stats.QuantileRanks(57, 0.5, 0.05)
	if !ok || math.Ceil(57*low) != 22 || math.Ceil(57*high) != 36 {
		t.Errorf("from %g to %g, %t", 57*low, 57*high, ok)
	}
	// A 99th percentile asks for more than z²·99 units.
	if _, _, ok := stats.QuantileRanks(380, 0.99, 0.05); ok {
		t.Error("380 units are enough")
	}
	if _, _, ok := stats.QuantileRanks(381, 0.99, 0.05); !ok {
		t.Error("381 units are not enough")
	}
}

// TestQuantiles_normal: the median of n normal values has the standard error sqrt(pi/2n).
func TestQuantiles_normal(t *testing.T) {
	t.Parallel()
	const n = 1_000_000
	low, high, _ := stats.QuantileRanks(n, 0.5, 0.05)
	normal := func(fraction float64) float64 { return math.Sqrt2 * math.Erfinv(2*fraction-1) }
	median := func(at float64) stats.QuantilePoints {
		return stats.QuantilePoints{N: n, Q: 0.5, At: at, Low: at + normal(low), High: at + normal(high)}
	}
	got, err := stats.Quantiles(median(10), median(10.004), 0.05)
	if err != nil {
		t.Fatal(err)
	}
	se := math.Sqrt(math.Pi / n)
	p := math.Erfc(0.004 / se / math.Sqrt2)
	tolerance{Rel: 1e-5}.check(t, want{"se", got.SE, &se}, want{"p", got.P, &p}, want{"df", got.DF, nil})
	if agrees(t, got.P, got.Difference, got.Lift) != 2 {
		t.Errorf("%+v lacks an interval", got)
	}
}

func TestQuantiles_edges(t *testing.T) {
	t.Parallel()
	fine := stats.QuantilePoints{N: 100, Q: 0.5, At: 3, Low: 2, High: 5}
	for name, treatment := range map[string]stats.QuantilePoints{
		"too few units":     {N: 3, Q: 0.5, At: 4},
		"most units equal":  {N: 100, Q: 0.5, At: 4, Low: 4, High: 4},
		"no units to speak": {Q: 0.5},
	} {
		got, err := stats.Quantiles(fine, treatment, 0.05)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		wantDefined(t, name+": difference", got.Difference.Estimate.Defined, treatment.N > 0)
		wantDefined(t, name+": p", got.P.Defined || got.SE.Defined || got.Difference.Interval.Defined || got.Lift.Interval.Defined, false)
	}
}

func TestNonInferior_undefined(t *testing.T) {
	t.Parallel()
	for _, p := range []stats.Number{
		stats.NonInferior(1, 0, 1, stats.Number{}),
		stats.NonInferior(1, -1, 1, stats.Number{}),
		stats.NonInferior(nan, 1, 1, stats.Number{}),
		stats.NonInferior(1, inf, 1, stats.Number{}),
		stats.NonInferior(1, 1, 1, stats.Number{Defined: true}),
	} {
		wantDefined(t, "p", p.Defined, false)
	}
}

func TestInvalidInput_joint(t *testing.T) {
	t.Parallel()
	fine := whole(1, 2, 4, 3, 2, 5)
	rat := func(v int64) *big.Rat { return big.NewRat(v, 1) }
	ratios := func(c, t stats.Joint, alpha float64) error { _, err := stats.Ratios(c, t, alpha); return err }
	adjusted := func(alpha float64, arms ...stats.Joint) error { _, err := stats.Adjusted(arms, alpha); return err }
	sequence := func(estimate, se float64, units, tuned int64, alpha float64) error {
		_, _, err := stats.Sequence(estimate, se, units, tuned, alpha)
		return err
	}
	quantiles := func(c, t stats.QuantilePoints) error { _, err := stats.Quantiles(c, t, 0.05); return err }
	median := stats.QuantilePoints{N: 100, Q: 0.5, At: 3, Low: 2, High: 5}
	tests := []struct {
		name  string
		err   error
		field string
	}{
		{"negative units", ratios(stats.Joint{N: -1}, fine, 0.05), "control"},
		{"a sum without units", ratios(fine, stats.ExactJoint(0, nil, nil, nil, rat(1), nil), 0.05), "treatment"},
		{"too large a sum", ratios(stats.ExactJoint(2, rat(10), nil, rat(49), nil, nil), fine, 0.05), "control"},
		{"too large a covariance", ratios(stats.ExactJoint(2, nil, nil, rat(2), rat(3), rat(2)), fine, 0.05), "control"},
		{"alpha of ratios", ratios(fine, fine, 1), "alpha"},
		{"no control", adjusted(0.05), "arms"},
		{"third arm", adjusted(0.05, fine, fine, stats.Joint{N: -1}), "arms[2]"},
		{"alpha of adjusted means", adjusted(nan, fine, fine), "alpha"},
		{"estimate", sequence(inf, 1, 1, 1, 0.05), "estimate"},
		{"standard error", sequence(1, -1, 1, 1, 0.05), "se"},
		{"units", sequence(1, 1, -1, 1, 0.05), "units"},
		{"tuned", sequence(1, 1, 1, 0, 0.05), "tuned"},
		{"alpha of a sequence", sequence(1, 1, 1, 1, 0), "alpha"},
		{"another quantile", quantiles(median, stats.QuantilePoints{N: 100, Q: 0.4, At: 3, Low: 2, High: 5}), "treatment"},
		{"no quantile", quantiles(stats.QuantilePoints{N: 100, Q: 1, At: 3}, median), "control"},
		{"points out of order", quantiles(median, stats.QuantilePoints{N: 100, Q: 0.5, At: 3, Low: 4, High: 5}), "treatment"},
	}
	for _, tt := range tests {
		if invalid, ok := errors.AsType[*stats.InvalidError](tt.err); !ok || invalid.Field != tt.field {
			t.Errorf("%s: got %v, want an InvalidError of %s", tt.name, tt.err, tt.field)
		}
	}
}
