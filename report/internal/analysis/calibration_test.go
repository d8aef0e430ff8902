package analysis

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"gonum.org/v1/gonum/stat"
	"gonum.org/v1/gonum/stat/distuv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/stats"
)

// The calibration simulates experiments, and analyzes them with the code that decides a report's verdicts. To cover another metric
// option, add a row to listCalibratedMetrics. To cover other data, add a trait to newPopulation and a row to listAwkwardData.

type calibratedMetric struct {
	experiment.Metric

	effect float64  // an effect that a fixed-horizon test detects in roughly 4 of 5 experiments with ordinary data
	quick  []string // the awkward data that the quick version simulates
}

func listCalibratedMetrics() []calibratedMetric {
	type metric = experiment.Metric
	const count, mean, sales, quantile = experiment.MetricCount, experiment.MetricMean, experiment.MetricSales, experiment.MetricQuantile
	const order = experiment.EventPurchase
	return []calibratedMetric{
		{metric{Key: "conversion", Kind: experiment.MetricConversion, Event: order}, 0.18, []string{"mostly zeros, 1:9"}},
		{metric{Key: "retention", Kind: experiment.MetricRetention, Event: "visit", Window: &experiment.Window{FromHours: 24, ToHours: 48}}, 0.18, nil},
		{metric{Key: "funnel", Kind: experiment.MetricFunnel, Event: order, Steps: &experiment.Steps{"cart"}}, 0.18, nil},
		{metric{Key: "count", Kind: count, Event: "click"}, 0.22, []string{"mostly zeros, 1:9"}},
		{metric{Key: "mean", Kind: mean, Event: "load"}, 0.13, []string{"heavy tails, 1:9", "low variance, 24 units"}},
		{metric{Key: "sales", Kind: sales, Event: order}, 0.13, []string{"mostly zeros, 1:9, weight change"}},
		{metric{Key: "discounts", Kind: experiment.MetricDiscounts, Event: order}, 0.13, nil},
		{metric{Key: "capped", Kind: sales, Event: order, Cap: new(40_000.0)}, 0.13, nil},
		{metric{Key: "quantile cap", Kind: sales, Event: order, CapQuantile: 0.99}, 0.13, nil},
		{metric{Key: "CUPED", Kind: sales, Event: order, BaselineDays: 14}, 0.1, []string{"heavy tails, 1:9"}},
		{metric{Key: "per event", Kind: mean, Event: "load", Per: "load"}, 0.13, []string{"many events, 50 units", "heavy tails, 1:9"}},
		{metric{Key: "per visit", Kind: count, Event: "click", Per: "visit"}, 0.25, nil},
		{metric{Key: "capped ratio", Kind: sales, Event: order, Per: order, Cap: new(30_000.0)}, 0.13, nil},
		{metric{Key: "median", Kind: quantile, Event: "load", Quantile: 0.5}, 0.16, []string{"ties", "ties, weight change", "many events, 50 units"}},
		{metric{Key: "p95", Kind: quantile, Event: "load", Quantile: 0.95}, 0.28, []string{"zero values"}},
		{metric{Key: "order quantile", Kind: experiment.MetricOrderQuantile, Event: order, Quantile: 0.75}, 0.18, nil},
		{metric{Key: "distinct", Kind: experiment.MetricDistinct, Event: "view", Property: "product"}, 0.22, nil},
		{metric{Key: "active days", Kind: experiment.MetricActiveDays, Event: "visit"}, 0.22, []string{"many events, 50 units"}},
	}
}

// listAwkwardData returns the data for m in the long version, as arguments of newPopulation.
func listAwkwardData(m calibratedMetric) []string {
	if slices.Contains([]string{"retention", "funnel", "sales", "discounts"}, m.Key) { // Their sums are like those of conversion and mean.
		return []string{"50 units", "mostly zeros, 1:9, weight change"}
	}
	if slices.Contains([]string{"order quantile", "distinct", "active days"}, m.Key) { // Their sums are like those of median and count.
		return []string{"ordinary", "many events, 50 units", "many events, 1:9", "mostly zeros, 1:9, weight change"}
	}
	all := []string{
		"ordinary", "ties", "mostly zeros", "zero values", "heavy tails", "50 units", "1:9", "many events",
		"ties, 50 units", "ties, 1:9", "ties, many events", "ties, weight change", "weight change",
		"mostly zeros, 1:9", "mostly zeros, 1:9, weight change", "mostly zeros, 1:9, 4000 units", "mostly zeros, heavy tails, 1:9",
		"heavy tails, 50 units", "heavy tails, 1:9", "heavy tails, 9:1", "many events, 50 units", "many events, heavy tails, 1:9",
		"low variance, 24 units", "low variance, 200 units", "low variance, 1:9", "constant, 200 units",
	}
	return slices.DeleteFunc(all, m.ignores)
}

// ignores reports whether the traits concern the values of events, which m does not read.
func (m calibratedMetric) ignores(traits string) bool {
	isAboutValues := slices.ContainsFunc([]string{"ties", "heavy tails", "zero values", "low variance"}, func(trait string) bool { return strings.Contains(traits, trait) })
	return isAboutValues && (m.Kind.Traits().Share || m.Kind == experiment.MetricCount || m.Kind.Traits().Distinct != 0)
}

func isLongCalibration() bool { return os.Getenv("XPD_BENCH") == "stats" }

// countExperiments returns how many experiments to simulate for one case. Methods with several analyses take longer.
func countExperiments(method testMethod) int {
	if method.experiments > 0 {
		return method.experiments
	}
	once, repeatedly := 300, 30
	if isLongCalibration() {
		once, repeatedly = 1000, 100
	}
	if method.name == "fixed horizon" {
		return once
	}
	return repeatedly
}

// outcomes are the outcomes of the experiments of one case.
type outcomes []outcome

// simulate runs the experiments of one case with two treatments.
func simulate(t *testing.T, m experiment.Metric, method testMethod, p population, effect float64, truth trueEffect) outcomes {
	t.Helper()
	return simulateWith(t, method, p, effect, func(units []sampledUnit) outcome {
		o := runExperiment(t, m, method, units, truth)
		if m.Kind.Traits().Quantile && truth == nil {
			o.textbookZ = computeQuantileZ(t, m, units)
		}
		return o
	})
}

// simulateWith calls run for each experiment of one case, with a seed that depends on the name of the test.
func simulateWith(t *testing.T, method testMethod, p population, effect float64, run func([]sampledUnit) outcome) outcomes {
	t.Helper()
	seed := fnv.New64()
	fmt.Fprint(seed, t.Name(), effect)
	random, out := rand.New(rand.NewPCG(seed.Sum64(), 1)), make(outcomes, countExperiments(method))
	for i := range out {
		if out[i] = run(p.drawUnits(random, effect)); !out[i].isTested && out[i].reason == "" {
			t.Fatal("an experiment has no p-value, and the report does not say why")
		}
	}
	return out
}

func (all outcomes) count(matches func(outcome) bool) (n float64) {
	for _, o := range all {
		if matches(o) {
			n++
		}
	}
	return n
}

// checkRate fails if errors are more frequent than level, beyond the simulation error. It returns the rate for the log.
func (all outcomes) checkRate(t *testing.T, name string, level float64, isError func(outcome) bool) string {
	t.Helper()
	const chance = 1e-4 // that a correct method fails one check; the long version has thousands of checks
	errors, total := all.count(isError), float64(len(all))
	if errors > 0 && (distuv.Binomial{N: total, P: level}).Survival(errors-1) < chance {
		t.Errorf("%s: %.1f %% of %d experiments, want at most %g %%", name, 100*errors/total, len(all), 100*level)
	}
	return fmt.Sprintf("%s %.1f", name, 100*errors/total)
}

func (all outcomes) describeUntested() string {
	return fmt.Sprintf("untested %.1f", 100*all.count(func(o outcome) bool { return !o.isTested })/float64(len(all)))
}

// checkPower fails if the share of the experiments with a verdict is below the share of a textbook test, beyond the simulation error
// and a known loss. It also fails if more than 1 % of the experiments are not tested.
func (all outcomes) checkPower(t *testing.T, loss float64, hasVerdict, hasTextbookVerdict func(outcome) bool) {
	t.Helper()
	total := float64(len(all))
	power, textbook := all.count(hasVerdict)/total, all.count(hasTextbookVerdict)/total
	t.Logf("%s power %.1f textbook %.1f", t.Name(), 100*power, 100*textbook)
	if tolerance := 3 * math.Sqrt(textbook*(1-textbook)/total); power < max(textbook-loss-tolerance, 0.5) {
		t.Errorf("the power is %.1f %%, but a textbook test has %.1f %%", 100*power, 100*textbook)
	}
	if untested := all.count(func(o outcome) bool { return !o.isTested }); untested > total/100 {
		t.Errorf("%g of %g experiments have no p-value", untested, total)
	}
}

// computeSE returns the standard deviation of the estimates.
func (all outcomes) computeSE() float64 {
	var estimates []float64
	for _, o := range all {
		estimates = append(estimates, o.estimate.Value)
	}
	return stat.StdDev(estimates, nil)
}

// False positives, false pauses and the coverage of the intervals meet their stated levels. XPD_BENCH=stats simulates every metric
// with all awkward data.
func TestCalibration_errorRates(t *testing.T) {
	t.Parallel()
	for _, m := range listCalibratedMetrics() {
		data, multiple := m.quick, 30
		if isLongCalibration() {
			data, multiple = listAwkwardData(m), 200
		}
		for _, traits := range data {
			t.Run(m.Key+"/"+traits, func(t *testing.T) {
				t.Parallel()
				p := newPopulation(traits)
				truth := computeTrueEffect(m.Metric, p, p.effect, multiple*p.units)
				for _, method := range listTestMethods() {
					t.Run(method.name, func(t *testing.T) { checkErrorRates(t, m.Metric, method, p, truth) })
				}
			})
		}
	}
}

func checkErrorRates(t *testing.T, m experiment.Metric, method testMethod, p population, truth trueEffect) {
	t.Helper()
	const alpha, pauseAlpha = experiment.DefaultAlpha, 0.01
	same, different := simulate(t, m, method, p, 0, noEffect), simulate(t, m, method, p, p.effect, truth)
	t.Log(t.Name(), strings.Join([]string{
		same.checkRate(t, "false verdicts", alpha, func(o outcome) bool { return o.better || o.worse }),
		same.checkRate(t, "better", alpha/2, func(o outcome) bool { return o.better }),
		same.checkRate(t, "worse", alpha/2, func(o outcome) bool { return o.worse }),
		same.checkRate(t, "paused", pauseAlpha, func(o outcome) bool { return o.paused }),
		same.checkRate(t, "imbalanced", stats.SRMThreshold, func(o outcome) bool { return o.imbalanced }),
		same.checkRate(t, "missed zero", alpha, func(o outcome) bool { return o.missedDifference || o.missedLift }),
		different.checkRate(t, "missed difference", alpha, func(o outcome) bool { return o.missedDifference }),
		different.checkRate(t, "missed lift", alpha, func(o outcome) bool { return o.missedLift }),
		same.describeUntested(),
		fmt.Sprintf("adjusted %.1f", 100*same.count(func(o outcome) bool { return o.isAdjusted })/float64(len(same))),
	}, ", "))
}

// With ordinary data, every experiment is tested, and the power is that of a z-test on the same data. The z-test knows the true
// standard error, except that of a quantile, for which no real test comes close.
func TestCalibration_power(t *testing.T) {
	t.Parallel()
	for _, m := range listCalibratedMetrics() {
		for _, method := range listTestMethods() {
			if !isLongCalibration() && (m.quick == nil || method.name != "fixed horizon") {
				continue
			}
			t.Run(m.Key+"/"+method.name, func(t *testing.T) {
				t.Parallel()
				all := simulate(t, m.Metric, method, newPopulation("ordinary"), m.scaleEffect(method), nil)
				se := all.computeSE()
				all.checkPower(t, 0, func(o outcome) bool { return o.better }, func(o outcome) bool { return cmp.Or(o.textbookZ, o.estimate.Value/se) > method.critical })
			})
		}
	}
}

// A constant 1 against a constant 30 is detected in both directions, although neither treatment has any variance.
func TestCalibration_constants(t *testing.T) {
	t.Parallel()
	for _, m := range listCalibratedMetrics() {
		for _, method := range listTestMethods() {
			for _, higher := range []int16{0, 1} {
				units := make([]sampledUnit, 100)
				for i := range units {
					units[i] = constantUnit(m.Metric, int16(i%2), int16(i%2) == higher)
				}
				o := runExperiment(t, m.Metric, method, units, nil)
				if o.better != (higher == 1) || o.worse != (higher == 0) || o.paused != o.worse {
					t.Errorf("%s, %s, higher values in treatment %d: %+v", m.Key, method.name, higher, o)
				}
			}
		}
	}
}

// constantUnit returns a unit whose value for m is 30 or 1. For a proportion, the unit converts or does not.
func constantUnit(m experiment.Metric, cell int16, isHigh bool) sampledUnit {
	u := sampledUnit{cell: cell, values: []int64{1}, visits: 1}
	switch {
	case m.Kind.Traits().Share && !isHigh:
		u.values = nil
	case (m.Kind == experiment.MetricCount || m.Kind.Traits().Distinct != 0) && isHigh:
		for v := int64(2); v <= 30; v++ {
			u.values = append(u.values, v)
		}
	case isHigh:
		u.values[0] = 30
	}
	return u
}

func TestCalibration_coversEveryKind(t *testing.T) {
	t.Parallel()
	for _, kind := range experiment.MetricKinds() {
		if !slices.ContainsFunc(listCalibratedMetrics(), func(m calibratedMetric) bool { return m.Kind == kind.Kind }) {
			t.Errorf("listCalibratedMetrics has no metric of the kind %s", kind.Kind)
		}
	}
}

// calibrationPlan selects the cases for a test other than that of a goal.
type calibrationPlan struct {
	metrics []string // the keys of the metrics of the long version
	data    []string // the data of the long version
	quick   []string // the cases of the quick version, such as "mean/ties"
	isPower bool     // the quick version has too few experiments with the sequential methods to measure the power
}

// run calls check for each case and test method. Data with a history get the automatic adjustment.
func (plan calibrationPlan) run(t *testing.T, check func(t *testing.T, m calibratedMetric, method testMethod, p population)) {
	t.Helper()
	for _, m := range listCalibratedMetrics() {
		for _, traits := range plan.data {
			name := m.Key + "/" + traits
			if !slices.Contains(plan.quick, name) && (!isLongCalibration() || !slices.Contains(plan.metrics, m.Key) || m.ignores(traits)) {
				continue
			}
			for _, method := range listTestMethods() {
				if plan.isPower && !isLongCalibration() && method.name != "fixed horizon" {
					continue
				}
				t.Run(name+"/"+method.name, func(t *testing.T) {
					t.Parallel()
					p := newPopulation(traits)
					method.isAdjusted = p.withHistory > 0
					check(t, m, method, p)
				})
			}
		}
	}
}

// scaleEffect returns an effect that the method detects in roughly 4 of 5 experiments with ordinary data.
func (m calibratedMetric) scaleEffect(method testMethod) float64 {
	return m.effect * (method.critical + 0.84) / 2.8
}
