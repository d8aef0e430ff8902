package experiment

import (
	"bytes"
	"fmt"
	"maps"
	"math"
)

// Bounds of a metric.
const (
	maxSteps        = 10
	maxConditions   = 8
	maxWindowHours  = 366 * 24
	maxBaselineDays = 90
)

// Metric is what a report computes per unit from the events of type Event. What is a list or a
// map is behind a pointer, so that metrics can be compared with ==.
type Metric struct {
	Key   string     `json:"key"`
	Name  string     `json:"name,omitempty"` // for people
	Kind  MetricKind `json:"kind"`
	Event string     `json:"event"`

	Shared        bool  `json:"shared,omitempty"`         // all but its role is that of the SharedMetric with this key
	SharedVersion int64 `json:"shared_version,omitempty"` // of that one, as it was taken

	LowerIsBetter bool     `json:"lower_is_better,omitempty"` // such as of returns
	Guardrail     bool     `json:"guardrail,omitempty"`       // must not get worse; a ramp stops if it does
	Margin        float64  `json:"margin,omitempty"`          // share of the control's value by which a guardrail may be worse
	OnHarm        OnHarm   `json:"on_harm,omitempty"`         // what xpd does whenever a guardrail shows harm
	Observed      bool     `json:"observed,omitempty"`        // is shown, and decides nothing
	Cap           *float64 `json:"cap,omitempty"`             // a unit that comes to more counts as this, for each of Per; nil: as it is
	CapQuantile   float64  `json:"cap_quantile,omitempty"`    // the same, by the share of units below it

	Where        *Conditions `json:"where,omitempty"`         // only events with these properties
	Per          string      `json:"per,omitempty"`           // a ratio: for each event of this type, not for each unit
	Steps        *Steps      `json:"steps,omitempty"`         // of a funnel
	Window       *Window     `json:"window,omitempty"`        // only events in it
	BaselineDays int         `json:"baseline_days,omitempty"` // take account of what units did in these days before their exposure
	Quantile     float64     `json:"quantile,omitempty"`      // which one
	SkipUnsigned bool        `json:"skip_unsigned,omitempty"` // leave out the events of SenderUnsignedPage
}

// OnHarm is what becomes of an experiment whose guardrail shows harm. Without one it is paused
// while it has a ramp, and otherwise goes on.
type OnHarm string

// What harm may lead to.
const (
	OnHarmPause     OnHarm = "pause"      // nobody new is enrolled; units keep their treatments
	OnHarmSwitchOff OnHarm = "switch_off" // nobody gets a treatment any more
)

// Conditions are properties that an event must have, with these values.
type Conditions map[string]Value

// Steps are the types of event that must come before the Event of a funnel, in this order.
type Steps []string

// Window is a span of time after the exposure of a unit. Units whose window is still open are
// left out, since they may yet act. That of a funnel begins with its first step.
type Window struct {
	FromHours float64 `json:"from_hours,omitempty"`
	ToHours   float64 `json:"to_hours"`
}

// IsGoal reports whether the metric takes part in the decision which treatment is best.
func (m Metric) IsGoal() bool { return !m.Guardrail && !m.Observed }

// Bare returns m without what has no bearing on its figures: to rename a metric is no reason to
// compute them again.
func (m Metric) Bare() Metric {
	m.Name, m.OnHarm, m.Shared, m.SharedVersion = "", "", false, 0
	return m
}

// Measures reports whether m measures the same as o, whatever their names and roles are.
func (m Metric) Measures(o Metric) bool {
	return bytes.Equal(jsonOf(m.Bare().WithRole(o.Bare())), jsonOf(o.Bare()))
}

// WithRole returns m with the part that o plays in its experiment.
func (m Metric) WithRole(o Metric) Metric {
	m.Guardrail, m.Margin, m.OnHarm, m.Observed = o.Guardrail, o.Margin, o.OnHarm, o.Observed
	return m
}

func validateMetrics(ms []Metric) error {
	if len(ms) > maxMetrics {
		return invalid("metrics", "must be at most %d", maxMetrics)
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
		return invalid(field+".event", "must be %s: no other event has %s", EventPurchase, m.Kind)
	case m.Kind.Traits().Quantile && !(m.Quantile > 0 && m.Quantile < 1):
		return invalid(field+".quantile", "must be between 0 and 1, such as 0.95")
	case !m.Kind.Traits().Quantile && m.Quantile != 0:
		return invalid(field+".quantile", "belongs to the kind %s only", MetricQuantile)
	}
	return nil
}

func (m Metric) validateRole(field string) error {
	switch {
	case m.Guardrail && m.Observed:
		return invalid(field+".observed", "contradicts guardrail, which can stop a ramp")
	case m.Margin != 0 && !m.Guardrail:
		return invalid(field+".margin", "belongs to a guardrail only")
	case m.OnHarm != "" && m.OnHarm != OnHarmPause && m.OnHarm != OnHarmSwitchOff:
		return invalid(field+".on_harm", "must be %s or %s", OnHarmPause, OnHarmSwitchOff)
	case m.OnHarm != "" && !m.Guardrail:
		return invalid(field+".on_harm", "belongs to a guardrail only")
	case !(m.Margin >= 0 && m.Margin < 1):
		return invalid(field+".margin", "must be a share of the control's value from 0 to below 1, such as 0.02")
	}
	return nil
}

func (m Metric) validateCap(field string) error {
	if m.Cap != nil {
		switch {
		case !m.Kind.Traits().Additive:
			return invalid(field+".cap", "is for money and numbers: a unit has converted or not")
		case !(*m.Cap > 0) || math.IsInf(*m.Cap, 0):
			return invalid(field+".cap", "must be a number above 0")
		}
	}
	switch {
	case m.CapQuantile == 0:
		return nil
	case !m.Kind.Traits().Additive:
		return invalid(field+".cap_quantile", "is for money and numbers: a unit has converted or not")
	case m.Cap != nil:
		return invalid(field+".cap_quantile", "contradicts cap: choose one")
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
		return invalid(field+".where", "must be at most %d properties", maxConditions)
	}
	return validateValues(field+".where", maps.Clone(*m.Where))
}

func (m Metric) validatePer(field string) error {
	if m.Per == "" {
		return nil
	}
	if !m.Kind.Traits().Additive {
		return invalid(field+".per", "is for kinds that add something up, not for %s", m.Kind)
	}
	if reason := checkKey(m.Per); reason != "" {
		return invalid(field+".per", "%s", reason)
	}
	return nil
}

func (m Metric) validateSteps(field string) error {
	if !m.Kind.Traits().Steps {
		if m.Steps != nil {
			return invalid(field+".steps", "belong to the kind %s only", MetricFunnel)
		}
		return nil
	}
	if m.Steps == nil || len(*m.Steps) == 0 || len(*m.Steps) > maxSteps {
		return invalid(field+".steps", "must be 1 to %d types of event that come before %s", maxSteps, m.Event)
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
			return invalid(field+".window", "is required: when units should have come back, such as from_hours 168 to_hours 192")
		}
		return nil
	}
	w := *m.Window
	switch {
	case m.Kind.Traits().Quantile:
		return invalid(field+".window", "is not for the kind %s", m.Kind)
	case !(w.ToHours > 0 && w.ToHours <= maxWindowHours):
		return invalid(field+".window.to_hours", "must be above 0 and at most %d", maxWindowHours)
	case !(w.FromHours >= 0 && w.FromHours < w.ToHours):
		return invalid(field+".window.from_hours", "must be from 0 to below to_hours")
	case m.Kind.Traits().LaterWindow && w.FromHours == 0:
		return invalid(field+".window.from_hours", "must be above 0: a unit is there at its exposure")
	case m.Kind.Traits().Steps && w.FromHours != 0:
		return invalid(field+".window.from_hours", "must be 0: a funnel's window begins with its first step")
	}
	return nil
}

func (m Metric) validateBaseline(field string) error {
	switch {
	case m.BaselineDays == 0:
		return nil
	case !m.Kind.Traits().Additive:
		return invalid(field+".baseline_days", "is for kinds that add something up, not for %s", m.Kind)
	case m.Per != "":
		return invalid(field+".baseline_days", "cannot be combined with per")
	case m.BaselineDays < 0 || m.BaselineDays > maxBaselineDays:
		return invalid(field+".baseline_days", "must be 1 to %d", maxBaselineDays)
	}
	return nil
}
