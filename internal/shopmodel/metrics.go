package shopmodel

import (
	"fmt"
	"math"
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
	Filter       string     `json:"filter"`
	PerFilter    string     `json:"per_filter"`
	StepFilters  []string   `json:"step_filters"`
	Property     string     `json:"property"`

	// Rules has the meaning of each filter's text, because the model has no parser.
	Rules map[string]Rule `json:"-"`

	// Currency selects the orders of a metric that measures money. Each currency is analyzed separately.
	Currency string `json:"-"`
}

// Window is a period after a unit's exposure, or after the first step of a funnel.
type Window struct {
	FromHours float64 `json:"from_hours"`
	ToHours   float64 `json:"to_hours"`
}

// IsMoney reports whether the metric needs a Currency.
func (m Metric) IsMoney() bool {
	return m.Kind == "sales" || m.Kind == "discounts" || m.Kind == "order_quantile"
}

func (m Metric) isRate() bool {
	return m.Kind == "conversion" || m.Kind == "retention" || m.Kind == "funnel"
}

func (m Metric) isQuantile() bool { return m.Kind == "quantile" || m.Kind == "order_quantile" }

// observation is what one unit contributes to a metric.
type observation struct {
	treatment   string
	value       float64
	per         float64   // the denominator, which is 1 unless the metric is a ratio
	baseline    float64   // the value before the exposure
	values      []float64 // of the single events, for a quantile
	isConverted bool
	wasActive   bool // The unit has an event in its baseline.

	volume     float64 // the sum of the absolute amounts that make up the value
	stratum    int
	covariates []float64
}

// observe returns false for a unit whose window is open.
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
	return o, true
}

// omits reports whether a unit contributes nothing to a ratio or a quantile.
func (m Metric) omits(o observation) bool {
	if m.isQuantile() {
		return len(o.values) == 0
	}
	return isEmpty(o)
}

func isEmpty(o observation) bool { return o.per == 0 && o.value == 0 }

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
	seen := map[string]bool{}
	for _, e := range events {
		if m.isInDenominator(e) {
			o.per++
		}
		if m.Kind == "mean" && m.Property == "" && m.matches(e) && e.Value != nil {
			for _, value := range e.refundedValues {
				o.add(value)
			}
		}
		if o.isConverted = o.isConverted || m.converts(e); !m.isInNumerator(e) {
			continue
		}
		switch m.Kind {
		case "conversion", "retention":
			o.value = 1
		case "count":
			o.add(1)
		case "mean":
			o.add(*m.valueOf(e))
		case "sales":
			refunded := e.refunded.Total - e.refunded.Discounts
			o.add(float64(e.Total - e.Discounts - refunded))
			o.add(float64(refunded))
		case "discounts":
			o.add(float64(e.Discounts - e.refunded.Discounts))
			o.add(float64(e.refunded.Discounts))
		case "quantile":
			o.values = append(o.values, m.netValueOf(e))
		case "order_quantile":
			o.values = append(o.values, float64(e.Total-e.Discounts))
		case "distinct", "active_days":
			if key := m.distinguish(e); !seen[key] {
				seen[key] = true
				o.add(1)
			}
		}
	}
	if m.Per == "" {
		o.per = 1
	}
	return o
}

func (o *observation) add(amount float64) {
	o.value, o.volume = o.value+amount, o.volume+math.Abs(amount)
}

// distinguish returns the text that a unit counts only once: the event's day, or the printed value of the metric's property.
func (m Metric) distinguish(e Event) string {
	if m.Kind == "active_days" {
		return e.At.UTC().Format(time.DateOnly)
	}
	return fmt.Sprint(e.listCurrentProperties()[m.Property])
}

// valueOf returns the number that the metric reads from an event, or nil.
func (m Metric) valueOf(e Event) *float64 {
	if m.Property != "" && m.needsValue() {
		return e.listCurrentProperties().parseNumber(m.Property)
	}
	return e.Value
}

// netValueOf is valueOf with the values of an order's refunds added. A refund does not change a property.
func (m Metric) netValueOf(e Event) float64 {
	net := *m.valueOf(e)
	if m.Property == "" {
		for _, value := range e.refundedValues {
			net += value
		}
	}
	return net
}

func (m Metric) needsValue() bool { return m.Kind == "mean" || m.Kind == "quantile" }

func (m Metric) matches(e Event) bool {
	return e.Type == m.Event && m.evaluateOwnFilters(e, False) == True
}

// converts reports whether an event makes its unit count as converted. A metric of distinct values ignores events without its property.
func (m Metric) converts(e Event) bool {
	return m.matches(e) && !e.isRefund() && !m.lacksDistinctValue(e)
}

func (m Metric) lacksDistinctValue(e Event) bool {
	return m.Kind == "distinct" && (e.Properties[m.Property] == nil || e.Properties[m.Property] == "")
}

func (m Metric) isInNumerator(e Event) bool {
	lacksValue, sumsMoney := m.needsValue() && m.valueOf(e) == nil || m.lacksDistinctValue(e), m.IsMoney() && !m.isQuantile()
	return m.matches(e) && !lacksValue && (sumsMoney || !e.isRefund())
}

// isInDenominator applies only PerFilter, if the metric has one. Otherwise an event of another type than the metric's counts unless its
// properties contradict the metric's own filters.
func (m Metric) isInDenominator(e Event) bool {
	switch {
	case e.Type != m.Per || e.isRefund():
		return false
	case m.PerFilter != "":
		return m.satisfies(m.PerFilter, e)
	case m.Per == m.Event:
		return m.isInNumerator(e)
	}
	return m.evaluateOwnFilters(e, Unknown) != False
}

func (m Metric) matchesStep(step int, e Event) bool {
	return e.Type == m.Steps[step] && !e.isRefund() && (m.StepFilters == nil || m.satisfies(m.StepFilters[step], e))
}

// observeFunnel applies Where and Filter only to the last event. Only the time of the exposure can exclude a unit. A first step whose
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
		case reached < len(m.Steps) && m.matchesStep(reached, e):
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
