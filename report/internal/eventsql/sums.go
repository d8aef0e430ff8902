package eventsql

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// Sums implements analysis.Source. It aggregates events by unit, and then units by treatment.
func (s Scope) Sums(ctx context.Context, m experiment.Metric, caps analysis.Caps) ([]analysis.SumsRow, error) {
	m = s.forAllDays(m)
	s, err := s.withFixedPoint(ctx, m)
	if err == nil {
		s, err = s.withoutRegrouping(ctx, m)
	}
	if err != nil {
		return nil, err
	}
	q := s.query()
	units := unitsSQL(q, s, m)
	if m.Kind.Traits().Steps && s.Totals == nil && !s.preExposure {
		units += lastStepTalliesSQL(q, s, m)
	}
	rows, err := s.readAdjustableSums(ctx, q, units, m, caps, "period, ")
	if err != nil {
		return nil, err
	}
	t := s.newTotals(m, caps)
	err = t.add(rows, func(r *partialSums) bool {
		return s.includesSegment(r.Cell/cellsPerSegment) && r.Period == max(s.day-1, 0)
	})
	return t.rows(), err
}

// readSums runs a statement from sumsSQL.
func (s Scope) readSums(ctx context.Context, q *Query, sql string) ([]partialSums, error) {
	earlier := len(s.results[sql])
	rows, err := collectOnce[partialSums](ctx, s, q, "aggregate the metric", sql)
	if s.OnSums != nil && len(s.results[sql]) > earlier {
		s.OnSums()
	}
	return rows, err
}

// OnDay implements analysis.Source.
func (s Scope) OnDay(day int) analysis.Source {
	s.day, s.breakdown = day+1, nil
	return s
}

// forAllDays widens the metric of one day to all days of the report, so that one query serves all of them.
func (s Scope) forAllDays(m experiment.Metric) experiment.Metric {
	if s.day == 0 {
		return m
	}
	return analysis.OnDays(m, 0, s.days)
}

// IsMissing implements analysis.Source. Every metric can be computed from raw events.
func (Scope) IsMissing(experiment.Metric) bool { return false }

// unitsSQL aggregates the events of exposed units into one row per unit, currency and period. Every join uses an indexed
// key, so no plan of PostgreSQL can be quadratic, even with wrong planner statistics.
//
// The column acted is true if the unit converted, counted is the number of its counted events, and value is their sum. other and
// pair hold the secondary value, if m has one (see pairSQL). talliesSQL has the remaining columns.
func unitsSQL(q *Query, s Scope, m experiment.Metric) string {
	if s.Totals != nil {
		return s.Totals(q, m)
	}
	if m.Kind.Traits().Steps {
		return funnelSQL(q, s, m)
	}
	events, secondary := metricEventsSQL(q, s, m)
	if secondary != "" {
		secondary += ` AS other,`
	}
	value := `0`
	if m.Kind.Traits().Additive {
		value = `coalesce(` + s.unitSumSQL(`value`, `fate = 'counts'`) + `, 0)::numeric`
	}
	const unit = "unit_key, treatment, period"
	acted, groupBy := `bool_or(acted)`, `GROUP BY `+unit+`, currency`
	if s.isGrouped {
		acted, groupBy = `acted`, ""
	}
	sql := `
	SELECT ` + unit + `, currency, ` + acted + ` AS acted,
		` + s.unitSumSQL(`events`, `fate = 'counts'`) + `::bigint AS counted,
		` + value + ` AS value,
		` + secondary + talliesSQL(s, m) + `
	FROM (` + events + `) act
	WHERE period IS NOT NULL
	` + groupBy
	if analysis.IsMoneyPerCount(m) {
		// The denominator has no currency, so it applies to the unit's amount in every currency.
		return `SELECT *, max(other) OVER (PARTITION BY ` + unit + `) AS pair FROM (` + sql + `) unit`
	}
	return sql
}

// unitSumSQL returns a column of unitsSQL: the sum of an amount over the unit's events that meet a condition.
func (s Scope) unitSumSQL(amount, condition string) string {
	sql := `(CASE WHEN ` + condition + ` THEN ` + amount + ` END)`
	if s.isGrouped {
		return sql
	}
	return `sum` + sql
}

// metricEventsSQL returns the query for the classified events of m, and an aggregate expression for a unit's secondary
// value, or "" if m has none. The secondary value is the denominator of a ratio or the CUPED covariate.
func metricEventsSQL(q *Query, s Scope, m experiment.Metric) (events, secondary string) {
	events = classifiedEventsSQL(q, s, s.filterFor(m), m.Kind.Traits())
	switch {
	case analysis.IsAverage(m):
		isItem := `fate = 'counts'` // The database then reuses the aggregate of the column counted.
		if m.Event == experiment.EventPurchase {
			isItem = `acted`
		}
		items := `events`
		if m.Kind.Traits().NeedsValue { // An event without a value must not lower the average.
			items = `valued`
		}
		secondary = `coalesce(` + s.unitSumSQL(items, isItem) + `, 0)::numeric`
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
		c.event, c.allowsMissing = m.Per, true // A filter such as a product category does not apply to sessions.
		c.property, c.distinct = "", 0
		if m.PerFilter != "" {
			c.where, c.rule, c.allowsMissing = nil, parseRule(m.PerFilter), false
		}
	} else {
		c.from, c.to, c.hasEnd, c.isBaseline = -time.Duration(m.BaselineDays)*24*time.Hour, -s.tolerance, true, true
	}
	return c, kind
}

// secondaryEventsSQL returns a UNION ALL branch that selects the events of the secondary value, with 'other' in the status
// column fate.
func secondaryEventsSQL(q *Query, s Scope, m experiment.Metric) string {
	c, kind := secondaryFilter(s, m)
	return `
	UNION ALL
	SELECT unit_key, treatment, currency, 'other', false, false, ` + amountColumns + ` FROM (` + classifiedEventsSQL(q, s, c, kind) + `) other WHERE fate = 'counts'`
}

// pairSQL returns the name of the unitsSQL column with the denominator or the CUPED covariate for the row's value. The name is
// "pair" if one denominator serves the amounts in all currencies, and otherwise "other".
func pairSQL(m experiment.Metric) string {
	if analysis.IsMoneyPerCount(m) {
		return "pair"
	}
	return "other"
}

// sumsSQL aggregates units, a query with the columns of unitsSQL, into rows of the type partialSums. groupBy lists additional
// grouping columns, each followed by a comma. The values of capped units are given in multiples of the cap.
func sumsSQL(q *Query, s Scope, units string, m experiment.Metric, caps analysis.Caps, groupBy string) string {
	sum, secondary := s.fixed.sumSQL, ""
	if pair := pairSQL(m); analysis.HasSecondaryValue(m) {
		secondary = `,
	count(*) FILTER (WHERE other <> 0) AS others, count(*) FILTER (WHERE amount <> 0 AND ` + pair + ` = 0) AS alone, ` + sum(`other`, `1`) + ` AS other,
	` + sum(`other`, `other`) + ` AS other_squares, ` + sum(`amount`, pair) + ` AS products,
	` + sum(`CASE WHEN `+pair+` <> 0 THEN amount ELSE 0 END`, `1`) + ` AS paired`
	}
	return `
SELECT ` + groupBy + `treatment AS cell, currency, coalesce(sum(counted), 0)::bigint AS counted, count(*) FILTER (WHERE acted) AS converted,
	` + sum(`amount`, `1`) + ` AS sum, ` + sum(`amount`, `amount`) + ` AS squares, count(*) FILTER (WHERE is_capped) AS capped,
	` + sum(`volume`, `1`) + ` AS exact_volume, ` + sum(`unsigned`, `1`) + ` AS exact_unsigned,
	` + eachTally(`coalesce(sum(@), 0)::bigint AS @`) + secondary + covariateProductsSQL(s, m) + `
FROM (
	SELECT *, CASE WHEN is_capped THEN ` + denominatorSQL(m) + ` ELSE value END AS amount
	FROM (SELECT *, ` + isCappedSQL(q, s, m, caps) + ` AS is_capped FROM (` + units + `) unit) unit
) unit
GROUP BY ` + groupBy + `treatment, currency, is_capped`
}
