package experiment

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"slices"
)

// Bounds of a metric.
const (
	maxSteps        = 10
	maxConditions   = 8
	maxWindowHours  = 366 * 24
	maxBaselineDays = 90
)

// Metric defines a value that reports compute for each unit from its events. A request must set kind and event, unless
// the metric is shared. Responses always have both.
//
// Lists and maps are behind pointers, so that metrics can be compared with ==.
//
//openapi:closed
//openapi:schema {"required": ["key"]}
type Metric struct {
	Key   string     `json:"key" jsonschema:"optional,pattern=^[a-z0-9_-]{1\\,64}$"`
	Name  string     `json:"name,omitempty" jsonschema:"maxLength=100"` // The display name. The default is the key.
	Kind  MetricKind `json:"kind"`
	Event string     `json:"event" jsonschema:"pattern=^[a-z0-9_-]{1\\,64}$"`

	Shared bool `json:"shared,omitempty"` // In an experiment: copy everything but the role from the shared metric with this key.
	// In an experiment: the version of the shared metric that was copied. A run keeps its copy unless this field names the newest
	// version.
	SharedVersion int64 `json:"shared_version,omitempty"`

	// The treatment with the lower value wins, as for returns or complaints.
	LowerIsBetter bool `json:"lower_is_better,omitempty" jsonschema:"default=false"`
	Guardrail     bool `json:"guardrail,omitempty"` // The metric must not get worse. A ramp stops if it does.
	// The fraction of the control's value by which a guardrail may be worse. Must be below 1.
	Margin float64 `json:"margin,omitempty" jsonschema:"minimum=0,maximum=1"`
	// The action that xpd takes whenever this guardrail shows harm. By default, xpd only pauses the experiment during a ramp.
	OnHarm   OnHarm `json:"on_harm,omitempty" jsonschema:"enum=pause,enum=switch_off"`
	Observed bool   `json:"observed,omitempty"` // The metric is reported, but does not affect the verdict.
	// The upper limit of a unit's total, or in a ratio of its total for each event of the type per. Must be above 0. Money is in
	// minor units of each currency. Not allowed for a conversion.
	Cap *float64 `json:"cap,omitempty" jsonschema:"minimum=0"`
	// Sets the cap to this quantile of all exposed units. Must be above 0.5 and below 1.
	CapQuantile float64 `json:"cap_quantile,omitempty" jsonschema:"minimum=0.5,maximum=1"`

	Where *Conditions `json:"where,omitempty" jsonschema:"maxProperties=8"` // Count only events that have these properties.
	// Makes the metric a ratio: the value per event of this type instead of per unit.
	Per string `json:"per,omitempty" jsonschema:"pattern=^[a-z0-9_-]{1\\,64}$"`
	// For a funnel: the event types that must precede the event, in this order.
	Steps *Steps `json:"steps,omitempty" jsonschema:"maxItems=10,pattern=^[a-z0-9_-]{1\\,64}$"`
	// Count only events in these hours after the exposure, or after the first step of a funnel.
	Window *Window `json:"window,omitempty"`
	// CUPED: reduce the variance with each unit's events from this number of days before its exposure.
	BaselineDays int `json:"baseline_days,omitempty" jsonschema:"minimum=0,maximum=90"`
	// For the kind quantile. Must be above 0 and below 1.
	Quantile     float64 `json:"quantile,omitempty" jsonschema:"minimum=0,maximum=1"`
	SkipUnsigned bool    `json:"skip_unsigned,omitempty"` // Exclude events that browsers sent without a signed user token.

	// Count only events whose properties match this rule, such as price > 50 && category in ["shoes", "bags"].
	Filter string `json:"filter,omitempty" jsonschema:"maxLength=4096"`
	// For a ratio: the rule for the events of the denominator, instead of where and filter. The rule true selects all events.
	PerFilter string `json:"per_filter,omitempty" jsonschema:"maxLength=4096"`
	// For a funnel: the rule for each of the steps, in the same order. An empty rule selects all events.
	StepFilters *Steps `json:"step_filters,omitempty" jsonschema:"maxItems=10"`
	// For the kinds mean and quantile: the numeric property to use instead of the value. For the kind distinct: the property to count.
	Property string `json:"property,omitempty" jsonschema:"maxLength=64"`
}

// OnHarm is the action that xpd takes when a guardrail shows harm. By default, an experiment is paused if it has a
// ramp, and otherwise continues.
type OnHarm string

// Guardrail actions.
const (
	OnHarmPause     OnHarm = "pause"      // stop enrollment; units keep their treatments
	OnHarmSwitchOff OnHarm = "switch_off" // apply the kill switch; no unit gets a treatment
)

// Conditions are properties that an event must have, with these values.
type Conditions map[string]Value

// Steps lists the event types that must precede the Event of a funnel, in order.
type Steps []string

// Window is a period after a unit's exposure, or after the first step of a funnel. Units whose window has not ended yet
// are excluded, because they may still act.
//
//openapi:inline
//openapi:closed
type Window struct {
	FromHours float64 `json:"from_hours,omitempty" jsonschema:"minimum=0"`
	ToHours   float64 `json:"to_hours" jsonschema:"minimum=0,maximum=8784"` // Must be above 0.
}

// IsGoal reports whether the metric is a goal, which helps to decide the winning treatment.
func (m Metric) IsGoal() bool { return !m.Guardrail && !m.Observed }

// Bare returns m without the fields that do not affect its results, so that renaming a metric does not cause a
// recomputation.
func (m Metric) Bare() Metric {
	m.Name, m.OnHarm, m.Shared, m.SharedVersion = "", "", false, 0
	return m
}

// Measures reports whether m and o measure the same thing, ignoring their names and roles.
func (m Metric) Measures(o Metric) bool {
	return bytes.Equal(jsonOf(m.Bare().WithRole(o.Bare())), jsonOf(o.Bare()))
}

// WithRole returns m with the role of o: goal, guardrail or observed.
func (m Metric) WithRole(o Metric) Metric {
	m.Guardrail, m.Margin, m.OnHarm, m.Observed = o.Guardrail, o.Margin, o.OnHarm, o.Observed
	return m
}

func validateMetrics(ms []Metric) error {
	if len(ms) > maxMetrics {
		return invalid("metrics", "must have at most %d metrics", maxMetrics)
	}
	seen := map[string]bool{}
	for i, m := range ms {
		field := fmt.Sprintf("metrics[%d]", i)
		if reason := checkKey(m.Key); reason != "" {
			return invalid(field+".key", "%s", reason)
		}
		if seen[m.Key] {
			return invalid(field+".key", "is used twice")
		}
		seen[m.Key] = true
		if err := m.validate(field); err != nil {
			return err
		}
	}
	return nil
}

func (m Metric) validate(field string) error {
	if err := validateName(field+".name", m.Name); err != nil {
		return err
	}
	if m.isReference() {
		return m.validateRole(field)
	}
	if reason := checkKey(m.Event); reason != "" {
		return invalid(field+".event", "%s", reason)
	}
	for _, validate := range []func(field string) error{
		m.validateKind, m.validateRole, m.validateCap, m.validateWhere, m.validatePer, m.validateSteps, m.validateWindow, m.validateBaseline,
		m.validateFilters, m.validateProperty,
	} {
		if err := validate(field); err != nil {
			return err
		}
	}
	return nil
}

func (m Metric) validateKind(field string) error {
	switch {
	case !m.Kind.Traits().Known():
		return invalid(field+".kind", "unknown value %q", m.Kind)
	case m.Kind.Traits().Money && m.Event != EventPurchase:
		return invalid(field+".event", "must be %s for the kind %s, because no other event has amounts of money", EventPurchase, m.Kind)
	case m.Kind.Traits().Quantile && !(m.Quantile > 0 && m.Quantile < 1):
		return invalid(field+".quantile", "must be between 0 and 1, such as 0.95")
	case !m.Kind.Traits().Quantile && m.Quantile != 0:
		return invalid(field+".quantile", "is only allowed for the kinds %s and %s", MetricQuantile, MetricOrderQuantile)
	}
	return nil
}

func (m Metric) validateRole(field string) error {
	switch {
	case m.Guardrail && m.Observed:
		return invalid(field+".observed", "cannot be combined with guardrail: a guardrail can stop a ramp, but an observed metric is only reported")
	case m.Margin != 0 && !m.Guardrail:
		return invalid(field+".margin", "is only allowed for a guardrail")
	case m.OnHarm != "" && m.OnHarm != OnHarmPause && m.OnHarm != OnHarmSwitchOff:
		return invalid(field+".on_harm", "must be %s or %s", OnHarmPause, OnHarmSwitchOff)
	case m.OnHarm != "" && !m.Guardrail:
		return invalid(field+".on_harm", "is only allowed for a guardrail")
	case !(m.Margin >= 0 && m.Margin < 1):
		return invalid(field+".margin", "must be a fraction of the control's value, at least 0 and below 1, such as 0.02")
	}
	return nil
}

func (m Metric) validateCap(field string) error {
	if m.Cap != nil {
		switch {
		case !m.Kind.Traits().Additive:
			return invalid(field+".cap", "is only allowed for kinds that sum values per unit, not for %s", m.Kind)
		case !(*m.Cap > 0) || math.IsInf(*m.Cap, 0):
			return invalid(field+".cap", "must be a number above 0")
		}
	}
	switch {
	case m.CapQuantile == 0:
		return nil
	case !m.Kind.Traits().Additive:
		return invalid(field+".cap_quantile", "is only allowed for kinds that sum values per unit, not for %s", m.Kind)
	case m.Cap != nil:
		return invalid(field+".cap_quantile", "cannot be combined with cap: remove one of the two fields")
	case !(m.CapQuantile > 0.5 && m.CapQuantile < 1):
		return invalid(field+".cap_quantile", "must be between 0.5 and 1, such as 0.99")
	}
	return nil
}

func (m Metric) validateWhere(field string) error {
	if m.Where == nil {
		return nil
	}
	if len(*m.Where) > maxConditions {
		return invalid(field+".where", "must have at most %d properties", maxConditions)
	}
	for _, name := range slices.Sorted(maps.Keys(*m.Where)) {
		if (*m.Where)[name].IsJSON() {
			return invalid(field+".where."+name, "must be a string, a boolean or a number, as event properties are")
		}
	}
	return validateValues(field+".where", maps.Clone(*m.Where))
}

func (m Metric) validatePer(field string) error {
	if m.Per == "" {
		return nil
	}
	if !m.Kind.Traits().Additive {
		return invalid(field+".per", "is only allowed for kinds that sum values per unit, not for %s", m.Kind)
	}
	if reason := checkKey(m.Per); reason != "" {
		return invalid(field+".per", "%s", reason)
	}
	return nil
}

func (m Metric) validateSteps(field string) error {
	if !m.Kind.Traits().Steps {
		if m.Steps != nil {
			return invalid(field+".steps", "are only allowed for the kind %s", MetricFunnel)
		}
		return nil
	}
	if m.Steps == nil || len(*m.Steps) == 0 || len(*m.Steps) > maxSteps {
		return invalid(field+".steps", "must list 1 to %d event types that precede %s", maxSteps, m.Event)
	}
	for i, step := range *m.Steps {
		if reason := checkKey(step); reason != "" {
			return invalid(fmt.Sprintf("%s.steps[%d]", field, i), "%s", reason)
		}
	}
	return nil
}

func (m Metric) validateWindow(field string) error {
	if m.Window == nil {
		if m.Kind.Traits().LaterWindow {
			return invalid(field+".window", "is required: set the period in which units should return, such as from_hours 168 and to_hours 192")
		}
		return nil
	}
	w := *m.Window
	switch {
	case m.Kind.Traits().Quantile:
		return invalid(field+".window", "is not allowed for the kind %s", m.Kind)
	case !(w.ToHours > 0 && w.ToHours <= maxWindowHours):
		return invalid(field+".window.to_hours", "must be above 0 and at most %d", maxWindowHours)
	case !(w.FromHours >= 0 && w.FromHours < w.ToHours):
		return invalid(field+".window.from_hours", "must be at least 0 and below to_hours")
	case m.Kind.Traits().LaterWindow && w.FromHours == 0:
		return invalid(field+".window.from_hours", "must be above 0, because every unit is active at the time of its exposure")
	case m.Kind.Traits().Steps && w.FromHours != 0:
		return invalid(field+".window.from_hours", "must be 0, because a funnel's window begins with its first step")
	}
	return nil
}

func (m Metric) validateBaseline(field string) error {
	switch {
	case m.BaselineDays == 0:
		return nil
	case !m.Kind.Traits().Additive:
		return invalid(field+".baseline_days", "is only allowed for kinds that sum values per unit, not for %s", m.Kind)
	case m.Per != "":
		return invalid(field+".baseline_days", "cannot be combined with per")
	case m.BaselineDays < 0 || m.BaselineDays > maxBaselineDays:
		return invalid(field+".baseline_days", "must be between 1 and %d", maxBaselineDays)
	}
	return nil
}
