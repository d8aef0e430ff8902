package console

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// formFields are those of a definition that the form has fields for. Its text box takes all others.
func formFields() []string {
	return []string{
		"key", "name", "layer", "description", "owner", "slots", "treatments", "factors", "start", "end", "ramp", "eligible", "requires",
		"max_units", "aa", "metrics", "fixed_horizon", "planned_units", "expected_units",
	}
}

// definition returns what the fields of the form say, but for its slots. Times that are as in base keep
// their seconds.
func (d *draft) definition(base experiment.Definition, zone *time.Location) (experiment.Definition, problems) {
	bad := problems{}
	called := naming{d.Key, d.Name}.settled()
	switch {
	case called == naming{}:
		bad["name"] = "Give it a name, such as Green button."
	case called.Key == "":
		bad["key"] = "No key can be made of this name: type one, of small Latin letters, digits and _."
	}
	out := experiment.Definition{Key: called.Key, Name: called.Name, Description: asItWas(d.Description, base.Description), Owner: d.Owner, Layer: d.Layer, Slots: base.Slots}
	out.Eligible, out.AA, out.FixedHorizon = asItWas(d.Eligible, base.Eligible), d.AA, d.FixedHorizon
	out.Start, out.End, out.MaxUnits = bad.time("start", d.Start, base.Start, zone), bad.time("end", d.End, base.End, zone), bad.whole("max_units", d.MaxUnits)
	out.PlannedUnits, out.ExpectedUnits = bad.whole("planned_units", d.Planned), bad.whole("expected_units", d.Expected)
	out.Factors, out.Ramp = d.factors(), d.ramp(bad, base.Ramp, zone)
	out.Treatments, out.Metrics = d.treatments(bad), d.metrics(bad)
	for _, r := range d.Requires {
		out.Requires = append(out.Requires, experiment.Requirement{Experiment: r.Experiment, Treatments: splitList(r.Treatments)})
	}
	return out, bad
}

// asItWas returns was if typed is what a form makes of it: blanks around a rule are no change of it.
func asItWas(typed, was string) string {
	if typed == tidied(was) {
		return was
	}
	return typed
}

func (d *draft) treatments(bad problems) []experiment.Treatment {
	typed := make([]naming, len(d.Treatments))
	for i, t := range d.Treatments {
		typed[i] = naming{t.Key, t.Name}
	}
	var out []experiment.Treatment
	for i, called := range settleAll("treatment", typed) {
		t, field := d.Treatments[i], fmt.Sprintf("treatments[%d].", i)
		if called.Key == "" {
			bad[field+"name"] = "Give the treatment a name, or remove it."
		}
		out = append(out, experiment.Treatment{
			Key: called.Key, Name: called.Name, Control: d.Control == strconv.Itoa(i), Weight: int(bad.whole(field+"weight", t.Weight)),
			Emptied: t.Emptied, Values: bad.values(field+"values", t.Values),
		})
	}
	return out
}

func (d *draft) metrics(bad problems) []experiment.Metric {
	typed := make([]naming, len(d.Metrics))
	for i, m := range d.Metrics {
		typed[i] = naming{m.Key, m.Name}
	}
	var out []experiment.Metric
	for i, called := range settleAll("metric", typed) {
		m, field := d.Metrics[i], fmt.Sprintf("metrics[%d].", i)
		if m.Key, m.Name = called.Key, called.Name; m.Key == "" {
			bad[field+"name"] = "Give the metric a name, or remove it."
		}
		out = append(out, m.metric(bad, field))
	}
	return out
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
