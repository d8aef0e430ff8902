package experiment

import "fmt"

// MetricFilter is one of a metric's rules for the properties of events.
type MetricFilter struct {
	Field string // the JSON path within the metric
	Event string // the type of the filtered events
	Rule  string
}

// Filters returns the rules that m sets. Validate does not compile the rules.
func (m Metric) Filters() (filters []MetricFilter) {
	add := func(field, event, rule string) {
		if rule != "" {
			filters = append(filters, MetricFilter{field, event, rule})
		}
	}
	add("filter", m.Event, m.Filter)
	add("per_filter", m.Per, m.PerFilter)
	if m.Steps != nil {
		for i, step := range *m.Steps {
			add(fmt.Sprintf("step_filters[%d]", i), step, m.StepFilter(i))
		}
	}
	return filters
}

// StepFilter returns the rule for one of a funnel's Steps, or "".
func (m Metric) StepFilter(step int) string {
	if m.StepFilters == nil || step >= len(*m.StepFilters) {
		return ""
	}
	return (*m.StepFilters)[step]
}

func (m Metric) validateFilters(field string) error {
	switch {
	case m.PerFilter != "" && m.Per == "":
		return invalid(field+".per_filter", "is only allowed for a ratio: set per, or remove per_filter")
	case m.StepFilters != nil && m.Steps == nil:
		return invalid(field+".step_filters", "are only allowed for the kind %s", MetricFunnel)
	case m.StepFilters != nil && len(*m.StepFilters) != len(*m.Steps):
		return invalid(field+".step_filters", `must have one rule for each of the %d steps: use "" for a step without a rule, and the field filter for %s`,
			len(*m.Steps), m.Event)
	}
	for _, f := range m.Filters() {
		if err := validateRule(field+"."+f.Field, f.Rule); err != nil {
			return err
		}
	}
	return nil
}

func (m Metric) validateProperty(field string) error {
	switch kind := m.Kind.Traits(); {
	case m.Property == "" && kind.Distinct == DistinctProperty:
		return invalid(field+".property", "is required for the kind %s: name the property whose distinct values to count", m.Kind)
	case m.Property == "":
	case !kind.NeedsValue && kind.Distinct != DistinctProperty:
		return invalid(field+".property", "is only allowed for the kinds %s, %s and %s", MetricMean, MetricQuantile, MetricDistinct)
	case m.Event == EventPurchase && (m.Property == "items_total" || m.Property == "discounts"):
		return invalid(field+".property", "cannot be %s, because the kind %s would mix currencies and ignore refunds: use the kind %s, %s or %s",
			m.Property, m.Kind, MetricSales, MetricDiscounts, MetricOrderQuantile)
	case !isValueName(m.Property):
		return invalid(field+".property", "must be 1 to %d characters from a-z, A-Z, 0-9, _, - and .", valueNameLength)
	}
	return nil
}
