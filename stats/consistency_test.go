package stats_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

// checkConsistency checks that each interval contains its estimate, and excludes zero if and only if p is below 0.05. It returns the
// number of intervals that it checked, and skips undefined results.
func checkConsistency(t *testing.T, p stats.Number, effects ...stats.Effect) (checked int) {
	t.Helper()
	for _, e := range effects {
		if !p.Defined || !e.Interval.Defined {
			continue
		}
		checked++
		if excludes := e.Interval.Low > 0 || e.Interval.High < 0; excludes != (p.Value < 0.05) {
			t.Errorf("p %g, and the interval is %+v", p.Value, e)
		}
		if e.Interval.Low > e.Estimate.Value || e.Interval.High < e.Estimate.Value {
			t.Errorf("the interval of %+v does not contain the estimate", e)
		}
	}
	return checked
}

func TestTwoProportions_intervalsMatchTest(t *testing.T) {
	t.Parallel()
	checked := 0
	for _, n := range [][2]int64{{12, 12}, {40, 15}, {9, 60}, {300, 280}} {
		for x := range n[0] + 1 {
			for y := range n[1] + 1 {
				got, err := stats.TwoProportions(stats.Proportion{Successes: x, N: n[0]}, stats.Proportion{Successes: y, N: n[1]}, 0.05)
				if err != nil {
					t.Fatal(err)
				}
				checked += checkConsistency(t, got.P, got.Difference, got.Lift)
			}
		}
		if t.Failed() {
			t.Fatalf("with %d units", n)
		}
	}
	if checked < 100_000 {
		t.Errorf("only %d intervals are defined", checked)
	}
}

func TestWelchT_intervalsMatchTest(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	checked := 0
	for range 20_000 {
		// The means range from near zero to many standard errors, with both signs.
		control, treatment := randomSummary(rng), randomSummary(rng)
		got, err := stats.WelchT(control, treatment, 0.05)
		if err != nil {
			t.Fatal(err)
		}
		checked += checkConsistency(t, got.P, got.Difference, got.Lift)
		if got.Lift.Interval.Defined && got.Lift.Interval.Low < -1e9 {
			t.Errorf("%+v of %+v and %+v", got.Lift, control, treatment)
		}
	}
	if checked < 30_000 {
		t.Errorf("only %d intervals are defined", checked)
	}
}

func randomSummary(rng *rand.Rand) stats.Summary {
	n := 2 + rng.Int64N(40)
	mean := math.Exp(4*rng.Float64()) * float64(1-2*rng.IntN(2)) / 4
	var s stats.Summary
	for range n {
		v := mean + rng.NormFloat64()
		s = s.Merge(stats.Summary{N: 1, Sum: v, SumSquares: v * v})
	}
	return s
}

// One outlier of 2,000 among orders of 10 to 30 must not make the difference significant.
func TestWelchT_oneLargeOrder(t *testing.T) {
	t.Parallel()
	orders := func(n int, extra float64) stats.Summary {
		s := stats.Summary{N: 1, Sum: extra, SumSquares: extra * extra}
		for i := range n {
			v := float64(10 + i%21)
			s = s.Merge(stats.Summary{N: 1, Sum: v, SumSquares: v * v})
		}
		return s
	}
	got, err := stats.WelchT(orders(100, 2000), orders(100, 20), 0.05)
	if err != nil {
		t.Fatal(err)
	}
	if got.P.Value < 0.05 || checkConsistency(t, got.P, got.Difference, got.Lift) == 0 {
		t.Errorf("%+v, want no difference", got)
	}
}
