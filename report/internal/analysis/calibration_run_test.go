package analysis

import (
	"cmp"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/autopause"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// testMethod is a way to run an experiment and to look at its results.
type testMethod struct {
	name      string
	configure func(e *experiment.Experiment, units int64)
	reports   int64   // the number of reports that the user reads, at equal steps of units
	critical  float64 // the z that is significant at the end, for data that are exactly normal

	isAdjusted  bool // the run has the automatic adjustment
	experiments int  // if set, the number of experiments to simulate for one case
}

func listTestMethods() []testMethod {
	stop := func(e *experiment.Experiment, units int64) {
		e.Run.StoppedAt = timeOfUnit(units).Add(30 * 24 * time.Hour)
	}
	return []testMethod{
		{name: "fixed horizon", configure: func(e *experiment.Experiment, units int64) { stop(e, units); e.FixedHorizon = true }, reports: 1, critical: 1.960},
		{name: "planned", configure: func(e *experiment.Experiment, units int64) { stop(e, units); e.PlannedUnits = units }, reports: 1, critical: 2.014},
		{name: "always valid", configure: func(e *experiment.Experiment, units int64) { e.ExpectedUnits = units }, reports: 10, critical: 3.035},
	}
}

// outcome says what a user has seen in any report or interim analysis of one experiment.
type outcome struct {
	better, worse, paused        bool
	imbalanced                   bool    // the pre-experiment balance check would fail on these data
	missedDifference, missedLift bool    // an interval did not contain the true effect
	isWithinMargin               bool    // a guardrail was within its margin
	differs                      bool    // the effect differed between the segments
	factors                      [3]bool // the main effects of two factors, and their interaction, were significant

	isTested  bool            // the last analysis has a p-value
	reason    string          // why the last analysis has no p-value
	estimate  stats.Number    // the difference at the last analysis
	bySegment [3]stats.Number // the same difference in each segment

	isAdjusted bool    // the last analysis has an adjusted effect
	textbookZ  float64 // only for the power of a quantile
}

// trueEffect returns the effect in the whole population, for the cap that a report states. A nil trueEffect is unknown.
type trueEffect func(limit *float64) (difference, lift stats.Number)

func noEffect(*float64) (difference, lift stats.Number) { return figure.Of(0), figure.Of(0) }

// runExperiment analyzes the units as a report does.
func runExperiment(tb testing.TB, m experiment.Metric, method testMethod, units []sampledUnit, truth trueEffect) (out outcome) {
	tb.Helper()
	e := newTwoArmExperiment(m)
	guarded := e
	m.Guardrail, m.OnHarm = true, experiment.OnHarmPause
	guarded.State, guarded.Metrics = experiment.StateRunning, []experiment.Metric{m}
	for d, r := range method.readReports(tb, e, units) {
		for _, a := range r.Analyses {
			for _, goal := range a.Metrics {
				out.observe(r, goal, truth)
			}
		}
		out.observe(r, r.Metrics[0], truth)
		if !m.Kind.Traits().Quantile && m.BaselineDays == 0 {
			out.imbalanced = out.imbalanced || checkPreExposure(d, r.Metrics[0]).Alarm
		}
		out.paused = out.paused || len(autopause.Harms(guarded, r)) > 0
	}
	return out
}

// readReports runs e with the method, and yields each report that the user reads. Units in several segments get a breakdown.
func (method testMethod) readReports(tb testing.TB, e experiment.Experiment, units []sampledUnit) iter.Seq2[*Design, content.Report] {
	tb.Helper()
	source, size := newSampleSource(units), int64(len(units))
	method.configure(&e, size)
	e.Run.Method.IsAdjusted = method.isAdjusted
	source.method = e.Run.Method
	interim, err := ComputeInterimAnalyses(tb.Context(), source, e, Interim{}, e.Run.StoppedAt)
	if err != nil {
		tb.Fatal(err)
	}
	hasSegments := slices.ContainsFunc(units, func(u sampledUnit) bool { return u.segment > 0 })
	return func(yield func(*Design, content.Report) bool) {
		for i := range method.reports {
			if !yield(evaluateSource(tb, e, source.Through(timeOfUnit(size*(i+1)/method.reports), time.Time{}), interim, hasSegments)) {
				return
			}
		}
	}
}

// evaluateSource returns the report of e. The design has no weights, so there is no sample ratio mismatch that could hide a verdict.
func evaluateSource(tb testing.TB, e experiment.Experiment, s Source, interim Interim, hasSegments bool) (*Design, content.Report) {
	tb.Helper()
	d, r := NewDesign(e, nil), content.Report{Alpha: e.Alpha()}
	if d.isStopped() {
		r.StoppedAt = &e.Run.StoppedAt
	}
	arms, err := d.ReadArms(tb.Context(), s)
	if err == nil {
		for i, a := range arms {
			r.Treatments = append(r.Treatments, content.Treatment{Treatment: a.Key, Control: a.Control, Exposed: ExposedOf(arms[i : i+1])})
		}
		r.Metrics, err = d.measureAll(tb.Context(), s, arms)
	}
	if err == nil {
		err = d.applyPlan(tb.Context(), s, interim, &r)
	}
	if err == nil && hasSegments {
		r.Segments, err = d.measureSegments(tb.Context(), s, "segment", nil)
	}
	for c, spec := range d.tests {
		spec.probHigher = nil // The exact chance to beat the control is slow, and decides nothing.
		d.tests[c] = spec
	}
	if err == nil {
		err = d.Evaluate(&r, nil)
	}
	if err != nil {
		tb.Fatal(err)
	}
	return d, r
}

func (o *outcome) observe(r content.Report, m content.Metric, truth trueEffect) {
	if m.Problem != "" {
		o.isTested, o.reason = false, m.Problem
		return
	}
	c := *m.Results[1].Comparison
	finding := r.Find(m, c)
	o.better, o.worse = o.better || finding == content.Better, o.worse || finding == content.Worse
	o.isWithinMargin = o.isWithinMargin || finding == content.Holds
	difference, lift, _ := c.Shown(r.Method)
	if truth != nil {
		trueDifference, trueLift := truth(m.Cap)
		o.missedDifference = o.missedDifference || misses(difference.Interval, trueDifference)
		o.missedLift = o.missedLift || misses(lift.Interval, trueLift)
	}
	o.isTested, o.reason, o.estimate = c.Decided(), c.Untestable, difference.Estimate
	o.isAdjusted = c.Adjusted != nil
}

func misses(i stats.Interval, truth stats.Number) bool {
	const rounding = 1e-9
	return i.Defined && truth.Defined && (truth.Value < i.Low-rounding || truth.Value > i.High+rounding)
}

// computeTrueEffect returns the effect on m among many units, which it draws both with and without the treatment. It uses none
// of the code under test.
func computeTrueEffect(m experiment.Metric, p population, effect float64, units int) trueEffect {
	var arms [2][]sampledUnit
	seeds, generator := rand.New(rand.NewPCG(1, 1)), rand.NewPCG(0, 0)
	for range units {
		seed := seeds.Uint64()
		for i, ownEffect := range []float64{0, effect} {
			generator.Seed(seed, seed)
			u, _ := p.drawUnit(rand.New(generator), ownEffect, nil)
			arms[i] = append(arms[i], u)
		}
	}
	if m.CapQuantile != 0 {
		control, treatment := newCappedMean(m, arms[0]), newCappedMean(m, arms[1])
		return func(limit *float64) (difference, lift stats.Number) {
			c, t := control(*cmp.Or(limit, new(math.MaxFloat64))), treatment(*cmp.Or(limit, new(math.MaxFloat64)))
			return figure.Of(t - c), figure.Of(t/c - 1)
		}
	}
	c, t := populationValue(m, arms[0], m.Cap), populationValue(m, arms[1], m.Cap)
	return func(*float64) (difference, lift stats.Number) { return figure.Of(t - c), figure.Of(t/c - 1) }
}

// newCappedMean returns a function that quickly gives the mean of the units' totals for any cap.
func newCappedMean(m experiment.Metric, units []sampledUnit) func(limit float64) float64 {
	totals, values, sums := totalsOf(m), make([]float64, len(units)), make([]float64, len(units)+1)
	for i, u := range units {
		x, _ := totals(u)
		values[i] = float64(x)
	}
	slices.Sort(values)
	for i, v := range values {
		sums[i+1] = sums[i] + v
	}
	return func(limit float64) float64 {
		below, _ := slices.BinarySearch(values, limit)
		return (sums[below] + limit*float64(len(values)-below)) / float64(len(values))
	}
}

func populationValue(m experiment.Metric, units []sampledUnit, limit *float64) float64 {
	kind, totals := m.Kind.Traits(), totalsOf(m)
	if kind.Quantile {
		return interpolateQuantile(newSampleSource(units).sortedValues(0), m.Quantile)
	}
	var numerator, denominator float64
	for _, u := range units {
		x, y := totals(u)
		value, items := float64(x), 1.0
		if m.Per != "" {
			items = float64(y)
		}
		if kind.Share {
			value = min(value, 1)
		} else if limit != nil {
			value = min(value, *limit*max(items, 1))
		}
		numerator, denominator = numerator+value, denominator+items
	}
	return numerator / denominator
}

// computeQuantileZ returns the z statistic of Deng, Knoblich and Lu (2018), which is adequate for ordinary data.
func computeQuantileZ(tb testing.TB, m experiment.Metric, units []sampledUnit) float64 {
	tb.Helper()
	var arms [2]stats.QuantilePoints
	s := newSampleSource(units)
	for cell := range int16(2) {
		values := s.sortedValues(cell)
		at := interpolateQuantile(values, m.Quantile)
		c := s.countAround(cell, at)
		events, share := float64(c.Events), float64(c.Above)/float64(c.Events)
		deviations := float64(c.AboveSquared) - 2*share*float64(c.AboveProducts) + share*share*float64(c.EventsSquared)
		size := int64(min(events, share*(1-share)*events*events/deviations))
		low, high, _ := stats.QuantileRanks(size, m.Quantile, QuantileAlpha)
		valueAt := func(rank float64) float64 { return float64(values[int(math.Ceil(rank*events))-1]) }
		arms[cell] = stats.QuantilePoints{N: size, Q: m.Quantile, At: at, Low: valueAt(low), High: valueAt(high)}
	}
	test, err := stats.Quantiles(arms[0], arms[1], QuantileAlpha)
	if err != nil {
		tb.Fatal(err)
	}
	return test.T.Value
}
