package analysis

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"gonum.org/v1/gonum/stat"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/regression"
)

const maxCovariates = 7

// covariates are the covariates of a unit. A metric uses the first CountCovariates of them.
type covariates [maxCovariates]float64

// newCovariates corresponds to eventsql.CovariatesSQL.
func newCovariates(recent, events, amount, denominators float64) covariates {
	amount = min(max(amount, -2e9), 2e9)
	return covariates{recent, min(events, 1), events, math.Floor(math.Sqrt(events * 10_000)), amount, math.Floor(math.Sqrt(max(amount, 0) * 100)), denominators}
}

func (u sampledUnit) computeCovariates() covariates {
	var amount int64
	for _, v := range u.valuesBefore {
		amount += v
	}
	return newCovariates(float64(u.recent), float64(len(u.valuesBefore)), float64(amount), float64(u.visitsBefore))
}

// historyTotals adds up the first count covariates of the units of one cell.
type historyTotals struct {
	count                      int
	sums, withValue, withOther covariates
	products                   [maxCovariates]covariates
}

func (h *historyTotals) add(z covariates, value, other float64) {
	for i, a := range z[:h.count] {
		if a == 0 {
			continue
		}
		h.sums[i], h.withValue[i], h.withOther[i] = h.sums[i]+a, h.withValue[i]+a*value, h.withOther[i]+a*other
		for j := i; j < h.count; j++ {
			h.products[i][j] += a * z[j]
		}
	}
}

func (h *historyTotals) listMoments() []float64 {
	moments := append([]float64{}, h.sums[:h.count]...)
	for _, p := range regression.Pairs(h.count) {
		moments = append(moments, h.products[p[0]][p[1]])
	}
	return moments
}

func (h *historyTotals) format() HistorySums {
	format := func(numbers []float64) (texts []string) {
		for _, n := range numbers {
			texts = append(texts, formatSum(n))
		}
		return texts
	}
	return HistorySums{Moments: format(h.listMoments()), WithValue: format(h.withValue[:h.count]), WithOther: format(h.withOther[:h.count])}
}

func formatSum(n float64) string { return strconv.FormatFloat(n, 'f', -1, 64) }

// With the automatic adjustment, false positives, false pauses and the coverage of the intervals meet their stated levels.
func TestCalibration_adjustedErrorRates(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, m calibratedMetric, method testMethod, p population) {
		t.Helper()
		units := 30_000
		if isLongCalibration() {
			units = 400_000 // The adjusted intervals are narrow, so the true effect must be precise.
		}
		checkErrorRates(t, m.Metric, method, p, computeTrueEffect(m.Metric, p, p.effect, units))
	}
	calibrationPlan{
		metrics: []string{"conversion", "mean", "capped", "per event", "per visit"},
		data: []string{
			"history", "history, new visitors", "history, unrelated, 200 units", "history, 50 units", "history, 200 units", "history, 1:9",
			"history, loyal, 9:1", "history, mostly zeros, 4000 units", "history, heavy tails", "history, heavy tails, 1:9",
			"history, many events, 200 units", "history, weight change",
		},
		quick: []string{"conversion/history, 200 units", "per visit/history, 200 units"},
	}.run(t, check)
	calibrationPlan{
		metrics: []string{"funnel", "count", "quantile cap", "capped ratio", "distinct", "active days"},
		data:    []string{"history, 200 units, weight change"},
		quick:   []string{"funnel/history, 200 units, weight change", "quantile cap/history, 200 units, weight change"},
	}.run(t, check)
}

func TestCalibration_adjustedGuardrails(t *testing.T) {
	t.Parallel()
	calibrationPlan{
		metrics: []string{"conversion", "mean", "per event"}, data: []string{"history, 200 units", "history, loyal, 1:9", "history, low variance, 200 units"},
	}.run(t, checkGuardrailErrorRates)
}

func TestCalibration_adjustedHeterogeneity(t *testing.T) {
	t.Parallel()
	calibrationPlan{metrics: []string{"conversion", "mean", "per event"}, data: []string{"history"}}.run(t, checkHeterogeneityErrorRates)
}

// Two cases get enough experiments to show a small excess of false positives. In the planned run, often only the last analysis has enough
// units for the adjustment. That analysis is then less correlated with the earlier analyses than their sizes suggest.
func TestCalibration_preciseAdjustedLevel(t *testing.T) {
	t.Parallel()
	if !isLongCalibration() {
		t.Skip("make bench-stats runs this test")
	}
	methods := listTestMethods()
	for _, c := range []struct {
		metric experiment.Metric
		method testMethod
		traits string
	}{
		{experiment.Metric{Key: "conversion", Kind: experiment.MetricConversion, Event: "signup"}, methods[0], "history"},
		{experiment.Metric{Key: "mean", Kind: experiment.MetricMean, Event: "load"}, methods[1], "history, loyal, 240 units"},
	} {
		c.method.isAdjusted, c.method.experiments = true, 10_000
		all := simulate(t, c.metric, c.method, newPopulation(c.traits), 0, noEffect)
		t.Log(c.metric.Key, c.method.name, all.checkRate(t, "false verdicts", experiment.DefaultAlpha, func(o outcome) bool { return o.better || o.worse }))
	}
}

// If only the last analysis of a planned run is adjusted, the analysis needs a higher z.
func TestPlan_allowsForLateAdjustment(t *testing.T) {
	t.Parallel()
	d := NewDesign(newTwoArmExperiment(experiment.Metric{}), nil)
	computeBound := func(earlier, last bool) float64 {
		describe := func(number int, isRegressed bool) testSpec {
			spec := testSpec{stage: stage{number: number}, information: float64(number), isRegressed: isRegressed}
			if isRegressed {
				spec.reduction = 0.6
			}
			return spec
		}
		specs := []testSpec{describe(1, earlier), describe(2, earlier), describe(3, earlier)}
		return zFromP(d.ruleAt(describe(4, last), specs).alpha(experiment.DefaultAlpha, 0))
	}
	if plain, adjusted, late := computeBound(false, false), computeBound(true, true), computeBound(false, true); plain != adjusted || late < plain+0.05 {
		t.Errorf("the last bound is %v without the adjustment, %v with it, and %v if it starts late", plain, adjusted, late)
	}
}

// A guardrail allows for rare losses, even if the history predicts almost all of the variance.
func TestAdjustment_guardrailAllowsForRareLosses(t *testing.T) {
	t.Parallel()
	units := make([]sampledUnit, 1000)
	for i := range units {
		if units[i] = (sampledUnit{cell: int16(i / 900), visitsBefore: 1}); i%5 < 2 {
			units[i].valuesBefore = []int64{1}
		}
		if i%250 != 0 { // Four of the control's 360 subscribers leave, and none of the treatment's 40.
			units[i].values = units[i].valuesBefore
		}
	}
	method := listTestMethods()[0]
	method.isAdjusted = true
	// If the treatment lost 5 % of its subscribers, all 40 would stay in 13 % of the experiments.
	for margin, want := range map[float64]bool{0.04: false, 0.15: true} {
		m := experiment.Metric{Key: "renewed", Kind: experiment.MetricConversion, Event: "renewal", Guardrail: true, Margin: margin}
		if o := runExperiment(t, m, method, units, nil); !o.isAdjusted || o.isWithinMargin != want {
			t.Errorf("a margin of %v: %+v", margin, o)
		}
	}
}

// The adjusted estimates vary less than the plain estimates of the same experiments, by the share that the reports state. The power is
// that of a z-test that knows the standard error of the adjusted estimates.
func TestCalibration_adjustedPower(t *testing.T) {
	t.Parallel()
	calibrationPlan{
		metrics: []string{"conversion", "funnel", "mean", "capped", "per event", "per visit"}, data: []string{"history", "history, weight change"},
		quick: []string{"per event/history", "conversion/history, weight change"}, isPower: true,
	}.run(t, func(t *testing.T, m calibratedMetric, method testMethod, p population) {
		t.Helper()
		var plain, reductions []float64
		all := simulateWith(t, method, p, 0.85*m.scaleEffect(method), func(units []sampledUnit) (o outcome) {
			var c *content.Comparison
			for _, r := range method.readReports(t, newTwoArmExperiment(m.Metric), units) {
				o.observe(r, r.Metrics[0], nil)
				c = r.Metrics[0].Results[1].Comparison
			}
			if c.Adjusted == nil {
				t.Fatal("the effect is not adjusted")
			}
			plain, reductions = append(plain, c.Difference.Estimate.Value), append(reductions, c.Adjusted.Reduction.Value)
			return o
		})
		se := all.computeSE()
		all.checkPower(t, 0, func(o outcome) bool { return o.better }, func(o outcome) bool { return o.estimate.Value/se > method.critical })
		stated, actual := stat.Mean(reductions, nil), 1-se*se/stat.Variance(plain, nil)
		t.Logf("%s stated reduction %.1f actual %.1f", t.Name(), 100*stated, 100*actual)
		if tolerance := 4 * 2 * math.Sqrt(stated/float64(len(all))) * (1 - stated); math.Abs(actual-stated) > tolerance { // four standard errors
			t.Errorf("the reports state %.1f %% less variance, but the estimates have %.1f %% less", 100*stated, 100*actual)
		}
	})
}

// If the adjustment is useless or unreliable, the verdict is exactly that of a run without the adjustment.
func TestAdjustment_fallsBackToPlainEstimate(t *testing.T) {
	t.Parallel()
	for _, traits := range []string{"history, 50 units", "history, mostly zeros, 1:9", "history, unrelated, 4000 units", "ordinary"} {
		units := newPopulation(traits).drawUnits(rand.New(rand.NewPCG(1, 2)), 0.1)
		for _, m := range listCalibratedMetrics() {
			method := listTestMethods()[0]
			want := runExperiment(t, m.Metric, method, units, noEffect)
			method.isAdjusted = true
			if got := runExperiment(t, m.Metric, method, units, noEffect); got != want {
				t.Errorf("%s, %s: %+v, want %+v", m.Key, traits, got, want)
			}
		}
	}
}

// Every metric except a quantile is adjusted, and keeps its observed values.
func TestAdjustment_keepsObservedValues(t *testing.T) {
	t.Parallel()
	units := newPopulation("history").drawUnits(rand.New(rand.NewPCG(1, 2)), 0.1)
	for _, m := range listCalibratedMetrics() {
		var results []content.Result
		for _, isAdjusted := range []bool{false, true} {
			method := listTestMethods()[0]
			method.isAdjusted = isAdjusted
			for _, r := range method.readReports(t, newTwoArmExperiment(m.Metric), units) {
				results = append(results, r.Metrics[0].Results[1])
			}
		}
		plain, adjusted := results[0], results[1]
		if plain.Value != adjusted.Value || plain.Comparison.Difference != adjusted.Comparison.Difference || plain.Comparison.P != adjusted.Comparison.P {
			t.Errorf("%s: the adjustment changes the observed values from %+v to %+v", m.Key, plain, adjusted)
		}
		if a := adjusted.Comparison.Adjusted; (a == nil) != m.Kind.Traits().Quantile {
			t.Errorf("%s has the adjusted effect %+v", m.Key, a)
		} else if a != nil && math.Abs(1000/float64(1000+a.UnitsSaved)-(1-a.Reduction.Value)) > 0.001 && m.Per == "" {
			t.Errorf("%s: %d units saved do not match %v less variance", m.Key, a.UnitsSaved, a.Reduction)
		}
	}
}
