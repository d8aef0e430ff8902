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

// What is taken where nobody says anything else.
const (
	usualPower  = 0.8
	usualBefore = 14  // days
	exampleTie  = 0.5 // correlation with what units did in them
)

// Answer fills in what q leaves open.
func (p *Precedent) Answer(q content.PowerQuery) (content.Power, error) {
	if err := p.settle(&q); err != nil {
		return content.Power{}, err
	}
	seen, known, err := p.traffic(&q)
	if err != nil {
		return content.Power{}, err
	}
	plain, err := p.baseline(&q)
	if err != nil {
		return content.Power{}, err
	}
	how := p.tie(&q)
	adjusted := plain
	adjusted.Correlation = *q.Correlation
	o := outlook{design: designOf(q, q.Weights), baseline: plain, part: 1, seen: seen}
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
		out.Planned = max(100, int64(math.Ceil(dearer*float64(*once)/100))*100)
	}
	for _, days := range []int{7, 14, 28, 56} {
		after, err := o.after(days)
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

// settle chooses a design.
func (p *Precedent) settle(q *content.PowerQuery) error {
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
	q.Goals, q.Power = cmp.Or(q.Goals, goals, 1), cmp.Or(q.Power, usualPower)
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

// traffic returns how many different units will have come by the end of each day, and how many
// days of them are known.
func (p *Precedent) traffic(q *content.PowerQuery) (seen []int64, known int, err error) {
	if q.UnitsPerDay > 0 {
		q.Traffic = cmp.Or(q.Traffic, 1)
		return forecast([]float64{q.UnitsPerDay}, q.Traffic), 0, nil
	}
	if len(p.Came) == 0 {
		return nil, 0, analysis.Invalid("experiment", "no unit has seen its treatment, so that nobody knows how many come: confirm exposures, name another experiment, or say units_per_day")
	}
	had := cmp.Or(p.share, 1) // without slots it has what was imported
	q.Traffic = cmp.Or(q.Traffic, had)
	came := p.seen()
	seen = forecast(came, q.Traffic/had)
	return slices.Concat(make([]int64, p.wait()), seen)[:longest], len(came), nil
}

// wait is for how many days a unit does not count yet after its exposure.
func (p *Precedent) wait() int {
	if p.metric == nil || !analysis.WaitsForWindow(*p.metric.DefinedAs) {
		return 0
	}
	return min(longest, int(math.Ceil(p.metric.DefinedAs.Window.ToHours/24)))
}

// baseline returns the metric as it is in the control, which q then tells, too.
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
	value, variance := control.Value.Value, control.Variance.Value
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
	variance *= p.idle()
	q.Mean, q.SD = &value, new(math.Sqrt(variance))
	return stats.Baseline{Mean: value, Variance: variance}, nil
}

// idle is how many units come for each one that has a part in the metric. Those without anything
// to divide by have none in a ratio.
func (p *Precedent) idle() float64 {
	units := int64(0)
	for _, r := range p.metric.Results {
		units += r.Units
	}
	return float64(p.exposed-p.metric.LeftOut.OpenWindow) / float64(units)
}

// tie fills in by how much the metric hangs together with what units did before, and says where
// that is from.
func (p *Precedent) tie(q *content.PowerQuery) string {
	from := "an example: name an experiment with such a metric to have it measured"
	if q.Correlation != nil {
		from = "as you said"
	}
	for _, m := range []*content.Metric{p.metric, p.before} {
		if m == nil || m.DefinedAs.BaselineDays == 0 || q.Correlation != nil {
			continue
		}
		for _, r := range m.Results {
			if c := r.Comparison; c != nil && c.Adjusted != nil && c.Adjusted.Reduction.Defined {
				const most = 0.999 // what is the same as before needs no experiment
				q.Correlation = new(min(most, math.Sqrt(max(0, c.Adjusted.Reduction.Value))))
				q.BaselineDays = m.DefinedAs.BaselineDays
				from = "as measured for " + m.Metric
				break
			}
		}
	}
	if q.Correlation == nil {
		q.Correlation = new(exampleTie)
	}
	q.BaselineDays = cmp.Or(q.BaselineDays, usualBefore)
	text := fmt.Sprintf("Taking account of what units did in the %d days before their exposure (baseline_days), with a correlation of %.2g (%s).",
		q.BaselineDays, *q.Correlation, from)
	if q.Rate != nil {
		text += " A metric of kind count with a cap of 1 can do so, and is the same as a conversion."
	}
	return text
}

// savings compares o with other ways to ask the same.
func (o outlook) savings(q content.PowerQuery, plain, adjusted stats.Baseline, how string) ([]content.PowerSaving, error) {
	without, with := o, o
	without.baseline, with.baseline = plain, adjusted
	before, err := saving(q, how, without, with)
	if err != nil || q.Levels == nil {
		return []content.PowerSaving{before}, err
	}
	arms := 1
	for _, n := range q.Levels {
		arms += n - 1
	}
	apart := o
	apart.design = designOf(q, slices.Repeat([]int{1}, arms))
	together := apart
	together.part = stats.FactorialShare(q.Levels...).Value
	crossed, err := saving(q, fmt.Sprintf("Varying %d things together as factors, instead of a treatment for each change: every unit tells about all of them.", len(q.Levels)), apart, together)
	return []content.PowerSaving{before, crossed}, err
}

func saving(q content.PowerQuery, how string, without, with outlook) (content.PowerSaving, error) {
	out := content.PowerSaving{How: how}
	var err error
	if out.Without, err = without.plans(q); err != nil {
		return out, err
	}
	out.With, err = with.plans(q)
	return out, err
}

// notes says what the figures take for granted, given how many days of traffic are known.
func (p *Precedent) notes(q content.PowerQuery, known int) []string {
	out := []string{"Let it run for whole weeks: people do other things at weekends."}
	if known == 0 {
		remedy := "name an experiment that has run to plan with its traffic."
		if q.Experiment != "" {
			remedy = "leave out units_per_day to plan with the traffic of " + q.Experiment + "."
		}
		out = append(out, "As many new units are expected every day. In fact they become fewer, as who comes back is not new: "+remedy)
	} else if known < longest {
		out = append(out, fmt.Sprintf("How many units come is known from %d days of %s. What is later is an estimate.", known, q.Experiment))
	}
	if wait := p.wait(); wait > 0 {
		out = append(out, fmt.Sprintf("A unit counts %d days after its exposure, when the window of %s has ended.", wait, q.Metric))
	}
	return out
}
