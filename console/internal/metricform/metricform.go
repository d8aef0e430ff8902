// Package metricform has the inputs for one metric, which both the experiment form and the form for a shared metric
// use.
package metricform

import (
	"cmp"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// Draft holds the raw form input for a metric. Several forms use it.
type Draft struct {
	// These fields hold the text for the fields of experiment.Metric. Margin is in percent, and Role is a key of Roles.
	Key, Name, Kind, Event, Role, Margin                                     string
	LowerIsBetter, SkipUnsigned                                              bool // SkipUnsigned excludes unsigned browser events
	Steps, Per, FromHours, ToHours, Quantile, BaselineDays, Cap, CapQuantile string
	Where                                                                    string // the filter on event properties, one condition per line

	Filter, PerFilter, Property string
	StepFilters                 []stepFilter

	Shared  bool  // the metric refers to a shared metric, which is defined once for all experiments
	Version int64 // the version of the shared metric
	Newest  int64 // the version to upgrade to, or 0
}

// The roles of metrics. The action that a guardrail takes when it detects harm follows the role after a colon.
const (
	RoleGoal      = "goal"
	roleGuardrail = "guardrail"
	roleObserved  = "observed"
)

// Roles returns the metric roles that the form offers.
func Roles() []forms.Option {
	return []forms.Option{
		{Key: RoleGoal, Text: "goal"},
		{Key: roleGuardrail, Text: "guardrail"},
		{Key: roleGuardrail + ":" + string(experiment.OnHarmPause), Text: "guardrail, auto-pause"},
		{Key: roleGuardrail + ":" + string(experiment.OnHarmSwitchOff), Text: "guardrail, kill switch"},
		{Key: roleObserved, Text: "secondary"},
	}
}

// RoleOf returns the key of the option in Roles that describes m.
func RoleOf(m experiment.Metric) string {
	switch {
	case m.OnHarm != "":
		return roleGuardrail + ":" + string(m.OnHarm)
	case m.Guardrail:
		return roleGuardrail
	case m.Observed:
		return roleObserved
	}
	return RoleGoal
}

// DraftOf converts a metric to form input.
func DraftOf(m experiment.Metric) Draft {
	d := Draft{
		Key: m.Key, Name: m.Name, Kind: string(m.Kind), Event: m.Event, Role: RoleOf(m), LowerIsBetter: m.LowerIsBetter, SkipUnsigned: m.SkipUnsigned, Per: m.Per,
		Margin:   forms.NumberText(math.Round(1e8*m.Margin) / 1e6), // in percent, rounded to hide floating-point error
		Quantile: forms.NumberText(m.Quantile), CapQuantile: forms.NumberText(m.CapQuantile), BaselineDays: forms.NumberText(float64(m.BaselineDays)),
		Shared: m.Shared, Version: m.SharedVersion, Filter: m.Filter, PerFilter: m.PerFilter, Property: m.Property,
	}
	if m.Steps != nil {
		d.Steps = strings.Join(*m.Steps, ", ")
		for i, step := range *m.Steps {
			d.StepFilters = append(d.StepFilters, stepFilter{step, m.StepFilter(i)})
		}
	}
	if m.Window != nil {
		d.FromHours, d.ToHours = forms.NumberText(m.Window.FromHours), forms.NumberText(m.Window.ToHours)
	}
	if m.Cap != nil {
		d.Cap = forms.NumberText(*m.Cap)
	}
	if m.Where != nil {
		d.Where = forms.ValuesText(*m.Where)
	}
	return d
}

// ReadDraft reads the inputs whose names start with prefix.
func ReadDraft(q url.Values, prefix string) Draft {
	get := func(name string) string { return web.NormalizeInput(q.Get(prefix + name)) }
	d := Draft{
		Key: get("key"), Name: get("name"), Kind: get("kind"), Event: get("event"), Role: get("role"), LowerIsBetter: q.Has(prefix + "lower_is_better"),
		SkipUnsigned: q.Has(prefix + "skip_unsigned"), Shared: q.Has(prefix + "shared_version"),
		Margin: get("margin"), Steps: get("steps"), Per: get("per"), FromHours: get("window.from_hours"), ToHours: get("window.to_hours"),
		Quantile: get("quantile"), BaselineDays: get("baseline_days"), Cap: get("cap"), CapQuantile: get("cap_quantile"), Where: get("where"),
		Filter: get("filter"), PerFilter: get("per_filter"), Property: get("property"), StepFilters: readStepFilters(q, prefix),
	}
	d.Version, _ = strconv.ParseInt(get("shared_version"), 10, 64) // 0 lets the API choose the version
	d.Newest, _ = strconv.ParseInt(get("newest"), 10, 64)
	return d
}

// Fields returns the names of a metric's inputs, in page order.
func (m Draft) Fields() []string {
	return append([]string{
		"name", "event", "kind", "role", "key", "margin", "steps", "per", "window.from_hours", "window.to_hours", "property", "quantile", "baseline_days",
		"cap", "cap_quantile", "where",
	}, m.listFilterInputs()...)
}

// More reports whether the metric uses any advanced setting.
func (m Draft) More() bool {
	return m.SkipUnsigned || m.Steps+m.Per+m.FromHours+m.ToHours+m.Quantile+m.BaselineDays+m.Cap+m.CapQuantile+m.Where+m.Margin+m.Filter+m.PerFilter+m.Property != ""
}

// ToMetric converts the input to a metric. For a shared metric it sets only the role and the version, because the API
// fills in the rest. Validation errors go to errs, under input names that start with the prefix field.
func (m Draft) ToMetric(errs forms.Problems, field string) experiment.Metric {
	role, harm, _ := strings.Cut(m.Role, ":")
	out := experiment.Metric{
		Key: m.Key, Guardrail: role == roleGuardrail, OnHarm: experiment.OnHarm(harm), Observed: role == roleObserved, Margin: errs.ParseNumber(field+"margin", m.Margin) / 100,
	}
	if m.Shared {
		out.Shared, out.SharedVersion = true, cmp.Or(m.Newest, m.Version)
		return out
	}
	out.Name, out.Kind, out.Event, out.Per = m.Name, experiment.MetricKind(m.Kind), forms.KeyFrom(m.Event), forms.KeyFrom(m.Per)
	out.LowerIsBetter, out.SkipUnsigned = m.LowerIsBetter, m.SkipUnsigned
	out.Quantile, out.CapQuantile = errs.ParseNumber(field+"quantile", m.Quantile), errs.ParseNumber(field+"cap_quantile", m.CapQuantile)
	out.BaselineDays = int(errs.ParseInt(field+"baseline_days", m.BaselineDays))
	if out.Event == "" && out.Kind.Traits().Money {
		out.Event = experiment.EventPurchase
	}
	if out.Event == "" {
		errs[field+"event"] = "Enter the name of the event as your application sends it, such as purchase."
	}
	if steps := forms.SplitList(m.Steps); len(steps) > 0 {
		out.Steps = (*experiment.Steps)(&steps)
	}
	if m.FromHours+m.ToHours != "" {
		out.Window = &experiment.Window{FromHours: errs.ParseNumber(field+"window.from_hours", m.FromHours), ToHours: errs.ParseNumber(field+"window.to_hours", m.ToHours)}
	}
	if m.Cap != "" {
		out.Cap = new(errs.ParseNumber(field+"cap", m.Cap))
		if out.Kind.Traits().Money && m.Cap != forms.NumberText(*out.Cap) { // a value such as 500.00 is probably meant in major units
			errs[field+"cap"] = "Enter the amount in cents (minor units), using only digits: 50000 for 500.00."
		}
	}
	out.Where = errs.ParseFilter(field+"where", m.Where)
	out.Filter, out.PerFilter, out.Property, out.StepFilters = m.Filter, m.PerFilter, m.Property, m.parseStepFilters(errs, field)
	return out
}

// Describe describes a metric in one line. It mentions everything in which two definitions can differ.
func Describe(m experiment.Metric) string {
	event := m.Event
	if event != experiment.EventPurchase { // only "purchase" is known to be a noun
		event = "“" + event + "” event"
	}
	text := content.Metric{Kind: m.Kind, Event: event, DefinedAs: &m}.Caption("user")
	if m.Steps != nil {
		text += ", after " + strings.Join(*m.Steps, ", ")
	}
	if m.Cap != nil {
		text += ", capped at " + forms.NumberText(*m.Cap)
		if m.Kind.Traits().Money {
			text += " cents (minor units)"
		}
	}
	if m.CapQuantile != 0 {
		text += ", capped at the quantile " + forms.NumberText(m.CapQuantile)
	}
	if m.LowerIsBetter {
		text += "; lower is better"
	}
	return text
}

// Inputs is the template data for the inputs of one metric.
type Inputs struct {
	Draft
	*forms.Errors

	At      string // the prefix of the inputs' names
	Fixed   bool   // the metric's key cannot be changed
	Choices forms.Choices

	// The following fields apply only to a shared metric.
	Is      experiment.Metric        // the definition that the form refers to
	Newer   *experiment.SharedMetric // a newer definition, or nil
	Default bool                     // every new experiment must have this metric
}

// Field returns the template data for one of the metric's inputs.
func (f Inputs) Field(name, label, value, hint string) forms.Input {
	return f.Input(f.At+name, label, value, hint)
}

// Kinds returns the metric kinds to choose from.
func (Inputs) Kinds() []experiment.MetricTraits { return experiment.MetricKinds() }

// Roles returns the metric roles to choose from.
func (Inputs) Roles() []forms.Option { return Roles() }

// Measures returns a one-line description of what m measures, for templates.
func (Inputs) Measures(m experiment.Metric) string { return Describe(m) }

// Open reports whether the advanced settings are expanded.
func (f Inputs) Open() bool {
	advanced := f.Fields()[4:] // the first four inputs are always visible
	return f.More() || slices.ContainsFunc(advanced, func(name string) bool { return f.Problems[f.At+name] != "" || f.Focus == f.At+name })
}
