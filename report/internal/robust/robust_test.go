package robust

import (
	"math"
	"math/big"
	"testing"

	"gonum.org/v1/gonum/stat/distuv"

	"github.com/xpd-platform/xpd/internal/student"
	"github.com/xpd-platform/xpd/stats"
)

func isNear(a, b float64) bool { return math.Abs(a-b) <= 1e-9*math.Max(math.Abs(a), math.Abs(b)) }

func summarize(m Mean) stats.Summary {
	n := float64(m.Units)
	return stats.Summary{N: m.Units, Sum: n * m.Value, SumSquares: (n-1)*m.Variance + n*m.Value*m.Value}
}

func TestCompareMeans_isWelchsTestForEqualArms(t *testing.T) {
	t.Parallel()
	for _, factor := range []float64{1, -1, 1e100, 1e-100} {
		c, treated := Mean{Units: 200, Value: 10 * factor, Variance: 9 * factor * factor}, Mean{Units: 200, Value: 11 * factor, Variance: 25 * factor * factor}
		want, err := stats.WelchT(summarize(c), summarize(treated), 0.05)
		got := CompareMeans([]Stratum[Mean]{{1, c, treated}}, 0.05)
		sameIntervals := isNear(got.Difference.Low, want.Difference.Interval.Low) && isNear(got.Lift.Low, want.Lift.Interval.Low) && isNear(got.Lift.High, want.Lift.Interval.High)
		if err != nil || !isNear(got.P.Value, want.P.Value) || !sameIntervals {
			t.Errorf("values of the size %g: got %+v, want %+v, %v", factor, got, want, err)
		}
	}
}

func TestCompareMeans_poolsTheVarianceOfASmallArm(t *testing.T) {
	t.Parallel()
	got := CompareMeans([]Stratum[Mean]{{1, Mean{Units: 901, Value: 3, Variance: 100}, Mean{Units: 101, Value: 1}}}, 0.05)
	want := 2 * distuv.StudentsT{Sigma: 1, Nu: 1000}.Survival(2/math.Sqrt(90*(1./901+1./101)))
	if !isNear(got.P.Value, want) {
		t.Errorf("p = %v, want %v", got.P, want)
	}
}

func TestCompareMeans_atExtremeLevels(t *testing.T) {
	t.Parallel()
	for _, units := range []int64{2, 3, 10, 1000, 1e9} {
		for _, alpha := range []float64{1e-300, 1e-40, 0.999} {
			r := CompareMeans([]Stratum[Mean]{{1, Mean{Units: units, Value: 3, Variance: 1}, Mean{Units: units, Value: 4}}}, alpha).WidenForSkew(1, alpha)
			if i := r.Difference; i.Defined && (i.Low > 0) != (r.P.Value < alpha) {
				t.Errorf("%d units, alpha %g: the interval contradicts the p-value: %+v", units, alpha, r)
			}
		}
	}
}

func TestMidP_matchesExactFractions(t *testing.T) {
	t.Parallel()
	choose := func(n, k int64) *big.Int { return new(big.Int).Binomial(n, k) }
	for _, c := range [][4]int64{{5, 100, 12, 900}, {1, 10, 0, 90}, {10, 10, 85, 90}, {60, 100, 450, 900}} {
		tail, converted := new(big.Rat), c[0]+c[2]
		for x := c[0]; x <= min(c[1], converted); x++ {
			ways := new(big.Int).Mul(choose(c[1], x), choose(c[3], converted-x))
			if x > c[0] {
				ways.Add(ways, ways)
			}
			tail.Add(tail, new(big.Rat).SetFrac(ways, choose(c[1]+c[3], converted)))
		}
		want, _ := tail.Float64()
		got, err := CompareRates(stats.Proportion{Successes: c[2], N: c[3]}, stats.Proportion{Successes: c[0], N: c[1]}, 0.05)
		if err != nil || !isNear(got.P.Value, want) || (got.Difference.Low > 0) != (want < 0.05) {
			t.Errorf("%v: got %+v, %v, want p = %v", c, got, err, want)
		}
	}
}

func TestBinomialZ_matchesTheBinomialTail(t *testing.T) {
	t.Parallel()
	for _, n := range []float64{6, 20, 72, 1000} {
		for _, share := range []float64{0.05, 0.5, 0.95} {
			for k := 0.0; k < n*share; k++ {
				exact := -distuv.UnitNormal.Quantile(distuv.Binomial{N: n, P: share}.CDF(k))
				if got := binomialZ(k/n, share, n); exact < 8 && math.Abs(got-exact) > 0.06+0.02*math.Abs(exact) {
					t.Errorf("at most %g of %g with the probability %g: z = %.3f, want %.3f", k, n, share, got, exact)
				}
			}
		}
	}
}

// newRatings returns the distribution of the median of one rating per unit. counts has the numbers of ones, twos and so on.
func newRatings(shift float64, counts ...int64) Distribution {
	d := Distribution{Quantile: 0.5}
	for i, n := range counts {
		if n > 0 {
			d.Values, d.Events = append(d.Values, RankedValue{shift + float64(i+1), d.Events, d.Events + n}), d.Events+n
		}
	}
	for _, v := range d.Values {
		if 2*v.Below < d.Events {
			d.At = v.Value
		}
	}
	d.Units, d.LowSize, d.HighSize = d.Events, float64(d.Events), float64(d.Events)
	return d
}

func TestQuantileTest_withTies(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		control, treatment []int64
		periods            int
		low, high          float64
	}{
		"a clear step":                    {[]int64{0, 0, 0, 200, 100}, []int64{0, 0, 0, 100, 200}, 1, 1, 1},
		"the same clear median":           {[]int64{0, 0, 50, 200, 50}, []int64{0, 0, 50, 200, 50}, 1, 0, 0},
		"only one median is clear":        {[]int64{0, 0, 0, 200, 100}, []int64{0, 0, 0, 149, 151}, 1, 0, 1},
		"both medians may be 4":           {[]int64{0, 0, 151, 149, 0}, []int64{0, 0, 0, 149, 151}, 1, 0, 2},
		"unclear medians in every period": {[]int64{0, 0, 0, 151, 149}, []int64{0, 0, 0, 149, 151}, 7, -1, 1},
	} {
		for _, shift := range []float64{0, 0.1, -10} {
			var strata []Stratum[Distribution]
			for range c.periods {
				strata = append(strata, Stratum[Distribution]{1, newRatings(shift, c.control...), newRatings(shift, c.treatment...)})
			}
			r := NewQuantileTest(strata).Compare(0.05)
			isSignificant := r.P.Value < 0.05
			sameInterval := math.Abs(r.Difference.Low-c.low) < 1e-9 && math.Abs(r.Difference.High-c.high) < 1e-9
			if !sameInterval || isSignificant != (c.low > 0) || !r.Lift.Defined || isSignificant != (r.Lift.Low > 0) {
				t.Errorf("%s, shifted by %g: got %+v, want the interval %g to %g", name, shift, r, c.low, c.high)
			}
		}
	}
}

func TestRankRanges_selectFewValues(t *testing.T) {
	t.Parallel()
	for _, events := range []int64{1, 100, 4000, 1e9} {
		values := int64(0)
		for _, r := range (Distribution{Quantile: 0.5, Events: events, LowSize: float64(events), HighSize: math.Sqrt(float64(events))}).RankRanges() {
			values += (min(r.To, events)-max(r.From, 1))/r.Step + 1
		}
		if values > 450 {
			t.Errorf("%d events: the ranges select up to %d values", events, values)
		}
	}
}

// Two small cells with a low variance get the pooled variance of 7.5, and the 9 degrees of freedom of a small cell.
func TestCompareFactors_distrustsSmallCells(t *testing.T) {
	t.Parallel()
	large, small := Mean{Units: 40, Value: 5, Variance: 9}, Mean{Units: 10, Value: 3, Variance: 1}
	effects, err := CompareFactors([]int{2, 2}, []Cells{{Weight: 1, Means: []Mean{large, large, small, small}}}, minNormalContributors, 0.05)
	if err != nil {
		t.Fatal(err)
	}
	const critical = 2.262157 // of the t distribution
	se := math.Sqrt(7.5 * (2./40 + 2./10) / 4)
	contrast, p := effects[0].Contrasts[0], student.TwoSided(2/se, 9)
	if math.Abs(contrast.Difference.Interval.High-(-2+critical*se)) > 1e-5 || math.Abs(contrast.P.Value-p) > 1e-9 || math.Abs(effects[0].Test.P.Value-p) > 1e-9 {
		t.Errorf("the main effect is %+v, want the standard error %g and the p-value %g", effects[0], se, p)
	}
}

// Without any variance, the interval of the lift is Wilson's for the share of the units that keep their value.
func TestAllowForRareLosses_matchesWilson(t *testing.T) {
	t.Parallel()
	for _, value := range []float64{20, -20} {
		zero := stats.Interval{Defined: true}
		strata := []Stratum[Mean]{{Weight: 1, Control: Mean{Units: 100, Value: value}, Treatment: Mean{Units: 50, Value: value}}}
		r := Result{Difference: zero, Lift: zero}.AllowForRareLosses(strata, 0.05)
		low, high := 50/(50+3.841459)-1, 3.841459/100
		if value < 0 {
			low, high = -high, -low
		}
		if math.Abs(r.Lift.Low-low) > 1e-6 || math.Abs(r.Lift.High-high) > 1e-6 || math.Abs(r.Difference.Low-20*low) > 1e-5 {
			t.Errorf("for the value %g, the result is %+v, want lifts from %g to %g", value, r, low, high)
		}
	}
}
