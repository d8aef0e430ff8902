package experimentform

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/metricform"
	"github.com/xpd-platform/xpd/experiment"
)

// formFields returns the fields of a definition that have their own form inputs. The user edits all other fields in the
// YAML text box.
func formFields() []string {
	return []string{
		"key", "name", "layer", "description", "owner", "tags", "slots", "treatments", "factors", "start", "end", "ramp", "eligible", "requires",
		"max_units", "aa", "metrics", "fixed_horizon", "planned_units", "follow_up_hours", "expected_units", "significance_level",
		"skip_variance_reduction", "keep_attributes",
	}
}

// definition converts the form to a definition, and returns the validation errors by field. base is the stored definition,
// or zero for a new experiment. The slots are copied from base, and times that are unchanged from base keep their seconds.
func (d *draft) definition(base experiment.Definition, zone *time.Location) (experiment.Definition, forms.Problems) {
	errs := forms.Problems{}
	names := forms.KeyAndName{Key: d.Key, Name: d.Name}.Normalized()
	switch {
	case names == forms.KeyAndName{}:
		errs["name"] = "Enter a name, such as Green button."
	case names.Key == "":
		errs["key"] = "No key can be derived from this name. Enter a key that consists of lowercase Latin letters, digits and _."
	}
	out := experiment.Definition{
		Key: names.Key, Name: names.Name, Description: forms.KeepIfUnchanged(d.Description, base.Description),
		Owner: d.Owner, Tags: forms.ParseTags(d.Tags), Layer: d.Layer, Slots: base.Slots,
	}
	out.Eligible, out.AA, out.FixedHorizon = forms.KeepIfUnchanged(d.Eligible, base.Eligible), d.AA, d.FixedHorizon
	out.Start, out.End = errs.ParseTime("start", d.Start, base.Start, zone), errs.ParseTime("end", d.End, base.End, zone)
	out.SkipVarianceReduction, out.KeepAttributes = d.IsUnadjusted, forms.SplitList(d.KeepAttributes)
	out.MaxUnits = errs.ParseInt("max_units", d.MaxUnits)
	out.PlannedUnits, out.ExpectedUnits = errs.ParseInt("planned_units", d.Planned), errs.ParseInt("expected_units", d.Expected)
	if out.SignificanceLevel = base.SignificanceLevel; d.Significance != significanceText(base) {
		out.SignificanceLevel = errs.ParseSignificanceLevel(d.Significance)
	}
	if d.FollowUp != "" {
		out.FollowUpHours = new(errs.ParseNumber("follow_up_hours", d.FollowUp))
	}
	out.Factors, out.Ramp = d.parseFactors(errs), d.parseRamp(errs, base.Ramp, zone)
	out.Treatments, out.Metrics = d.parseTreatments(errs), d.parseMetrics(errs, base.Metrics)
	for _, r := range d.Requires {
		out.Requires = append(out.Requires, experiment.Requirement{Experiment: r.Experiment, Treatments: forms.SplitList(r.Treatments)})
	}
	return out, errs
}

// significanceText formats the significance level of d as a percentage, or returns "" if d sets none.
func significanceText(d experiment.Definition) string {
	return forms.NumberText(math.Round(1e8*d.SignificanceLevel) / 1e6) // rounded to hide floating-point error
}

func (d *draft) parseTreatments(errs forms.Problems) []experiment.Treatment {
	typed := make([]forms.KeyAndName, len(d.Treatments))
	for i, t := range d.Treatments {
		typed[i] = forms.KeyAndName{Key: t.Key, Name: t.Name}
	}
	var out []experiment.Treatment
	for i, names := range forms.NormalizeAll("treatment", typed) {
		t, field := d.Treatments[i], fmt.Sprintf("treatments[%d].", i)
		if names.Key == "" {
			errs[field+"name"] = "Enter a name, or remove the treatment."
		}
		out = append(out, experiment.Treatment{
			Key: names.Key, Name: names.Name, Control: d.Control == strconv.Itoa(i), Weight: int(errs.ParseInt(field+"weight", t.Weight)),
			Emptied: t.Emptied, Values: errs.ParseValues(field+"values", t.Values),
		})
	}
	return out
}

func (d *draft) parseMetrics(errs forms.Problems, stored []experiment.Metric) []experiment.Metric {
	typed := make([]forms.KeyAndName, len(d.Metrics))
	for i, m := range d.Metrics {
		typed[i] = forms.KeyAndName{Key: m.Key, Name: m.Name}
	}
	var out []experiment.Metric
	for i, names := range forms.NormalizeAll("metric", typed) {
		m, field := d.Metrics[i], fmt.Sprintf("metrics[%d].", i)
		if m.Key, m.Name = names.Key, names.Name; m.Key == "" {
			errs[field+"name"] = "Enter a name, or remove the metric."
		}
		next := m.ToMetric(errs, field)
		if j := slices.IndexFunc(stored, func(s experiment.Metric) bool { return s.Key == m.Key }); j >= 0 {
			next = metricform.KeepUnchangedFilters(next, stored[j])
		}
		out = append(out, next)
	}
	return out
}

func (d *draft) parseFactors(errs forms.Problems) []experiment.Factor {
	var out []experiment.Factor
	for i, f := range d.Factors {
		out = append(out, experiment.Factor{Name: f.Name, Levels: errs.ParseLevels(fmt.Sprintf("factors[%d].levels", i), f.Levels)})
	}
	return out
}

// parseRamp converts the form's ramp steps. Unchanged times keep their seconds.
func (d *draft) parseRamp(errs forms.Problems, stored []experiment.RampStep, zone *time.Location) []experiment.RampStep {
	var out []experiment.RampStep
	for i, step := range d.Ramp {
		field := fmt.Sprintf("ramp[%d].", i)
		var before *time.Time
		if j := slices.IndexFunc(stored, func(s experiment.RampStep) bool { return forms.LocalTime(&s.At, zone) == step.At }); j >= 0 {
			before, stored = &stored[j].At, stored[j+1:]
		}
		next := experiment.RampStep{Slots: forms.SlotsOf(errs.ParseNumber(field+"slots", step.Share))}
		if at := errs.ParseTime(field+"at", step.At, before, zone); at != nil {
			next.At = *at
		}
		out = append(out, next)
	}
	return out
}
