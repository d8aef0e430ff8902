package analysis

import (
	"math"
	"math/big"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

func newTwoArmExperiment(m experiment.Metric) experiment.Experiment {
	e := experiment.Experiment{Run: &experiment.Run{}}
	e.Treatments, e.Metrics = []experiment.Treatment{{Key: "old", Control: true, Weight: 1}, {No: 1, Key: "new", Weight: 1}}, []experiment.Metric{m}
	return e
}

// compareSums compares two treatments of equal size, given the sums and the sums of squares of their values.
func compareSums(tb testing.TB, d *Design, units int64, sum, squares [2]float64) content.Metric {
	tb.Helper()
	m := d.e.Metrics[0]
	out, rows := newMetric(m), make([]SumsRow, 2)
	for i := range rows {
		rows[i] = SumsRow{Treatment: int16(i), Sum: strconv.FormatFloat(sum[i], 'f', 3, 64), Squares: strconv.FormatFloat(squares[i], 'f', 3, 64)}
	}
	by, _ := methodOf(m)
	if err := d.addResults(&out, by, []string{""}, rows, nil, d.arms(nil, []Count{{Exposed: units}, {Treatment: 1, Exposed: units}})); err != nil {
		tb.Fatal(err)
	}
	return out
}

// Without an effect, the heterogeneity test is significant at any analysis in at most 5 % of experiments.
func TestHeterogeneity_isAlwaysValid(t *testing.T) {
	t.Parallel()
	const experiments, looks, step = 100, 20, 200
	random, e := rand.New(rand.NewPCG(1, 2)), newTwoArmExperiment(experiment.Metric{Key: "m", Kind: experiment.MetricMean})
	wrong := 0
	for range experiments {
		var sums [3][2]float64
		for look := int64(1); look <= looks; look++ {
			d, n := NewDesign(e, nil), float64(look*step)
			r := content.Report{Alpha: experiment.DefaultAlpha, Metrics: []content.Metric{{Results: []content.Result{{}, {Comparison: &content.Comparison{}}}}}}
			for i := range sums {
				s := &sums[i]
				s[0], s[1] = s[0]+random.NormFloat64()*math.Sqrt(step), s[1]+random.NormFloat64()*math.Sqrt(step)
				r.Segments = append(r.Segments, content.Segment{Metrics: []content.Metric{compareSums(t, d, look*step, *s, [2]float64{n, n})}})
			}
			p := d.checkHeterogeneity(r)[0].P
			if !p.Defined {
				t.Fatal("the heterogeneity test has no p-value")
			}
			if p.Value < experiment.DefaultAlpha {
				wrong++
				break
			}
		}
	}
	if wrong > experiments/20 {
		t.Errorf("%d of %d experiments differ between segments", wrong, experiments)
	}
}

// The confidence interval for the lift of the average order value has its nominal coverage with 30 buyers per treatment.
func TestCompareRatios_coverage(t *testing.T) {
	t.Parallel()
	const experiments, buyers = 3000, 30
	random := rand.New(rand.NewPCG(3, 4))
	draw := func() sums {
		var x, y, xx, xy, yy int64
		for range buyers {
			orders, paid := 1+random.Int64N(2), int64(0)
			for range orders {
				paid += int64(3000 * math.Exp(random.NormFloat64()))
			}
			x, y, xx, xy, yy = x+paid, y+orders, xx+paid*paid, xy+paid*orders, yy+orders*orders
		}
		return sums{summary: stats.Summary{N: buyers, Sum: float64(x), SumSquares: float64(xx)}, secondary: stats.Summary{Sum: float64(y), SumSquares: float64(yy)}, joint: stats.ExactJoint(buyers, big.NewRat(x, 1), big.NewRat(y, 1), big.NewRat(xx, 1), big.NewRat(xy, 1), big.NewRat(yy, 1))}
	}
	m := experiment.Metric{Kind: experiment.MetricSales, Per: "purchase"}
	by, _ := methodOf(m)
	arms, covered := NewDesign(newTwoArmExperiment(m), nil).arms(nil, nil), 0
	for range experiments {
		c, err := comparePooled(by, m, arms, map[int16]sums{0: draw(), 1: draw()}, arms[0], arms[1]).intervals(experiment.DefaultAlpha)
		if err != nil {
			t.Fatal(err)
		}
		if i := c.Lift; !i.Defined || i.Low <= 0 && i.High >= 0 {
			covered++
		}
	}
	if share := float64(covered) / experiments; share < 0.94 {
		t.Errorf("%.1f %% of the intervals contain the true lift, want at least 94 %%", 100*share)
	}
}

// Each method reaches 80 % power at its stated multiple of the fixed-horizon sample size, with a type I error of at most 5 %.
// XPD_BENCH=stats simulates more experiments.
func TestRules_controlErrorRate(t *testing.T) {
	t.Parallel()
	const one, drift = 80_000, 2.8016 // the fixed-horizon sample size, and the expected z for a power of 80 %
	experiments := 20_000
	if os.Getenv("XPD_BENCH") == "stats" {
		experiments = 1_000_000
	}
	// simulateVerdictRate returns the share of experiments that get a verdict at any of the analyses.
	simulateVerdictRate := func(by func(look int) rule, looks int, times, effect float64) float64 {
		random, bounds, answers := rand.New(rand.NewPCG(5, 6)), make([]float64, looks), 0
		for i := range bounds {
			bounds[i] = zFromP(by(i+1).alpha(experiment.DefaultAlpha, int64(times*one)*int64(i+1)/int64(looks))) * math.Sqrt(float64(i+1))
		}
		for range experiments {
			sum := 0.0
			if slices.ContainsFunc(bounds, func(bound float64) bool {
				sum += random.NormFloat64() + effect*math.Sqrt(times/float64(looks))
				return math.Abs(sum) > bound
			}) {
				answers++
			}
		}
		return float64(answers) / float64(experiments)
	}
	chance := 3 * math.Sqrt(0.8*0.2/float64(experiments))
	for _, c := range []struct {
		name  string
		by    func(int) rule
		looks int
		times float64
	}{
		{"planned_units", func(look int) rule { return equalInformationRule{look, experiment.DefaultAlpha} }, PlannedAnalyses, 1.02},
		{"expected_units", func(int) rule { return sequentialRule{one * 3 / 2, experiment.DefaultAlpha} }, 28, 1.85},
		{"always valid", func(int) rule { return sequentialRule{TunedUnits, experiment.DefaultAlpha} }, 28, 2.25},
	} {
		power, wrong := simulateVerdictRate(c.by, c.looks, c.times, drift), simulateVerdictRate(c.by, c.looks, c.times, 0)
		t.Logf("%-14s %2d analyses, %.2f times the fixed-horizon size: power %.1f %%, type I error %.2f %%", c.name, c.looks, c.times, 100*power, 100*wrong)
		if power < 0.8-chance || wrong > experiment.DefaultAlpha+chance/2 {
			t.Errorf("%s has too little power or too high a type I error", c.name)
		}
	}
	if p := (equalInformationRule{PlannedAnalyses, experiment.DefaultAlpha}).p(pFromZ(2.0141), 0); math.Abs(p-experiment.DefaultAlpha) > 1e-4 { // 2.0141 is the published boundary.
		t.Errorf("p at the last bound = %v", p)
	}
}

// A published result with 90,189 players has a fixed-horizon p of 0.0016. The result is not significant with the default tuning, but is
// significant if the test is tuned to 90,000 expected units.
func TestSequentialRule_isTunedToExpectedUnits(t *testing.T) {
	t.Parallel()
	for expected, want := range map[int64]float64{0: 0.083, 90_000: 0.035} {
		e := newTwoArmExperiment(experiment.Metric{})
		e.ExpectedUnits, e.MaxUnits = expected, 90_000
		if got := NewDesign(e, nil).defaultRule().p(0.001554, 90_189); math.Abs(got-want) > 0.001 {
			t.Errorf("%d expected: p = %v, want %v", expected, got, want)
		}
	}
}
