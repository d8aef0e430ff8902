package regression_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/floats/scalar"
	"gonum.org/v1/gonum/mat"
	"gonum.org/v1/gonum/stat"

	"github.com/xpd-platform/xpd/report/internal/regression"
)

type unit struct {
	z                      []float64
	numerator, denominator float64
}

// drawUnits returns units with k skewed, correlated covariates of very different sizes.
func drawUnits(random *rand.Rand, n, k int, isRatio bool) []unit {
	units, offset := make([]unit, n), 20*random.Float64()
	for i := range units {
		u, level := unit{make([]float64, k), 0, 1}, random.ExpFloat64()
		for j := range u.z {
			u.z[j] = math.Floor((level + random.ExpFloat64()/2) * 3 * math.Pow(10, float64(j)))
		}
		if isRatio {
			u.denominator = float64(random.IntN(3) + 1)
		}
		u.numerator = u.denominator * (offset + 5*level + random.NormFloat64())
		units[i] = u
	}
	return units
}

// listInfluences returns each unit's influence on the value of the units, by the delta method.
func listInfluences(units []unit) (influences []float64) {
	var numerator, denominator float64
	for _, u := range units {
		numerator, denominator = numerator+u.numerator, denominator+u.denominator
	}
	for _, u := range units {
		influences = append(influences, (u.numerator-numerator/denominator*u.denominator)*float64(len(units))/denominator)
	}
	return influences
}

func sumUp(units []unit) regression.Group {
	k, n := len(units[0].z), float64(len(units))
	g := regression.Group{Units: n, SquaredError: stat.Variance(listInfluences(units), nil) / n}
	for _, u := range units {
		moments := slices.Clone(u.z)
		for _, p := range regression.Pairs(k) {
			moments = append(moments, u.z[p[0]]*u.z[p[1]])
		}
		times := func(factor float64) []float64 { return floats.ScaleTo(make([]float64, k), factor, u.z) }
		g.Sums = g.Merge(regression.Sums{Moments: moments, WithNumerator: times(u.numerator), WithDenominator: times(u.denominator)})
		g.Numerator, g.Denominator = g.Numerator+u.numerator, g.Denominator+u.denominator
	}
	return g
}

func fit(strata ...[]unit) regression.Slopes {
	var groups []regression.Group
	for _, units := range strata {
		groups = append(groups, sumUp(units))
	}
	return regression.Fit(len(strata[0][0].z), groups)
}

// fitRows returns the slopes of a QR decomposition of the raw rows, with an intercept for each stratum.
func fitRows(t *testing.T, strata ...[]unit) []float64 {
	t.Helper()
	k := len(strata[0][0].z)
	var rows, outcomes []float64
	for i, units := range strata {
		intercepts := make([]float64, len(strata))
		intercepts[i] = 1
		for _, u := range units {
			rows = append(append(rows, u.z...), intercepts...)
		}
		outcomes = append(outcomes, listInfluences(units)...)
	}
	var solution mat.VecDense
	if err := solution.SolveVec(mat.NewDense(len(outcomes), k+len(strata), rows), mat.NewVecDense(len(outcomes), outcomes)); err != nil {
		t.Fatal(err)
	}
	return solution.RawVector().Data[:k]
}

func isClose(a, b float64) bool { return scalar.EqualWithinRel(a, b, 1e-6) }

func TestPairs(t *testing.T) {
	t.Parallel()
	// Stored sums depend on this order.
	if got, want := regression.Pairs(3), [][2]int{{0, 0}, {0, 1}, {0, 2}, {1, 1}, {1, 2}, {2, 2}}; !slices.Equal(got, want) {
		t.Errorf("Pairs(3) = %v, want %v", got, want)
	}
}

func TestMerge(t *testing.T) {
	t.Parallel()
	a := regression.Sums{Moments: []float64{1, 2}, WithNumerator: []float64{3}}
	got := a.Merge(regression.Sums{Moments: []float64{10, 20}, WithDenominator: []float64{4}})
	if all := slices.Concat(got.Moments, got.WithNumerator, got.WithDenominator, a.Moments); !slices.Equal(all, []float64{11, 22, 3, 4, 1, 2}) {
		t.Errorf("the sum is %v, and its first operand is now %v", got, a)
	}
}

// The slopes, and each treatment's prediction and error, equal those from the raw rows.
func TestFit_matchesLeastSquares(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 1))
		k, strata := 1+random.IntN(7), make([][]unit, 1+random.IntN(3))
		for i := range strata {
			strata[i] = drawUnits(random, 60+random.IntN(100), k, seed%2 == 0)
		}
		slopes := fit(strata...)
		if want := fitRows(t, strata...); !slices.EqualFunc(slopes, want, isClose) {
			t.Fatalf("seed %d: the slopes are %v, want %v", seed, slopes, want)
		}
		treated := strata[0][:2+random.IntN(50)]
		residuals, n := listInfluences(treated), float64(len(treated))
		var want regression.Adjustment
		for i, u := range treated {
			residuals[i] -= floats.Dot(slopes, u.z)
			want.Predicted += floats.Dot(slopes, u.z) / n
		}
		want.SquaredError = stat.Variance(residuals, nil) / n
		if got := slopes.Adjust(sumUp(treated)); !isClose(got.Predicted, want.Predicted) || !isClose(got.SquaredError, want.SquaredError) {
			t.Errorf("seed %d: the adjustment is %+v, want %+v", seed, got, want)
		}
	}
}

// A covariate that is constant or repeats earlier covariates gets the slope 0, and does not change the other slopes.
func TestFit_skipsRedundantCovariates(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		units := drawUnits(rand.New(rand.NewPCG(seed, 2)), 100, 3, seed%2 == 0)
		b := fitRows(t, units)
		for i, u := range units {
			units[i].z = []float64{0, u.z[0], 1_999_999_999, u.z[1], 100 * u.z[0], 3*u.z[0] - u.z[1] + 7, u.z[2]}
		}
		if got, want := fit(units), []float64{0, b[0], 0, b[1], 0, 0, b[2]}; !slices.EqualFunc(got, want, isClose) {
			t.Errorf("seed %d: the slopes are %v, want %v", seed, got, want)
		}
	}
}

// The fit needs 1 % of the variance, and three times the share that a covariate explains by chance.
func TestFit_needsEnoughExplainedVariance(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		units     int
		explained float64
		want      bool
	}{{1000, 0.009, false}, {1000, 0.011, true}, {100, 0.029, false}, {100, 0.031, true}} {
		units := make([]unit, c.units)
		for i := range units {
			z, noise := float64(i%2), float64(i/2%2)
			units[i] = unit{[]float64{z}, math.Sqrt(c.explained)*z + math.Sqrt(1-c.explained)*noise, 1}
		}
		if slopes := fit(units); (slopes != nil) != c.want {
			t.Errorf("%+v: the slopes are %v", c, slopes)
		}
	}
}

func TestFit_rejectsUnusableSums(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(g *regression.Group){
		"no history":                        func(g *regression.Group) { g.Sums = regression.Sums{} },
		"one unit":                          func(g *regression.Group) { g.Units = 1 },
		"no denominator":                    func(g *regression.Group) { g.Denominator = 0 },
		"overflowed products":               func(g *regression.Group) { g.WithNumerator[0] = math.Inf(1) },
		"overflowed variance":               func(g *regression.Group) { g.SquaredError = math.Inf(1) },
		"no variance, only rounding errors": func(g *regression.Group) { g.SquaredError = 0 },
	} {
		for k := 1; k <= 3; k++ {
			g := sumUp(drawUnits(rand.New(rand.NewPCG(1, 3)), 100, k, false))
			damage(&g)
			if slopes := regression.Fit(k, []regression.Group{g}); slopes != nil {
				t.Errorf("%s, %d covariates: the slopes are %v", name, k, slopes)
			}
		}
	}
}

// A stratum without a value does not affect the fit, and a group without a history keeps its value and its error.
func TestAdjust_incompleteGroups(t *testing.T) {
	t.Parallel()
	units := drawUnits(rand.New(rand.NewPCG(1, 4)), 100, 2, true)
	slopes := regression.Fit(2, []regression.Group{{}, sumUp(units), sumUp(units[:1])})
	if want := fit(units); want == nil || !slices.Equal(slopes, want) {
		t.Errorf("the slopes are %v, want %v", slopes, want)
	}
	if got := slopes.Adjust(regression.Group{Units: 10, Numerator: 5, Denominator: 10, SquaredError: 3}); got != (regression.Adjustment{SquaredError: 3}) {
		t.Errorf("a group without a history has the adjustment %+v", got)
	}
	if got := slopes.Adjust(regression.Group{}); got != (regression.Adjustment{}) {
		t.Errorf("an empty group has the adjustment %+v", got)
	}
}

// If the history predicts the values exactly, rounding errors must not become a significant difference.
func TestAdjust_exactPrediction(t *testing.T) {
	t.Parallel()
	units := drawUnits(rand.New(rand.NewPCG(1, 5)), 200, 4, false)
	for i, u := range units {
		units[i].numerator = 0.1*u.z[0] + 0.3*u.z[3]
	}
	slopes, control, treatment := fit(units), sumUp(units[:100]), sumUp(units[100:])
	c, treated := slopes.Adjust(control), slopes.Adjust(treatment)
	difference := treatment.Numerator/100 - treated.Predicted - (control.Numerator/100 - c.Predicted)
	if z := difference / math.Sqrt(c.SquaredError+treated.SquaredError); slopes == nil || !(math.Abs(z) < 0.01) {
		t.Errorf("z = %v with the slopes %v", z, slopes)
	}
}
