package console

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// formFields returns the fields of a definition that have their own form inputs. All other fields go into the YAML text
// box.
func formFields() []string {
	return []string{
		"key", "name", "layer", "description", "owner", "slots", "treatments", "factors", "start", "end", "ramp", "eligible", "requires",
		"max_units", "aa", "metrics", "fixed_horizon", "planned_units", "follow_up_hours", "expected_units",
	}
}

// definition converts the form to a definition, except for the slots. Times that are unchanged from base keep their
// seconds.
func (d *draft) definition(base experiment.Definition, zone *time.Location) (experiment.Definition, problems) {
	bad := problems{}
	called := keyAndName{d.Key, d.Name}.normalized()
	switch {
	case called == keyAndName{}:
		bad["name"] = "Give it a name, such as Green button."
	case called.Key == "":
		bad["key"] = "No key can be made of this name: type one, of small Latin letters, digits and _."
	}
	out := experiment.Definition{Key: called.Key, Name: called.Name, Description: keepIfUnchanged(d.Description, base.Description), Owner: d.Owner, Layer: d.Layer, Slots: base.Slots}
	out.Eligible, out.AA, out.FixedHorizon = keepIfUnchanged(d.Eligible, base.Eligible), d.AA, d.FixedHorizon
	out.Start, out.End, out.MaxUnits = bad.parseTime("start", d.Start, base.Start, zone), bad.parseTime("end", d.End, base.End, zone), bad.parseInt("max_units", d.MaxUnits)
	out.PlannedUnits, out.ExpectedUnits = bad.parseInt("planned_units", d.Planned), bad.parseInt("expected_units", d.Expected)
	if d.FollowUp != "" {
		out.FollowUpHours = new(bad.parseNumber("follow_up_hours", d.FollowUp))
	}
	out.Factors, out.Ramp = d.parseFactors(), d.parseRamp(bad, base.Ramp, zone)
	out.Treatments, out.Metrics = d.parseTreatments(bad), d.parseMetrics(bad)
	for _, r := range d.Requires {
		out.Requires = append(out.Requires, experiment.Requirement{Experiment: r.Experiment, Treatments: splitList(r.Treatments)})
	}
	return out, bad
}

// keepIfUnchanged returns was if typed differs from it only by a form's whitespace normalization, so that the
// difference does not count as an edit.
func keepIfUnchanged(typed, was string) string {
	if typed == normalizeInput(was) {
		return was
	}
	return typed
}

func (d *draft) parseTreatments(bad problems) []experiment.Treatment {
	typed := make([]keyAndName, len(d.Treatments))
	for i, t := range d.Treatments {
		typed[i] = keyAndName{t.Key, t.Name}
	}
	var out []experiment.Treatment
	for i, called := range normalizeAll("treatment", typed) {
		t, field := d.Treatments[i], fmt.Sprintf("treatments[%d].", i)
		if called.Key == "" {
			bad[field+"name"] = "Give the treatment a name, or remove it."
		}
		out = append(out, experiment.Treatment{
			Key: called.Key, Name: called.Name, Control: d.Control == strconv.Itoa(i), Weight: int(bad.parseInt(field+"weight", t.Weight)),
			Emptied: t.Emptied, Values: bad.parseValues(field+"values", t.Values),
		})
	}
	return out
}

func (d *draft) parseMetrics(bad problems) []experiment.Metric {
	typed := make([]keyAndName, len(d.Metrics))
	for i, m := range d.Metrics {
		typed[i] = keyAndName{m.Key, m.Name}
	}
	var out []experiment.Metric
	for i, called := range normalizeAll("metric", typed) {
		m, field := d.Metrics[i], fmt.Sprintf("metrics[%d].", i)
		if m.Key, m.Name = called.Key, called.Name; m.Key == "" {
			bad[field+"name"] = "Give the metric a name, or remove it."
		}
		out = append(out, m.toMetric(bad, field))
	}
	return out
}

func (d *draft) parseFactors() []experiment.Factor {
	var out []experiment.Factor
	for _, f := range d.Factors {
		out = append(out, experiment.Factor{Name: f.Name, Levels: parseLevels(f.Levels)})
	}
	return out
}

// parseRamp converts the form's ramp steps. Unchanged times keep their seconds.
func (d *draft) parseRamp(bad problems, was []experiment.RampStep, zone *time.Location) []experiment.RampStep {
	var out []experiment.RampStep
	for i, step := range d.Ramp {
		field := fmt.Sprintf("ramp[%d].", i)
		var before *time.Time
		if j := slices.IndexFunc(was, func(s experiment.RampStep) bool { return localTime(&s.At, zone) == step.At }); j >= 0 {
			before, was = &was[j].At, was[j+1:]
		}
		next := experiment.RampStep{Slots: slotsOf(bad.parseNumber(field+"slots", step.Share))}
		if at := bad.parseTime(field+"at", step.At, before, zone); at != nil {
			next.At = *at
		}
		out = append(out, next)
	}
	return out
}
