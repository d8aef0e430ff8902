package analysis

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// MetricsOf returns the metrics of an experiment, or the default metrics if it defines none.
func MetricsOf(e experiment.Experiment) []experiment.Metric {
	if len(e.Metrics) > 0 {
		return e.Metrics
	}
	return experiment.UsualMetrics()
}

// GuardrailsOf returns the guardrail metrics of an experiment.
func GuardrailsOf(e experiment.Experiment) []experiment.Metric {
	return slices.DeleteFunc(slices.Clone(e.Metrics), func(m experiment.Metric) bool { return !m.Guardrail })
}

// Tolerance returns how long before the exposure an event may occur and still count.
func Tolerance(s content.Settings) time.Duration {
	return *cmp.Or(s.Tolerance, new(content.DefaultTolerance))
}

// HasSecondaryValue reports whether m has a secondary value for each unit: the denominator of a ratio, or the
// pre-exposure covariate for CUPED.
func HasSecondaryValue(m experiment.Metric) bool { return m.Per != "" || m.BaselineDays != 0 }

// IsAverage reports whether m is a ratio whose numerator and denominator come from the same events, such as the average order value.
func IsAverage(m experiment.Metric) bool { return m.Per == m.Event && m.PerFilter == "" }

// CountsOrders reports whether m reads orders, which later corrections and refunds can change.
func CountsOrders(m experiment.Metric) bool {
	return m.Event == experiment.EventPurchase || m.Per == experiment.EventPurchase || m.Steps != nil && slices.Contains(*m.Steps, experiment.EventPurchase)
}

// IsMoneyPerCount reports whether m is a ratio of money to a count of events that have no currency, such as revenue per
// session.
func IsMoneyPerCount(m experiment.Metric) bool {
	return m.Kind.Traits().Money && m.Per != "" && m.Per != experiment.EventPurchase
}

// HasDailySums reports whether m can be broken down by days since exposure.
func HasDailySums(m experiment.Metric) bool {
	return m.Window == nil && !m.Kind.Traits().Steps && !m.Kind.Traits().Quantile
}

// OnDays returns m restricted to a window of the given number of days, starting day days after each unit's exposure.
func OnDays(m experiment.Metric, day, days int) experiment.Metric {
	m.BaselineDays, m.Window = 0, &experiment.Window{FromHours: float64(24 * day), ToHours: float64(24 * (day + days))}
	return m
}

// StepsOf returns the event types of a funnel's steps, in order.
func StepsOf(m experiment.Metric) []string { return append(slices.Clone(*m.Steps), m.Event) }

// EventTypesOf returns the event types that m reads: the steps of a funnel, the event, and the denominator.
func EventTypesOf(m experiment.Metric) []string {
	switch {
	case m.Steps != nil:
		return StepsOf(m)
	case m.Per != "":
		return []string{m.Event, m.Per}
	}
	return []string{m.Event}
}

// Hours converts a number of hours, such as a window boundary, to a duration.
func Hours(n float64) time.Duration { return time.Duration(n * float64(time.Hour)) }

// Invalid returns an *experiment.InvalidError for a field of a request.
func Invalid(field, format string, args ...any) error {
	return &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
}

// CustomSetting returns the name of a setting that asks for other data than the standard report has, or "".
func CustomSetting(settings content.Settings) string {
	switch {
	case settings.Afresh:
		return "afresh"
	case settings.AsOf != nil:
		return "as_of"
	case !settings.DateRange.From.IsZero():
		return "from"
	case !settings.DateRange.To.IsZero():
		return "to"
	case settings.AfterStop != 0:
		return "after_stop_seconds"
	case settings.Conflicting:
		return "conflicting"
	case Tolerance(settings) != content.DefaultTolerance:
		return "tolerance_seconds"
	}
	return ""
}
