package power

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/runplan"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats"
)

// Defaults for omitted query values.
const (
	defaultPower        = 0.8
	defaultBaselineDays = 14  // days of pre-exposure data for CUPED
	defaultCorrelation  = 0.5 // assumed correlation between a metric and its pre-exposure value

	historyDays = int(analysis.HistoryPeriod / day) // of the automatic adjustment
)

// Analyze runs the power analysis for q. Values that q omits come from p or from the defaults.
func (p *PastExperiment) Analyze(q content.PowerQuery) (content.Power, error) {
	if err := p.fillDesign(&q); err != nil {
		return content.Power{}, err
	}
	cumulative, observedDays, err := p.forecastTraffic(&q)
	if err != nil {
		return content.Power{}, err
	}
	plain, err := p.baseline(&q)
	if err != nil {
		return content.Power{}, err
	}
	cupedText := p.fillCorrelation(&q)
	adjusted := plain
	adjusted.Correlation = *q.Correlation
	calc := calculator{design: designOf(q, q.Weights), baseline: plain, fraction: 1, cumulativeUnits: cumulative}
	calc.tuned = runplan.TuneUnits(float64(cumulative[cmp.Or(q.Days, runplan.DefaultDays)-1]), 0)
	out := content.Power{Question: q, Notes: p.notes(q, observedDays)}
	if measured, isMeasured := measureCorrelation(p.metric); p.metric != nil && p.metric.DefinedAs.BaselineDays > 0 {
		calc.baseline = adjusted
	} else if isMeasured {
		calc.baseline.Correlation = measured
		out.Notes = append(out.Notes, fmt.Sprintf("The plan includes the automatic adjustment for behavior before exposure, which removes %s of the variance of %s.",
			words.Percent(measured*measured), q.Metric))
	}
	if p.Run != nil {
		out.Run = p.Run.No
	}
	if p.metric != nil {
		out.Currency = p.metric.Currency
	}
	if out.Plan, err = calc.plans(q); err != nil {
		return content.Power{}, err
	}
	if fixedUnits := out.Plan.FixedHorizon.Units; q.Lift != 0 && fixedUnits != nil {
		// Suggest a value for planned_units (a group sequential test), rounded up to a multiple of 100.
		out.Planned = max(100, int64(math.Ceil(groupSequentialInflation(q.SignificanceLevel)*float64(*fixedUnits)/100))*100)
	}
	for _, days := range []int{7, 14, 28, 56} {
		after, err := calc.liftsAfter(days)
		if err != nil {
			return content.Power{}, err
		}
		out.After = append(out.After, after)
	}
	if out.Savings, err = calc.savings(q, plain, adjusted, cupedText); err != nil {
		return content.Power{}, err
	}
	out.Answer = content.Advise(out)
	return out, nil
}

// fillDesign fills in the weights, the number of goals, the power, the significance level and the factor levels that q omits.
func (p *PastExperiment) fillDesign(q *content.PowerQuery) error {
	if q.Weights == nil {
		if q.Weights = []int{1, 1}; p.Key != "" {
			q.Weights = p.weights()
		}
		if len(q.Weights) < 2 {
			return analysis.Invalid("weights", "the experiment has no control or no treatment with a weight above 0: set weights, control first, such as 1,1")
		}
	}
	goals := 0
	for _, m := range analysis.MetricsOf(p.Experiment) {
		if p.Key != "" && m.IsGoal() {
			goals++
		}
	}
	q.Goals, q.Power = cmp.Or(q.Goals, goals, 1), cmp.Or(q.Power, defaultPower)
	q.SignificanceLevel = cmp.Or(q.SignificanceLevel, p.Alpha())
	if q.Levels != nil {
		return nil
	}
	for _, f := range p.Factors {
		q.Levels = append(q.Levels, len(f.Levels))
	}
	// If the experiment has no factors, illustrate a factorial design with one two-level factor per treatment, and at least two.
	if changes := max(2, len(q.Weights)-1); q.Levels == nil && 1<<changes <= maxArms {
		q.Levels = slices.Repeat([]int{2}, changes)
	}
	return nil
}

// designOf returns the fixed-horizon design that compares each treatment with the control on each goal.
func designOf(q content.PowerQuery, weights []int) stats.Design {
	d := stats.Design{Alpha: q.SignificanceLevel, Power: q.Power, Tests: q.Goals * (len(weights) - 1)}
	for _, w := range weights {
		d.Shares = append(d.Shares, float64(w))
	}
	return d
}

// forecastTraffic returns the expected cumulative number of distinct units at the end of each day, and the number of
// days that are observed rather than extrapolated. It also fills in q.Traffic if q omits it.
func (p *PastExperiment) forecastTraffic(q *content.PowerQuery) (cumulative []int64, observedDays int, err error) {
	if q.UnitsPerDay > 0 {
		q.Traffic = cmp.Or(q.Traffic, 1)
		return forecast([]float64{q.UnitsPerDay}, q.Traffic), 0, nil
	}
	if len(p.HourlyNewUnits) == 0 {
		return nil, 0, analysis.Invalid("experiment", "has no exposed units, so its traffic is unknown: report exposures, choose another experiment, or set units_per_day")
	}
	pastShare := cmp.Or(p.share, 1) // a run without traffic slots has only imported units
	q.Traffic = cmp.Or(q.Traffic, pastShare)
	observed := p.cumulativeUnits()
	cumulative = forecast(observed, q.Traffic/pastShare)
	// Delay the forecast by the metric's window, because a unit is analyzed only after its window has ended.
	return slices.Concat(make([]int64, p.windowDays()), cumulative)[:maxDays], len(observed), nil
}

// windowDays returns how many days after its exposure a unit is first analyzed. It is 0 unless the metric has a window.
func (p *PastExperiment) windowDays() int {
	if p.metric == nil || p.metric.DefinedAs.Window == nil {
		return 0
	}
	return min(maxDays, int(math.Ceil(p.metric.DefinedAs.Window.ToHours/24)))
}

// baseline returns the metric's distribution in the control. If the values come from the past experiment, it also
// records them in q.
func (p *PastExperiment) baseline(q *content.PowerQuery) (stats.Baseline, error) {
	switch {
	case q.Rate != nil:
		return stats.Baseline{Mean: *q.Rate, Converts: true}, nil
	case q.Mean != nil:
		return stats.Baseline{Mean: *q.Mean, Variance: *q.SD * *q.SD}, nil
	}
	const remedy = "choose another metric, or set either rate or mean and sd"
	m := p.metric
	q.Metric = m.Metric
	if m.Problem != "" {
		return stats.Baseline{}, analysis.Invalid("metric", "%s: %s. Alternatively, %s", m.Metric, m.Problem, remedy)
	}
	control := m.Results[slices.IndexFunc(p.Treatments, func(t experiment.Treatment) bool { return t.Control })]
	value, variance := baselineValue(control), control.Variance.Value
	switch {
	case !control.Variance.Defined:
		return stats.Baseline{}, analysis.Invalid("metric",
			"%s has data for only %d units of the control, too few for a power analysis: wait for more units, %s", m.Metric, control.Units, remedy)
	case variance == 0:
		return stats.Baseline{}, analysis.Invalid("metric",
			"%s is %g for all %d units of the control, and a power analysis needs a variance above 0: wait for more units, %s",
			m.Metric, value, control.Units, remedy)
	case value == 0:
		return stats.Baseline{}, analysis.Invalid("metric", "%s has a mean of 0 in the control, so a relative lift is undefined: %s", m.Metric, remedy)
	}
	if m.Kind.Traits().Share {
		q.Rate = &value
		if value*(1+q.Lift) > 1 {
			return stats.Baseline{}, analysis.Invalid("lift", "would raise the conversion rate above 100 %%: %s is already %.3g", m.Metric, value)
		}
		return stats.Baseline{Mean: value, Converts: true}, nil
	}
	variance *= p.dilution()
	q.Mean, q.SD = &value, new(math.Sqrt(variance))
	return stats.Baseline{Mean: value, Variance: variance}, nil
}

// baselineValue returns the control's value as reports show it, which is weighted by period if the traffic weights changed during the
// run. If the control shares no period with a treatment, no weighted value exists, and baselineValue returns the unweighted value.
func baselineValue(control content.Result) float64 {
	if shown := control.Shown(); shown.Defined {
		return shown.Value
	}
	return control.Value.Value
}

// dilution returns the number of exposed units per unit that contributes to the metric. In a ratio metric, units
// without a denominator do not contribute.
func (p *PastExperiment) dilution() float64 {
	units := int64(0)
	for _, r := range p.metric.Results {
		units += r.Units
	}
	return float64(p.exposed-p.metric.LeftOut.OpenWindow) / float64(units)
}

// measureCorrelation returns the correlation between m, which may be nil, and what its adjustment predicts. ok is false without an adjustment.
func measureCorrelation(m *content.Metric) (correlation float64, ok bool) {
	if m == nil {
		return 0, false
	}
	for _, c := range m.Comparisons() {
		if c.Adjusted != nil && c.Adjusted.Reduction.Defined {
			const maxCorrelation = 0.999 // a correlation of 1 would make the sample size 0
			return min(maxCorrelation, math.Sqrt(max(0, cmp.Or(c.Adjusted.ControlReduction, c.Adjusted.Reduction).Value))), true
		}
	}
	return 0, false
}

// fillCorrelation fills in the CUPED correlation and baseline days that q omits. It returns a description that says
// where the correlation comes from.
func (p *PastExperiment) fillCorrelation(q *content.PowerQuery) string {
	from := "an example value: to measure it, choose an experiment whose units have earlier events"
	if q.Correlation != nil {
		from = "as specified"
	} else if _, isAdjusted := measureCorrelation(p.metric); isAdjusted {
		from = "an example value: omit the baseline days to use the measured correlation"
	}
	for _, m := range []*content.Metric{p.metric, p.cupedMetric} {
		measured, ok := measureCorrelation(m)
		if !ok || q.Correlation != nil {
			continue
		}
		if days := cmp.Or(m.DefinedAs.BaselineDays, historyDays); q.BaselineDays == 0 || q.BaselineDays == days {
			q.Correlation, q.BaselineDays, from = &measured, days, "as measured for "+m.Metric
		}
	}
	if q.Correlation == nil {
		q.Correlation = new(defaultCorrelation)
	}
	q.BaselineDays = cmp.Or(q.BaselineDays, defaultBaselineDays)
	return fmt.Sprintf("CUPED: adjusting for each unit's behavior in the %d days before its exposure, with a correlation of %.2g (%s).",
		q.BaselineDays, *q.Correlation, from)
}

// savings compares the plans with and without CUPED and, if q has factor levels, with and without a factorial design.
// plain and adjusted are the metric's distribution without and with CUPED, and cupedText describes the adjustment.
func (c calculator) savings(q content.PowerQuery, plain, adjusted stats.Baseline, cupedText string) ([]content.PowerSaving, error) {
	without, with := c, c
	without.baseline, with.baseline = plain, adjusted
	cuped, err := compareSaving(q, cupedText, without, with)
	if err != nil || q.Levels == nil {
		return []content.PowerSaving{cuped}, err
	}
	arms := 1
	for _, n := range q.Levels {
		arms += n - 1
	}
	separate := c
	separate.design = designOf(q, slices.Repeat([]int{1}, arms))
	combined := separate
	combined.fraction = stats.FactorialShare(q.Levels...).Value
	factorialText := fmt.Sprintf("Factorial design: varying %d factors together instead of testing each change as its own treatment. "+
		"Every unit then contributes to all factors.", len(q.Levels))
	factorial, err := compareSaving(q, factorialText, separate, combined)
	return []content.PowerSaving{cuped, factorial}, err
}

// compareSaving solves q without and with a technique that reduces the sample size. description names the technique.
func compareSaving(q content.PowerQuery, description string, without, with calculator) (content.PowerSaving, error) {
	out := content.PowerSaving{How: description}
	var err error
	if out.Without, err = without.plans(q); err != nil {
		return out, err
	}
	out.With, err = with.plans(q)
	return out, err
}

// notes returns the assumptions behind the result. observedDays is the number of days with observed traffic, or 0 if q sets units_per_day.
func (p *PastExperiment) notes(q content.PowerQuery, observedDays int) []string {
	out := []string{"Run the experiment for full weeks, because users behave differently on weekends."}
	if observedDays == 0 {
		remedy := "Choose an experiment that has run to plan with its traffic."
		if q.Experiment != "" {
			remedy = "Omit units_per_day to plan with the traffic of " + q.Experiment + "."
		}
		out = append(out, "The plan assumes the same number of new units every day. In practice the number declines, because returning units are not new. "+remedy)
	} else if observedDays < maxDays {
		out = append(out, fmt.Sprintf("The traffic was observed for %d days of %s. Later days are extrapolated.", observedDays, q.Experiment))
	}
	if wait := p.windowDays(); wait > 0 {
		out = append(out, fmt.Sprintf("A unit is analyzed %d days after its exposure, when the window of %s has ended.", wait, q.Metric))
	} else if p.metric != nil {
		out = append(out, fmt.Sprintf("The baseline comes from the whole run of %s. In a much shorter run, units have less time to act, so the run needs "+
			"more units than the plan says. A metric with a window does not have this problem.", q.Experiment))
	}
	return out
}
