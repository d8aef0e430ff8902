package eventsql

import (
	"cmp"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// These values of experiment.MetricTraits.Adds have faster forms.
const (
	addsNothingSQL = `0::numeric`
	addsOneSQL     = `1::numeric`
	addsValueSQL   = `value::text::numeric`
)

// addsSQL returns the expression for the amount that an event of a type adds to a metric of a kind.
func addsSQL(kind experiment.MetricTraits, event string) string {
	if event == experiment.EventPurchase {
		return cmp.Or(kind.AddsOrder, kind.Adds)
	}
	return kind.Adds
}

// forKind returns a copy of s that computes a kind's amounts exactly. DuckDB has no exact decimals, so PostgreSQL computes any
// expression that is neither an event's value nor known to be a whole number.
func (s Scope) forKind(kind experiment.MetricTraits, event string) Scope {
	exactOnEngine := []string{
		addsNothingSQL, addsOneSQL, addsValueSQL,
		`(stands AND NOT cancelled)::int::numeric`, `items_total::numeric - coalesce(discounts, 0)`, `coalesce(discounts, 0)::numeric`, `is_new::int::numeric`,
	}
	if !slices.Contains(exactOnEngine, addsSQL(kind, event)) {
		s.View = s.OnPostgreSQL()
	}
	return s
}
