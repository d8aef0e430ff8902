package analysis

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"gonum.org/v1/gonum/stat"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

func listBreakdownData() []string {
	return []string{
		"ordinary", "ties", "mostly zeros", "heavy tails", "50 units", "1:9", "many events", "weight change",
		"mostly zeros, 1:9, 4000 units", "heavy tails, 1:9", "many events, 200 units",
	}
}

// newFactorialExperiment returns an experiment with two factors. The first has two levels, and the second has the given number.
func newFactorialExperiment(m experiment.Metric, levels int) experiment.Experiment {
	e := experiment.Experiment{Run: &experiment.Run{}}
	e.Metrics, e.Factors = []experiment.Metric{m}, []experiment.Factor{{Name: "first"}, {Name: "second"}}
	for i, n := range []int{2, levels} {
		for level := range n {
			e.Factors[i].Levels = append(e.Factors[i].Levels, experiment.IntValue(int64(level)))
		}
	}
	for no := range 2 * levels {
		values := map[string]experiment.Value{"first": e.Factors[0].Levels[no/levels], "second": e.Factors[1].Levels[no%levels]}
		e.Treatments = append(e.Treatments, experiment.Treatment{No: int16(no), Key: strconv.Itoa(no), Control: no == 0, Weight: 1, Values: values})
	}
	return e
}

// runFactorial analyzes the units as a report does. difference is the true effect of the first factor, if it is known.
func runFactorial(tb testing.TB, e experiment.Experiment, method testMethod, units []sampledUnit, difference stats.Number) (out outcome) {
	tb.Helper()
	observe := func(m content.Metric) {
		out.isTested, out.reason = false, cmp.Or(m.Problem, m.FactorsUntestable)
		for i, f := range m.Factors {
			out.factors[i] = out.factors[i] || f.P.Defined && f.P.Value < e.Alpha()
			if effect := f.Contrasts[0].Difference; i == 0 {
				out.isTested, out.estimate, out.missedDifference = f.P.Defined, effect.Estimate, out.missedDifference || misses(effect.Interval, difference)
			}
		}
	}
	for d, r := range method.readReports(tb, e, units) {
		for _, a := range r.Analyses { // The user has seen the effects of each analysis when it was the latest.
			if err := d.addFactorEffects(&a.Metrics[0]); err != nil {
				tb.Fatal(err)
			}
			observe(a.Metrics[0])
		}
		observe(r.Metrics[0])
	}
	return out
}

// The main effects and the interaction meet their level if no factor has an effect, and if only the first factor has one.
func TestCalibration_factorialErrorRates(t *testing.T) {
	t.Parallel()
	calibrationPlan{
		metrics: []string{"conversion", "count", "mean", "per event"},
		data:    append(listBreakdownData(), "3 levels, 200 units", "3 levels, heavy tails, 1:9"),
		quick:   []string{"per event/many events, 200 units", "conversion/50 units"},
	}.run(t, func(t *testing.T, m calibratedMetric, method testMethod, p population) {
		t.Helper()
		const alpha = experiment.DefaultAlpha
		p.levels = max(p.levels, 2)
		e, units := newFactorialExperiment(m.Metric, p.levels), 20_000
		if isLongCalibration() {
			units = 100_000
		}
		difference, _ := computeTrueEffect(m.Metric, p, p.effect, units)(nil)
		run := func(units []sampledUnit) outcome { return runFactorial(t, e, method, units, difference) }
		same, different := simulateWith(t, method, p, 0, run), simulateWith(t, method, p, p.effect, run)
		isSignificant := func(effect int) func(outcome) bool { return func(o outcome) bool { return o.factors[effect] } }
		t.Log(t.Name(), strings.Join([]string{
			same.checkRate(t, "first", alpha, isSignificant(0)),
			same.checkRate(t, "second", alpha, isSignificant(1)),
			same.checkRate(t, "interaction", alpha, isSignificant(2)),
			different.checkRate(t, "second beside an effect", alpha, isSignificant(1)),
			different.checkRate(t, "interaction beside an effect", alpha, isSignificant(2)),
			different.checkRate(t, "missed difference", alpha, func(o outcome) bool { return o.missedDifference }),
			same.describeUntested(),
		}, ", "))
	})
}

func TestCalibration_factorialPower(t *testing.T) {
	t.Parallel()
	calibrationPlan{
		metrics: []string{"conversion", "count", "mean", "per event"}, data: []string{"ordinary"}, quick: []string{"mean/ordinary"}, isPower: true,
	}.run(t, func(t *testing.T, m calibratedMetric, method testMethod, p population) {
		t.Helper()
		p.levels = 2
		e := newFactorialExperiment(m.Metric, p.levels)
		all := simulateWith(t, method, p, m.scaleEffect(method), func(units []sampledUnit) outcome { return runFactorial(t, e, method, units, stats.Number{}) })
		se := all.computeSE()
		all.checkPower(t, 0, func(o outcome) bool { return o.factors[0] }, func(o outcome) bool { return o.estimate.Value/se > method.critical })
	})
}

// runBreakdown analyzes the units as a report with a breakdown does.
func runBreakdown(tb testing.TB, m experiment.Metric, method testMethod, units []sampledUnit) (out outcome) {
	tb.Helper()
	for _, r := range method.readReports(tb, newTwoArmExperiment(m), units) {
		d := r.Differing[0]
		out.differs, out.isTested, out.reason = out.differs || d.P.Defined && d.P.Value < r.Alpha, d.P.Defined, d.Untestable
		for i, s := range r.Segments {
			out.bySegment[i] = s.Metrics[0].Results[1].Comparison.Difference.Estimate
		}
	}
	return out
}

// The heterogeneity test meets its level for unlike segments without an effect, and for segments with the same effect.
func TestCalibration_heterogeneityErrorRates(t *testing.T) {
	t.Parallel()
	calibrationPlan{
		metrics: []string{"conversion", "mean", "CUPED", "per event", "median"}, data: listBreakdownData(),
		quick: []string{"mean/many events, 200 units"},
	}.run(t, checkHeterogeneityErrorRates)
}

func checkHeterogeneityErrorRates(t *testing.T, m calibratedMetric, method testMethod, p population) {
	t.Helper()
	run := func(units []sampledUnit) outcome { return runBreakdown(t, m.Metric, method, units) }
	p.segments = true
	common := simulateWith(t, method, p, p.effect, run)
	p.isUnlike = true
	none := simulateWith(t, method, p, 0, run)
	differs := func(o outcome) bool { return o.differs }
	t.Log(t.Name(), strings.Join([]string{
		none.checkRate(t, "no effect", experiment.DefaultAlpha, differs),
		common.checkRate(t, "common effect", experiment.DefaultAlpha, differs),
		common.describeUntested(),
	}, ", "))
}

// The effect is 0 in the largest segment, and large in the others. The textbook test is Cochran's Q with the true standard errors.
func TestCalibration_heterogeneityPower(t *testing.T) {
	t.Parallel()
	calibrationPlan{
		metrics: []string{"conversion", "mean", "per event"}, data: []string{"ordinary"}, quick: []string{"conversion/ordinary"}, isPower: true,
	}.run(t, func(t *testing.T, m calibratedMetric, method testMethod, p population) {
		t.Helper()
		p.segments, p.sparesFirstSegment = true, true
		effect, isFixed := 2.2*m.effect, method.name == "fixed horizon"
		if !isFixed {
			effect *= 1.6
		}
		all := simulateWith(t, method, p, effect, func(units []sampledUnit) outcome { return runBreakdown(t, m.Metric, method, units) })
		var estimates [3]stats.Estimate
		for i := range estimates {
			var differences []float64
			for _, o := range all {
				differences = append(differences, o.bySegment[i].Value)
			}
			estimates[i].SE = figure.Of(stat.StdDev(differences, nil))
		}
		loss := 0.0
		if m.Per != "" && !isFixed {
			loss = 0.2 // A ratio has few degrees of freedom in a small segment, which costs power at the far boundary of the always-valid test.
		}
		all.checkPower(t, loss, func(o outcome) bool { return o.differs }, func(o outcome) bool {
			for i := range estimates {
				estimates[i].Value = o.bySegment[i]
			}
			q := stats.Heterogeneous(estimates[:]).Test
			if !isFixed {
				q.P.Value = stats.Watched(q.Statistic.Value, q.DF, int64(p.units))
			}
			return q.P.Value < experiment.DefaultAlpha
		})
	})
}

// A segment whose treatments have exactly the same value counts in the heterogeneity test.
func TestHeterogeneity_countsASegmentWithoutADifference(t *testing.T) {
	t.Parallel()
	units := make([]sampledUnit, 400)
	for i := range units {
		u := sampledUnit{cell: int16(i % 2), segment: int8(i / 200)}
		if i%200 < 20 || u.segment == 1 && u.cell == 1 && i%200 < 160 {
			u.values = []int64{1}
		}
		units[i] = u
	}
	if o := runBreakdown(t, listCalibratedMetrics()[0].Metric, listTestMethods()[0], units); !o.differs {
		t.Errorf("effects of 0 and 70 percentage points do not differ: %+v", o)
	}
}

// After the last planned analysis, a factor that was significant keeps its rule, and the other factor needs far more evidence.
func TestFactors_afterThePlan(t *testing.T) {
	t.Parallel()
	e := newFactorialExperiment(listCalibratedMetrics()[0].Metric, 2)
	var units []sampledUnit
	for _, buyers := range [][4]int{{20, 20, 60, 60}, {34, 57, 36, 59}} { // of 100 units per treatment, during and after the plan
		for i := range 400 {
			u := sampledUnit{cell: int16(i % 4)}
			if i/4*37%100 < buyers[i%4] {
				u.values = []int64{1}
			}
			units = append(units, u)
		}
	}
	method := listTestMethods()[1]
	configure := method.configure
	method.configure = func(e *experiment.Experiment, units int64) { configure(e, units); e.PlannedUnits = units / 2 }
	for _, r := range method.readReports(t, e, units) {
		if f := r.Metrics[0].Factors; f[0].P.Value > 1e-5 || f[1].P.Value < r.Alpha {
			t.Errorf("the p-values are %v and %v, want only the first factor to be significant", f[0].P, f[1].P)
		}
	}
}

func TestFactors_sayWhyTheyHaveNoTest(t *testing.T) {
	t.Parallel()
	for _, m := range listCalibratedMetrics() {
		for _, size := range []int{20, 400} { // too few units, and constant values
			units := make([]sampledUnit, size)
			for i := range units {
				units[i] = constantUnit(m.Metric, int16(i%4), i%2 == 1)
			}
			for _, r := range listTestMethods()[0].readReports(t, newFactorialExperiment(m.Metric, 2), units) {
				isTested := slices.ContainsFunc(r.Metrics[0].Factors, func(f content.FactorEffect) bool { return f.P.Defined })
				if notes := strings.Join(r.Notes(r.Metrics[0]), "\n"); isTested || !strings.Contains(notes, "no verdict for the factors: ") {
					t.Errorf("%s with %d units is tested: %t, and has the notes %q", m.Key, size, isTested, notes)
				}
			}
		}
	}
}
