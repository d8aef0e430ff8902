package console

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// definition makes base what the form says, but for its slots. What the form does not have stays as it is there.
func (d *draft) definition(base experiment.Definition, zone *time.Location) (experiment.Definition, problems) {
	bad := problems{}
	out := base
	out.Key, out.Description, out.Owner, out.Layer = d.Key, d.Description, d.Owner, d.Layer
	out.Eligible, out.AA, out.FixedHorizon = d.Eligible, d.AA, d.FixedHorizon
	out.Start, out.End, out.MaxUnits = bad.time("start", d.Start, base.Start, zone), bad.time("end", d.End, base.End, zone), bad.whole("max_units", d.MaxUnits)
	out.PlannedUnits, out.ExpectedUnits = bad.whole("planned_units", d.Planned), bad.whole("expected_units", d.Expected)
	out.Factors, out.Ramp = d.factors(), d.ramp(bad, base.Ramp, zone)
	out.Treatments, out.Requires, out.Metrics = nil, nil, nil
	for i, t := range d.Treatments {
		field := fmt.Sprintf("treatments[%d].", i)
		out.Treatments = append(out.Treatments, experiment.Treatment{
			Key: t.Key, Control: d.Control == strconv.Itoa(i), Weight: int(bad.whole(field+"weight", t.Weight)), Emptied: t.Emptied, Values: bad.values(field+"values", t.Values),
		})
	}
	for _, r := range d.Requires {
		out.Requires = append(out.Requires, experiment.Requirement{Experiment: r.Experiment, Treatments: splitList(r.Treatments)})
	}
	for i, m := range d.Metrics {
		out.Metrics = append(out.Metrics, m.metric(bad, fmt.Sprintf("metrics[%d].", i)))
	}
	return out, bad
}

func (d *draft) factors() []experiment.Factor {
	var out []experiment.Factor
	for _, f := range d.Factors {
		out = append(out, experiment.Factor{Name: f.Name, Levels: levels(f.Levels)})
	}
	return out
}

// ramp keeps the seconds of steps that are as they were.
func (d *draft) ramp(bad problems, was []experiment.RampStep, zone *time.Location) []experiment.RampStep {
	var out []experiment.RampStep
	for i, step := range d.Ramp {
		field := fmt.Sprintf("ramp[%d].", i)
		var before *time.Time
		if j := slices.IndexFunc(was, func(s experiment.RampStep) bool { return localTime(&s.At, zone) == step.At }); j >= 0 {
			before, was = &was[j].At, was[j+1:]
		}
		next := experiment.RampStep{Slots: slotsOf(bad.number(field+"slots", step.Share))}
		if at := bad.time(field+"at", step.At, before, zone); at != nil {
			next.At = *at
		}
		out = append(out, next)
	}
	return out
}

func (m metricDraft) metric(bad problems, field string) experiment.Metric {
	out := experiment.Metric{
		Key: m.Key, Kind: experiment.MetricKind(m.Kind), Event: m.Event, LowerIsBetter: m.LowerIsBetter, Guardrail: m.Role == roleGuardrail, Observed: m.Role == roleObserved,
		SkipUnsigned: m.SkipUnsigned,
		Margin:       bad.number(field+"margin", m.Margin) / 100, Per: m.Per, Quantile: bad.number(field+"quantile", m.Quantile),
		CapQuantile: bad.number(field+"cap_quantile", m.CapQuantile), BaselineDays: int(bad.whole(field+"baseline_days", m.BaselineDays)),
	}
	if steps := splitList(m.Steps); len(steps) > 0 {
		out.Steps = (*experiment.Steps)(&steps)
	}
	if m.FromHours+m.ToHours != "" {
		out.Window = &experiment.Window{FromHours: bad.number(field+"window.from_hours", m.FromHours), ToHours: bad.number(field+"window.to_hours", m.ToHours)}
	}
	if m.Cap != "" {
		out.Cap = new(bad.number(field+"cap", m.Cap))
	}
	if where := bad.values(field+"where", m.Where); where != nil {
		out.Where = (*experiment.Conditions)(&where)
	}
	return out
}
