package stats_test

import (
	"errors"
	"math"
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

// newIntegerJoint returns the sums of one unit for each consecutive pair of x and y.
func newIntegerJoint(values ...int64) stats.Joint {
	var j stats.Joint
	for i := 0; i < len(values); i += 2 {
		j = j.Merge(newUnitJoint(big.NewRat(values[i], 1), big.NewRat(values[i+1], 1)))
	}
	return j
}

// Shifting all values by a constant that exceeds the precision of a float64 changes no variance.
func TestJoint_exact(t *testing.T) {
	t.Parallel()
	const far = 4_000_000_000_000_000_000
	near := []stats.Joint{newIntegerJoint(1, 2, 4, 3, 2, 5, 9, 8), newIntegerJoint(5, 3, 1, 1, 7, 9)}
	shifted := []stats.Joint{
		newIntegerJoint(far+1, far+2, far+4, far+3, far+2, far+5, far+9, far+8),
		newIntegerJoint(far+5, far+3, far+1, far+1, far+7, far+9),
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

// If every unit's denominator is 1, the ratio equals the mean.
func TestRatios_ofOnes(t *testing.T) {
	t.Parallel()
	got, err := stats.Ratios(newIntegerJoint(1, 1, 4, 1, 2, 1), newIntegerJoint(3, 1, 9, 1, 5, 1, 5, 1), 0.05)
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
	varied := newIntegerJoint(1, 2, 4, 3, 2, 5)
	tests := []struct {
		name                       string
		control, treatment         stats.Joint
		diff, test, lift, liftEnds bool // whether each result is defined
	}{
		{"no units at all", stats.Joint{}, stats.Joint{}, false, false, false, false},
		{"no units in control", stats.Joint{}, varied, false, false, false, false},
		{"one unit in treatment", varied, newIntegerJoint(1, 2), true, false, true, false},
		{"the denominator is zero", newIntegerJoint(1, 0, 2, 0), varied, false, false, false, false},
		{"the same ratio in every unit", newIntegerJoint(1, 3, 2, 6), newIntegerJoint(2, 3, 6, 9), true, false, true, false},
		{"control is zero", newIntegerJoint(0, 3, 0, 6), varied, true, true, false, false},
		{"treatment is zero", varied, newIntegerJoint(0, 3, 0, 6), true, true, true, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got, err := stats.Ratios(tt.control, tt.treatment, 0.05)
			if err != nil {
				t.Fatal(err)
			}
			checkDefined(t, "difference", got.Difference.Estimate.Defined, tt.diff)
			for _, defined := range []bool{got.Difference.Interval.Defined, got.SE.Defined, got.Z.Defined, got.P.Defined} {
				checkDefined(t, "test", defined, tt.test)
			}
			checkDefined(t, "lift", got.Lift.Estimate.Defined, tt.lift)
			checkDefined(t, "lift interval", got.Lift.Interval.Defined, tt.liftEnds)
			checkMarshals(t, got)
		})
	}
}

// Without a covariate, the adjusted difference equals the unadjusted difference.
func TestAdjusted_noPreExperimentData(t *testing.T) {
	t.Parallel()
	got, err := stats.Adjusted([]stats.Joint{newIntegerJoint(1, 0, 4, 0, 2, 0), newIntegerJoint(3, 0, 9, 0, 5, 0, 5, 0), {}, newIntegerJoint(3, 0)}, 0.05)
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
	checkDefined(t, "difference of one unit", got[2].Difference.Estimate.Defined, true)
}

// With a negative control mean, the lift has the sign of the difference, and the lift's interval is mirrored too.
func TestAdjusted_negativeControl(t *testing.T) {
	t.Parallel()
	up, err := stats.Adjusted([]stats.Joint{newIntegerJoint(7, 2, 4, 1, 9, 3), newIntegerJoint(9, 1, 8, 3, 12, 3)}, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	down, err := stats.Adjusted([]stats.Joint{newIntegerJoint(-7, 2, -4, 1, -9, 3), newIntegerJoint(-9, 1, -8, 3, -12, 3)}, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	checkMirrored(t, 0, up[0].Difference, down[0].Difference)
	checkMirrored(t, 0, up[0].Lift, down[0].Lift)
}

func TestSequence_narrowest(t *testing.T) {
	t.Parallel()
	width := func(units int64) float64 {
		ends, _, err := stats.Sequence(0, 1/math.Sqrt(float64(units)), units, 10_000, 0.05)
		if err != nil {
			t.Fatal(err)
		}
		return ends.High * math.Sqrt(float64(units)) // the width in standard errors
	}
	for _, units := range []int64{10, 5_000, 9_000, 11_000, 20_000, 1e9} {
		if width(units) <= width(10_000) {
			t.Errorf("the interval after %d units is narrower than at the tuned sample size", units)
		}
	}
}

// The p-value is below alpha if and only if the interval excludes zero.
func TestSequence_intervalMatchesPValue(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(5, 5))
	significant := 0
	for range 2000 {
		ends, p, err := stats.Sequence(4*rng.NormFloat64(), 1, 1+rng.Int64N(20_000), 10_000, 0.05)
		if err != nil {
			t.Fatal(err)
		}
		if excludesZero(ends) != (p.Value < 0.05) {
			t.Errorf("p %g, and the interval is %+v", p.Value, ends)
		}
		if excludesZero(ends) {
			significant++
		}
	}
	if significant < 100 {
		t.Errorf("only %d intervals exclude zero", significant)
	}
}

// The example has the lung volumes of 57 students, from Bland, An Introduction to Medical Statistics. The confidence interval of the
// median runs from the 22nd to the 36th value.
func TestQuantileRanks(t *testing.T) {
	t.Parallel()
	low, high, ok := stats.QuantileRanks(57, 0.5, 0.05)
	if !ok || math.Ceil(57*low) != 22 || math.Ceil(57*high) != 36 {
		t.Errorf("from %g to %g, %t", 57*low, 57*high, ok)
	}
	// The interval of a 99th percentile needs more than z²·99 units.
	if _, _, ok := stats.QuantileRanks(380, 0.99, 0.05); ok {
		t.Error("QuantileRanks accepted 380 units, want too few")
	}
	if _, _, ok := stats.QuantileRanks(381, 0.99, 0.05); !ok {
		t.Error("QuantileRanks rejected 381 units, want enough")
	}
}

// The median of n standard normal values has the standard error sqrt(pi/2n).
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
	if checkConsistency(t, got.P, got.Difference, got.Lift) != 2 {
		t.Errorf("%+v lacks an interval", got)
	}
}

func TestQuantiles_edges(t *testing.T) {
	t.Parallel()
	fine := stats.QuantilePoints{N: 100, Q: 0.5, At: 3, Low: 2, High: 5}
	for name, treatment := range map[string]stats.QuantilePoints{
		"too few units":    {N: 3, Q: 0.5, At: 4},
		"most units equal": {N: 100, Q: 0.5, At: 4, Low: 4, High: 4},
		"no units":         {Q: 0.5},
	} {
		got, err := stats.Quantiles(fine, treatment, 0.05)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		checkDefined(t, name+": difference", got.Difference.Estimate.Defined, treatment.N > 0)
		checkDefined(t, name+": p", got.P.Defined || got.SE.Defined || got.Difference.Interval.Defined || got.Lift.Interval.Defined, false)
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
		checkDefined(t, "p", p.Defined, false)
	}
}

func TestInvalidInput_joint(t *testing.T) {
	t.Parallel()
	fine := newIntegerJoint(1, 2, 4, 3, 2, 5)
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
