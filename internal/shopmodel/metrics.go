package shopmodel

import (
	"fmt"
	"time"
)

// Metric is the definition of a metric, with the JSON names of the manual.
type Metric struct {
	Key          string     `json:"key"`
	Kind         string     `json:"kind"`
	Event        string     `json:"event"`
	Per          string     `json:"per"`
	Where        Properties `json:"where"`
	Steps        []string   `json:"steps"`
	Window       *Window    `json:"window"`
	BaselineDays int        `json:"baseline_days"`
	Cap          float64    `json:"cap"`
	CapQuantile  float64    `json:"cap_quantile"`
	Quantile     float64    `json:"quantile"`
	SkipUnsigned bool       `json:"skip_unsigned"`

	// Currency selects the orders of a metric that measures money. Each currency is analyzed separately.
	Currency string `json:"-"`
}

// Window is a period after a unit's exposure, or after the first step of a funnel.
type Window struct {
	FromHours float64 `json:"from_hours"`
	ToHours   float64 `json:"to_hours"`
}

// IsMoney reports whether the metric needs a Currency.
func (m Metric) IsMoney() bool { return m.Kind == "sales" || m.Kind == "discounts" }

// observation is what one unit contributes to a metric.
type observation struct {
	treatment   string
	value       float64
	per         float64   // the denominator, which is 1 unless the metric is a ratio
	baseline    float64   // the value before the exposure
	values      []float64 // of the single events, for a quantile
	isConverted bool
	wasActive   bool // The unit has an event in its baseline.
}

// observe returns false for a unit that the metric excludes: its window is open, or it contributes nothing to a ratio or a quantile.
func (m Metric) observe(u Unit, scope Scope) (observation, bool) {
	start := u.ExposedAt.Add(-scope.Tolerance)
	events := m.eventsBetween(u, start, time.Time{})
	if m.Kind == "funnel" {
		return m.observeFunnel(u, events, scope)
	}
	if w := m.Window; w != nil {
		from, to := start, addHours(u.ExposedAt, w.ToHours)
		if w.FromHours > 0 {
			from = addHours(u.ExposedAt, w.FromHours)
		}
		if !scope.hasClosed(to) {
			return observation{}, false
		}
		events = m.eventsBetween(u, from, to)
	}
	o := m.measure(events)
	o.treatment = u.Treatment
	if m.BaselineDays > 0 {
		before := m.measure(m.eventsBetween(Unit{Events: u.Earlier}, u.ExposedAt.AddDate(0, 0, -m.BaselineDays), start))
		o.baseline, o.wasActive = before.value, before.isConverted
	}
	if m.Kind == "quantile" {
		return o, len(o.values) > 0
	}
	return o, o.per > 0 || o.value != 0
}

// eventsBetween returns the unit's events that the metric may use, from the first time until before the second, which can be zero.
func (m Metric) eventsBetween(u Unit, from, to time.Time) (events []Event) {
	for _, e := range u.Events {
		isInPeriod := !e.At.Before(from) && (to.IsZero() || e.At.Before(to))
		isSkipped := m.SkipUnsigned && e.IsUnsigned
		isOtherCurrency := m.IsMoney() && e.Type == Purchase && e.Currency != m.Currency
		if isInPeriod && !isSkipped && !isOtherCurrency {
			events = append(events, e)
		}
	}
	return events
}

func (m Metric) measure(events []Event) (o observation) {
	for _, e := range events {
		if m.isInDenominator(e) {
			o.per++
		}
		if o.isConverted = o.isConverted || m.matches(e) && !e.isRefund(); !m.isInNumerator(e) {
			continue
		}
		switch m.Kind {
		case "conversion", "retention":
			o.value = 1
		case "count":
			o.value++
		case "mean":
			o.value += *e.Value
		case "sales":
			o.value += float64(e.Total - e.Discounts)
		case "discounts":
			o.value += float64(e.Discounts)
		case "quantile":
			o.values = append(o.values, *e.Value)
		}
	}
	if m.Per == "" {
		o.per = 1
	}
	return o
}

func (m Metric) matches(e Event) bool {
	matching, _ := m.compareProperties(e)
	return e.Type == m.Event && matching == len(m.Where)
}

func (m Metric) isInNumerator(e Event) bool {
	lacksValue := (m.Kind == "mean" || m.Kind == "quantile") && e.Value == nil
	return m.matches(e) && !lacksValue && (m.IsMoney() || !e.isRefund())
}

// isInDenominator counts an event of another type than the metric's unless its properties contradict the filter.
func (m Metric) isInDenominator(e Event) bool {
	if e.Type != m.Per || e.isRefund() {
		return false
	}
	if m.Per == m.Event {
		return m.isInNumerator(e)
	}
	_, differing := m.compareProperties(e)
	return differing == 0
}

// compareProperties counts the filter's properties that the event has with the same value, and with another value. Two values
// are equal if they print the same.
func (m Metric) compareProperties(e Event) (matching, differing int) {
	for name, want := range m.Where {
		if value, has := e.Properties[name]; has && fmt.Sprint(value) == fmt.Sprint(want) {
			matching++
		} else if has {
			differing++
		}
	}
	return matching, differing
}

// observeFunnel applies the filter only to the last event. Only the time of the exposure can exclude a unit. A first step whose
// window is still open does not count yet, even if the unit has completed the funnel.
func (m Metric) observeFunnel(u Unit, events []Event, scope Scope) (observation, bool) {
	isOpen := func(start time.Time) bool {
		return m.Window != nil && !scope.hasClosed(addHours(start, m.Window.ToHours))
	}
	if isOpen(u.ExposedAt) {
		return observation{}, false
	}
	o := observation{treatment: u.Treatment, per: 1}
	reached, windowStart := 0, u.ExposedAt
	for _, e := range events {
		switch {
		case reached == 0 && isOpen(e.At):
		case reached > 0 && m.Window != nil && !e.At.Before(addHours(windowStart, m.Window.ToHours)):
		case reached == len(m.Steps) && m.isInNumerator(e):
			o.value, o.isConverted = 1, true
		case reached < len(m.Steps) && e.Type == m.Steps[reached] && !e.isRefund():
			if reached++; reached == 1 {
				windowStart = e.At
			}
		}
	}
	return o, true
}

func (e Event) isRefund() bool { return e.Total < 0 }

func addHours(at time.Time, hours float64) time.Time {
	return at.Add(time.Duration(hours * float64(time.Hour)))
}
