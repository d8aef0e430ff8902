package flags

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// flagForm holds the text of the inputs for a flag's definition. The inputs are named after the fields of the API.
type flagForm struct {
	Key, Description, Owner, Type, UnitType, Default string
	Tags                                             string // separated by commas
	SafeValues                                       string // one value on each line

	Leading []string // the experiments that precede rule 1, because no rule positions them
	Rules   []flagRuleForm
}

type flagRuleForm struct {
	When, Value, Percent, Domain, Experiment string
	IsPosition                               bool // the row only positions Experiment

	Schedule []rolloutStepForm
}

type rolloutStepForm struct{ At, Percent string }

// newFlagForm returns the form for d. Each rule has its current percentage, and only the steps that are still to come.
func newFlagForm(d experiment.FlagDefinition, now time.Time, zone *time.Location) flagForm {
	f := flagForm{Key: d.Key, Description: d.Description, Owner: d.Owner, Type: string(d.Type), UnitType: d.UnitType, Default: forms.FormatFlagInput(d.Default)}
	f.Tags, f.SafeValues = strings.Join(d.Tags, ", "), formatSafeValues(d.SafeValues)
	for _, r := range d.Normalize().Rules {
		if r.IsExperiment() {
			f.Rules = append(f.Rules, flagRuleForm{Experiment: r.Experiment, IsPosition: true})
			continue
		}
		r.Rollout = remainingRollout(r.Rollout, now)
		row := flagRuleForm{When: r.When, Value: forms.FormatFlagInput(r.Value), Percent: fmt.Sprint(*r.Percent), Domain: r.Domain, Experiment: r.Experiment}
		for _, step := range r.Schedule {
			row.Schedule = append(row.Schedule, rolloutStepForm{forms.LocalTime(&step.At, zone), fmt.Sprint(step.Percent)})
		}
		f.Rules = append(f.Rules, row)
	}
	return f
}

// HasBuilder reports whether rule i has a rule builder. In a long form only the last rule has one, to limit the page's size.
func (f *flagForm) HasBuilder(i int) bool {
	const maxBuilders = 20
	return len(f.Rules) <= maxBuilders || i == len(f.Rules)-1
}

// ValueInput returns the input for one of the flag's values, which is a selection if the flag is boolean, and a text area for JSON.
func (f *flagForm) ValueInput(in forms.Input) forms.Input {
	if in.IsFlagValue = true; f.Type == string(experiment.FlagBoolean) {
		return in.Offering(forms.Option{Key: "false", Text: "false"}, forms.Option{Key: "true", Text: "true"})
	}
	if f.Type == string(experiment.FlagJSON) {
		in.Type = "textarea"
	}
	return in
}

func ruleInput(rule int, field string) string { return fmt.Sprintf("rules[%d].%s", rule, field) }

func stepInput(rule, step int, field string) string {
	return ruleInput(rule, fmt.Sprintf("schedule[%d].%s", step, field))
}

// readPosted replaces the inputs with the submitted text, and drops empty steps. Only a new flag has inputs for its key and types.
func (f *flagForm) readPosted(v *web.Visit, isNew bool) {
	if isNew {
		f.Key, f.Type, f.UnitType = v.Posted("key"), v.Posted("type"), v.Posted("unit_type")
	}
	readValue := v.Posted
	if f.Type == string(experiment.FlagString) { // Spaces are part of a string.
		readValue = v.Request.PostFormValue
	}
	f.Description, f.Owner, f.Default, f.Rules = v.Posted("description"), v.Posted("owner"), readValue("default"), nil
	f.Tags, f.SafeValues = v.Posted("tags"), v.Posted("safe_values")
	for i := 0; v.Request.PostForm.Has(ruleInput(i, "value")) || v.Request.PostForm.Has(ruleInput(i, "experiment")); i++ {
		row := flagRuleForm{
			When: v.Posted(ruleInput(i, "when")), Value: readValue(ruleInput(i, "value")), Percent: v.Posted(ruleInput(i, "percent")),
			Domain: v.Posted(ruleInput(i, "domain")), Experiment: v.Posted(ruleInput(i, "experiment")), IsPosition: !v.Request.PostForm.Has(ruleInput(i, "value")),
		}
		for j := 0; v.Request.PostForm.Has(stepInput(i, j, "at")); j++ {
			if step := (rolloutStepForm{v.Posted(stepInput(i, j, "at")), v.Posted(stepInput(i, j, "percent"))}); step != (rolloutStepForm{}) {
				row.Schedule = append(row.Schedule, step)
			}
		}
		f.Rules = append(f.Rules, row)
	}
}

// editRows applies a button that changes the form without saving, such as "remove-rule:2". It returns false for any other button.
func (f *flagForm) editRows(button string) bool {
	if button == "add-rule" {
		row := flagRuleForm{Percent: "100"}
		if f.Type == string(experiment.FlagBoolean) {
			row.Value = strconv.FormatBool(f.Default != "true")
		}
		f.Rules = append(f.Rules, row)
		return true
	}
	action, index, _ := strings.Cut(button, ":")
	i, err := strconv.Atoi(index)
	switch {
	case err != nil || i < 0 || i >= len(f.Rules):
		return false
	case action == "remove-rule":
		f.Rules = slices.Delete(f.Rules, i, i+1)
	case action == "add-step":
		f.Rules[i].Schedule = append(f.Rules[i].Schedule, rolloutStepForm{})
	case action == "roll-back": // The result is previewed like any other edit.
		f.Rules[i].Percent, f.Rules[i].Schedule = "0", nil
		return false
	}
	return true
}

// parse converts the inputs to a definition, and records errors in p.
func (f *flagForm) parse(p forms.Problems, stored experiment.FlagDefinition, zone *time.Location) experiment.FlagDefinition {
	d := experiment.FlagDefinition{
		Key: f.Key, Description: forms.KeepIfUnchanged(f.Description, stored.Description), Owner: f.Owner, Type: experiment.FlagType(f.Type), UnitType: f.UnitType,
	}
	d.Tags, d.Default = forms.ParseTags(f.Tags), p.ParseFlagValue(d.Type, "default", f.Default)
	d.SafeValues = f.parseSafeValues(p, stored.SafeValues)
	for i, row := range f.Rules {
		if row.IsPosition {
			d.Rules = append(d.Rules, experiment.FlagRule{Experiment: row.Experiment})
			continue
		}
		r := experiment.FlagRule{When: row.When, Value: p.ParseFlagValue(d.Type, ruleInput(i, "value"), row.Value), Domain: row.Domain, Experiment: row.Experiment}
		r.Percent = new(p.ParseRequiredPercent(ruleInput(i, "percent"), row.Percent))
		for j, step := range row.Schedule {
			parsed := experiment.RolloutStep{Percent: p.ParseRequiredPercent(stepInput(i, j, "percent"), step.Percent)}
			if at := p.ParseTime(stepInput(i, j, "at"), step.At, findStoredTime(stored.Rules, i, r.Schedule, step.At, zone), zone); at != nil {
				parsed.At = *at
			}
			r.Schedule = append(r.Schedule, parsed)
		}
		d.Rules = append(d.Rules, r)
	}
	return d
}

func formatSafeValues(values []experiment.Value) string {
	lines := make([]string, len(values))
	for i, v := range values {
		if lines[i] = forms.FormatFlagInput(v); v.IsJSON() {
			lines[i] = v.Literal()
		}
	}
	return strings.Join(lines, "\n")
}

// parseSafeValues keeps the stored values if their text is unchanged, because a line cannot hold every string.
func (f *flagForm) parseSafeValues(p forms.Problems, stored []experiment.Value) (values []experiment.Value) {
	if slices.Equal(strings.Fields(f.SafeValues), strings.Fields(formatSafeValues(stored))) {
		return stored
	}
	for line := range strings.Lines(f.SafeValues) {
		if line = strings.TrimSpace(line); line != "" {
			values = append(values, p.ParseFlagValue(experiment.FlagType(f.Type), "safe_values", line))
		}
	}
	return values
}

func (f *flagForm) listInputNames() []string {
	names := []string{"key", "type", "unit_type", "description", "owner", "tags", "default", "safe_values", "reason"}
	for i, r := range f.Rules {
		names = append(names, ruleInput(i, "when"), ruleInput(i, "value"), ruleInput(i, "percent"))
		for j := range r.Schedule {
			names = append(names, stepInput(i, j, "at"), stepInput(i, j, "percent"))
		}
	}
	return names
}
