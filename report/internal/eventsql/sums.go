package eventsql

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// Sums implements analysis.Source. It aggregates events by unit, and then units by treatment.
func (s Scope) Sums(ctx context.Context, m experiment.Metric, caps analysis.Caps) ([]analysis.SumsRow, error) {
	q := s.Query()
	return Collect[analysis.SumsRow](ctx, q, "aggregate the metric", SumsSQL(UnitsSQL(q, s, m), CapSQL(q, caps), m, ""))
}

// IsMissing implements analysis.Source. Every metric can be computed from raw events.
func (Scope) IsMissing(experiment.Metric) bool { return false }

// UnitsSQL aggregates the events of exposed units into one row per unit and currency, and per day since exposure if
// s.Daily is set. Every join uses an indexed key, so no plan can be quadratic, even with wrong planner statistics. Sums
// use numeric to stay exact. A float8 is converted through its text form, because a direct cast drops digits.
//
// The column acted is true if the unit converted, counted is the number of its counted events, and value is their sum. other and
// pair hold the secondary value, if m has one (see PairSQL). Tallies lists the remaining columns.
func UnitsSQL(q *Query, s Scope, m experiment.Metric) string {
	if m.Kind.Traits().Steps {
		return funnelSQL(q, s, m)
	}
	events, secondary := metricEventsSQL(q, s, m)
	if secondary != "" {
		secondary += ` AS other,`
	}
	unit := "unit_key, treatment"
	if s.Daily {
		unit += ", day"
		events = `SELECT *, floor(extract(epoch FROM entered - exposed) / 86400)::integer AS day FROM (` + events + `) act WHERE fate IN ('counts', 'other')`
	}
	sql := `
	SELECT ` + unit + `, currency, bool_or(acted) AS acted,
		count(*) FILTER (WHERE fate = 'counts') AS counted,
		coalesce(sum(value) FILTER (WHERE fate = 'counts'), 0) AS value,
		` + secondary + talliesSQL(m.Kind.Traits()) + `
	FROM (` + events + `) act
	GROUP BY ` + unit + `, currency`
	if analysis.IsMoneyPerCount(m) {
		// The denominator has no currency, so it applies to the unit's amount in every currency.
		return `SELECT *, max(other) OVER (PARTITION BY ` + unit + `) AS pair FROM (` + sql + `) unit`
	}
	return sql
}

// metricEventsSQL returns the query for the classified events of m, and an aggregate expression for a unit's secondary
// value, or "" if m has none. The secondary value is the denominator of a ratio or the CUPED covariate.
func metricEventsSQL(q *Query, s Scope, m experiment.Metric) (events, secondary string) {
	events = classifiedEventsSQL(q, s, s.filterFor(m), m.Kind.Traits())
	switch {
	case m.Per == m.Event: // the numerator and the denominator use the same events
		secondary = `count(*) FILTER (WHERE acted)::numeric`
	case analysis.HasSecondaryValue(m):
		events += secondaryEventsSQL(q, s, m)
		secondary = `coalesce(sum(value) FILTER (WHERE fate = 'other'), 0)`
	}
	return events, secondary
}

// secondaryFilter returns the event filter and the traits of m's secondary value. For a ratio, that value is the
// number of orders or of events of another type. For CUPED, it is the metric's value before exposure.
func secondaryFilter(s Scope, m experiment.Metric) (eventFilter, experiment.MetricTraits) {
	c, kind := s.filterFor(m), m.Kind.Traits()
	if m.Per != "" {
		money := kind.Money
		kind = experiment.MetricCount.Traits()
		kind.Money = money
		c.event, c.where = m.Per, nil
	} else {
		c.from, c.to, c.hasEnd = -time.Duration(m.BaselineDays)*24*time.Hour, -s.tolerance, true
	}
	return c, kind
}

// secondaryEventsSQL returns a UNION ALL branch that selects the events of the secondary value, with 'other' in the status
// column fate.
func secondaryEventsSQL(q *Query, s Scope, m experiment.Metric) string {
	c, kind := secondaryFilter(s, m)
	return `
	UNION ALL
	SELECT unit_key, treatment, currency, 'other', false, false, value, exposed, entered, unsigned FROM (` + classifiedEventsSQL(q, s, c, kind) + `) other WHERE fate = 'counts'`
}

// PairSQL returns the name of the UnitsSQL column with the denominator or the CUPED covariate for the row's value. The name is
// "pair" if one denominator serves the amounts in all currencies, and otherwise "other".
func PairSQL(m experiment.Metric) string {
	if analysis.IsMoneyPerCount(m) {
		return "pair"
	}
	return "other"
}

// SumsSQL aggregates per-unit rows into one row per treatment and currency. groupBy lists additional grouping columns,
// each followed by a comma. Each unit's value is capped at the SQL expression ceiling, unless ceiling is empty. units is
// a query with the columns of UnitsSQL. The result's columns correspond to the fields of analysis.SumsRow.
func SumsSQL(units, ceiling string, m experiment.Metric, groupBy string) string {
	value, capped := "value", "false"
	if ceiling != "" {
		value, capped = CappedValueSQL(m, ceiling)
	}
	columns, sums := "", ""
	if analysis.HasSecondaryValue(m) {
		columns = ", other, " + PairSQL(m) + " AS pair"
		sums = `,
	count(*) FILTER (WHERE other <> 0) AS others, count(*) FILTER (WHERE value <> 0 AND pair = 0) AS alone, coalesce(sum(other), 0)::text AS other,
	coalesce(sum(other * other), 0)::text AS other_squares, coalesce(sum(value * pair), 0)::text AS products,
	coalesce(sum(value) FILTER (WHERE pair <> 0), 0)::text AS paired`
	}
	return `
SELECT ` + groupBy + `treatment, currency, sum(counted)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
	coalesce(sum(value), 0)::text AS sum, coalesce(sum(value * value), 0)::text AS squares,
	count(*) FILTER (WHERE capped) AS capped,
	` + EachTally(`sum(@) AS @`) + sums + `
FROM (
	SELECT ` + groupBy + `treatment, currency, counted, acted, ` + value + ` AS value, ` + capped + ` AS capped,
		` + EachTally(`@`) + columns + `
	FROM (` + units + `) unit
) unit
GROUP BY ` + groupBy + `treatment, currency`
}
