package analysis

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// MetricsOf returns those of an experiment, or the usual ones if it names none.
func MetricsOf(e experiment.Experiment) []experiment.Metric {
	if len(e.Metrics) > 0 {
		return e.Metrics
	}
	return experiment.UsualMetrics()
}

// Tolerance returns by how much an event may be earlier than the exposure.
func Tolerance(s content.Settings) time.Duration {
	return *cmp.Or(s.Tolerance, new(content.DefaultTolerance))
}

// WaitsForWindow reports whether a unit only counts once some time after its exposure is over.
func WaitsForWindow(m experiment.Metric) bool {
	return m.Window != nil && !m.Kind.Traits().Steps
}

// HasSecondAmount reports whether m has a second amount for each unit: what a ratio divides by, or what
// the unit did before its exposure.
func HasSecondAmount(m experiment.Metric) bool { return m.Per != "" || m.BaselineDays != 0 }

// IsMoneyPerCount reports whether a metric is money for each of something that has no currency.
func IsMoneyPerCount(m experiment.Metric) bool {
	return m.Kind.Traits().Money && m.Per != "" && m.Per != experiment.EventPurchase
}

// HasDailySums reports whether m can be told apart by days since the exposure.
func HasDailySums(m experiment.Metric) bool {
	return m.Window == nil && !m.Kind.Traits().Steps && !m.Kind.Traits().Quantile
}

// OnDays is m of what units did on so many days, from the one on that begins day days after their exposure.
func OnDays(m experiment.Metric, day, days int) experiment.Metric {
	m.BaselineDays, m.Window = 0, &experiment.Window{FromHours: float64(24 * day), ToHours: float64(24 * (day + days))}
	return m
}

// StepsOf returns the types of event of a funnel, in their order.
func StepsOf(m experiment.Metric) []string { return append(slices.Clone(*m.Steps), m.Event) }

// Hours converts a bound of a window.
func Hours(n float64) time.Duration { return time.Duration(n * float64(time.Hour)) }

// Invalid refuses a field of a request.
func Invalid(field, format string, args ...any) error {
	return &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
}
