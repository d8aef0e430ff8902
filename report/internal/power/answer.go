package power

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats"
)

// Defaults for omitted query values.
const (
	defaultPower        = 0.8
	defaultBaselineDays = 14  // days of pre-exposure data for CUPED
	defaultCorrelation  = 0.5 // assumed correlation between a metric and its pre-exposure value
)

// Answer runs the power analysis for q. Values that q omits come from p or from the defaults.
func (p *Precedent) Answer(q content.PowerQuery) (content.Power, error) {
	if err := p.fillDesign(&q); err != nil {
		return content.Power{}, err
	}
	seen, known, err := p.forecastTraffic(&q)
	if err != nil {
		return content.Power{}, err
	}
	plain, err := p.baseline(&q)
	if err != nil {
		return content.Power{}, err
	}
	how := p.fillCorrelation(&q)
	adjusted := plain
	adjusted.Correlation = *q.Correlation
	o := calculator{design: designOf(q, q.Weights), baseline: plain, fraction: 1, cumulativeUnits: seen}
	if p.metric != nil && p.metric.DefinedAs.BaselineDays > 0 {
		o.baseline = adjusted
	}
	out := content.Power{Question: q, Notes: p.notes(q, known)}
	if p.Run != nil {
		out.Run = p.Run.No
	}
	if p.metric != nil {
		out.Currency = p.metric.Currency
	}
	if out.Plan, err = o.plans(q); err != nil {
		return content.Power{}, err
	}
	if once := out.Plan.FixedHorizon.Units; q.Lift != 0 && once != nil {
		out.Planned = max(100, int64(math.Ceil(groupSequentialInflation*float64(*once)/100))*100)
	}
	for _, days := range []int{7, 14, 28, 56} {
		after, err := o.liftsAfter(days)
		if err != nil {
			return content.Power{}, err
		}
		out.After = append(out.After, after)
	}
	if out.Savings, err = o.savings(q, plain, adjusted, how); err != nil {
		return content.Power{}, err
	}
	out.Answer = content.Advise(out)
	return out, nil
}

// fillDesign fills in the weights, the number of goals, the power and the factor levels that q omits.
func (p *Precedent) fillDesign(q *content.PowerQuery) error {
	if q.Weights == nil {
		if q.Weights = []int{1, 1}; p.Key != "" {
			q.Weights = p.weights()
		}
		if len(q.Weights) < 2 {
			return analysis.Invalid("weights", "the experiment has no control and treatment that get units: say weights, the control's first, such as 1,1")
		}
	}
	goals := 0
	for _, m := range analysis.MetricsOf(p.Experiment) {
		if p.Key != "" && m.IsGoal() {
			goals++
		}
	}
	q.Goals, q.Power = cmp.Or(q.Goals, goals, 1), cmp.Or(q.Power, defaultPower)
	if q.Levels != nil {
		return nil
	}
	for _, f := range p.Factors {
		q.Levels = append(q.Levels, len(f.Levels))
	}
	if changes := max(2, len(q.Weights)-1); q.Levels == nil && 1<<changes <= maxArms {
		q.Levels = slices.Repeat([]int{2}, changes)
	}
	return nil
}

func designOf(q content.PowerQuery, weights []int) stats.Design {
	d := stats.Design{Alpha: analysis.Alpha, Power: q.Power, Tests: q.Goals * (len(weights) - 1)}
	for _, w := range weights {
		d.Shares = append(d.Shares, float64(w))
	}
	return d
}

// forecastTraffic returns the expected cumulative number of distinct units at the end of each day, and the number of
// days that are observed rather than extrapolated.
func (p *Precedent) forecastTraffic(q *content.PowerQuery) (seen []int64, known int, err error) {
	if q.UnitsPerDay > 0 {
		q.Traffic = cmp.Or(q.Traffic, 1)
		return forecast([]float64{q.UnitsPerDay}, q.Traffic), 0, nil
	}
	if len(p.Came) == 0 {
		return nil, 0, analysis.Invalid("experiment", "no unit has seen its treatment, so that nobody knows how many come: confirm exposures, name another experiment, or say units_per_day")
	}
	had := cmp.Or(p.share, 1) // a run without slots has only imported units
	q.Traffic = cmp.Or(q.Traffic, had)
	came := p.cumulativeUnits()
	seen = forecast(came, q.Traffic/had)
	return slices.Concat(make([]int64, p.windowDays()), seen)[:maxDays], len(came), nil
}

// windowDays returns the number of days after its exposure for which a unit does not count yet.
func (p *Precedent) windowDays() int {
	if p.metric == nil || !analysis.WaitsForWindow(*p.metric.DefinedAs) {
		return 0
	}
	return min(maxDays, int(math.Ceil(p.metric.DefinedAs.Window.ToHours/24)))
}

// baseline returns the metric's distribution in the control. If the values come from the past experiment, it also
// records them in q.
func (p *Precedent) baseline(q *content.PowerQuery) (stats.Baseline, error) {
	switch {
	case q.Rate != nil:
		return stats.Baseline{Mean: *q.Rate, Converts: true}, nil
	case q.Mean != nil:
		return stats.Baseline{Mean: *q.Mean, Variance: *q.SD * *q.SD}, nil
	}
	const remedy = "name another metric, or say rate, or mean and sd"
	m := p.metric
	q.Metric = m.Metric
	if m.Problem != "" {
		return stats.Baseline{}, analysis.Invalid("metric", "%s: %s. Or %s", m.Metric, m.Problem, remedy)
	}
	control := m.Results[slices.IndexFunc(p.Treatments, func(t experiment.Treatment) bool { return t.Control })]
	value, variance := baselineValue(control), control.Variance.Value
	switch {
	case !control.Variance.Defined:
		return stats.Baseline{}, analysis.Invalid("metric", "%s: the control has %d units that count, which is too few to plan with: wait for more, %s", m.Metric, control.Units, remedy)
	case variance == 0:
		return stats.Baseline{}, analysis.Invalid("metric", "%s is %g for each of the %d units of the control, and what never differs shows no lift: wait for more units, %s", m.Metric, value, control.Units, remedy)
	case value == 0:
		return stats.Baseline{}, analysis.Invalid("metric", "%s is 0 on average, and no lift is relative to nothing: %s", m.Metric, remedy)
	}
	if m.Kind.Traits().Share {
		q.Rate = &value
		if value*(1+q.Lift) > 1 {
			return stats.Baseline{}, analysis.Invalid("lift", "would make more than all units convert: %s is %.3g already", m.Metric, value)
		}
		return stats.Baseline{Mean: value, Converts: true}, nil
	}
	variance *= p.dilution()
	q.Mean, q.SD = &value, new(math.Sqrt(variance))
	return stats.Baseline{Mean: value, Variance: variance}, nil
}

// baselineValue returns the value of the control that reports show. If the control shares no period
// with a treatment, it has no weighted value, and its plain value serves.
func baselineValue(control content.Result) float64 {
	if shown := control.Shown(); shown.Defined {
		return shown.Value
	}
	return control.Value.Value
}

// dilution returns the number of exposed units per unit that contributes to the metric. In a ratio metric, units
// without a denominator do not contribute.
func (p *Precedent) dilution() float64 {
	units := int64(0)
	for _, r := range p.metric.Results {
		units += r.Units
	}
	return float64(p.exposed-p.metric.LeftOut.OpenWindow) / float64(units)
}

// fillCorrelation fills in the CUPED correlation and baseline days that q omits. It returns a description that says
// where the correlation comes from.
func (p *Precedent) fillCorrelation(q *content.PowerQuery) string {
	from := "an example: name an experiment with such a metric to have it measured"
	if q.Correlation != nil {
		from = "as you said"
	}
	for _, m := range []*content.Metric{p.metric, p.cupedMetric} {
		if m == nil || m.DefinedAs.BaselineDays == 0 || q.Correlation != nil {
			continue
		}
		for _, r := range m.Results {
			if c := r.Comparison; c != nil && c.Adjusted != nil && c.Adjusted.Reduction.Defined {
				const most = 0.999 // a correlation of 1 would make the sample size 0
				q.Correlation = new(min(most, math.Sqrt(max(0, c.Adjusted.Reduction.Value))))
				q.BaselineDays = m.DefinedAs.BaselineDays
				from = "as measured for " + m.Metric
				break
			}
		}
	}
	if q.Correlation == nil {
		q.Correlation = new(defaultCorrelation)
	}
	q.BaselineDays = cmp.Or(q.BaselineDays, defaultBaselineDays)
	text := fmt.Sprintf("Taking account of what units did in the %d days before their exposure (baseline_days), with a correlation of %.2g (%s).",
		q.BaselineDays, *q.Correlation, from)
	if q.Rate != nil {
		text += " A metric of kind count with a cap of 1 can do so, and is the same as a conversion."
	}
	return text
}

// savings compares the plans with and without CUPED and, if q has factor levels, with and without a factorial design.
func (c calculator) savings(q content.PowerQuery, plain, adjusted stats.Baseline, how string) ([]content.PowerSaving, error) {
	without, with := c, c
	without.baseline, with.baseline = plain, adjusted
	before, err := compareSaving(q, how, without, with)
	if err != nil || q.Levels == nil {
		return []content.PowerSaving{before}, err
	}
	arms := 1
	for _, n := range q.Levels {
		arms += n - 1
	}
	apart := c
	apart.design = designOf(q, slices.Repeat([]int{1}, arms))
	together := apart
	together.fraction = stats.FactorialShare(q.Levels...).Value
	crossed, err := compareSaving(q, fmt.Sprintf("Varying %d things together as factors, instead of a treatment for each change: every unit tells about all of them.", len(q.Levels)), apart, together)
	return []content.PowerSaving{before, crossed}, err
}

func compareSaving(q content.PowerQuery, how string, without, with calculator) (content.PowerSaving, error) {
	out := content.PowerSaving{How: how}
	var err error
	if out.Without, err = without.plans(q); err != nil {
		return out, err
	}
	out.With, err = with.plans(q)
	return out, err
}

// notes returns the assumptions behind the result. known is the number of days with observed traffic.
func (p *Precedent) notes(q content.PowerQuery, known int) []string {
	out := []string{"Let it run for whole weeks: people do other things at weekends."}
	if known == 0 {
		remedy := "name an experiment that has run to plan with its traffic."
		if q.Experiment != "" {
			remedy = "leave out units_per_day to plan with the traffic of " + q.Experiment + "."
		}
		out = append(out, "As many new units are expected every day. In fact they become fewer, as who comes back is not new: "+remedy)
	} else if known < maxDays {
		out = append(out, fmt.Sprintf("How many units come is known from %d days of %s. What is later is an estimate.", known, q.Experiment))
	}
	if wait := p.windowDays(); wait > 0 {
		out = append(out, fmt.Sprintf("A unit counts %d days after its exposure, when the window of %s has ended.", wait, q.Metric))
	}
	return out
}
