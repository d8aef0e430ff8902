package eventsql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/regression"
)

// The covariates of the automatic adjustment describe a unit's events before its exposure. They are whole numbers, so all databases get the
// same sums. A square root is correctly rounded in every database, unlike a logarithm.

// HistoryValueSQL converts the value of an event other than a purchase to hundredths. value must not be null.
func HistoryValueSQL(value string) string {
	return `floor(least(greatest(` + value + `, -20000000), 20000000) * 100)`
}

// CovariatesSQL returns the expressions for a unit's covariates, from its totals in the columns recent (the events in analysis.RecentPeriod),
// events, amount and denominators. The product of two covariates fits into 64 bits. Runs depend on these expressions, so they cannot change.
func CovariatesSQL(m experiment.Metric) []string {
	const events, amount = `least(events, 2000000000)`, `least(greatest(amount, -2000000000), 2000000000)`
	return []string{
		`least(recent, 2000000000)`, `least(events, 1)`, events, `floor(sqrt(` + events + ` * 10000))`,
		amount, `floor(sqrt(greatest(` + amount + `, 0) * 100))`, `least(denominators, 2000000000)`,
	}[:analysis.CountCovariates(m)]
}

// usesHistory reports whether the sums of m include its covariates.
func (s Scope) usesHistory(m experiment.Metric) bool {
	return analysis.UsesHistory(s.method, m) && s.day == 0 && s.Totals == nil
}

// beforeExposure restricts c to a unit's history. Orders count as they were at the end of the history.
func (s Scope) beforeExposure(c eventFilter) eventFilter {
	end := -max(s.tolerance, analysis.HistoryGap)
	c.from, c.to, c.hasEnd, c.statusBeforeWindow, c.maturesAfter = -analysis.HistoryPeriod, end, true, "outside", 0
	c.isBaseline, c.cutoffOffset, c.isHistory, c.since = true, end, true, s.method.HistorySince
	if c.distinct != 0 || c.event == experiment.EventPurchase {
		c.property, c.distinct = "", 0
	}
	return c
}

// listHistoryFilters returns the filter for the events of m, and another filter if a ratio has other events in its denominator.
func (s Scope) listHistoryFilters(m experiment.Metric) []eventFilter {
	if !s.usesHistory(m) {
		return nil
	}
	filters := []eventFilter{s.beforeExposure(s.filterFor(m))}
	if m.Per != "" && !analysis.IsAverage(m) {
		denominator, _ := secondaryFilter(s, m)
		filters = append(filters, s.beforeExposure(denominator))
	}
	return filters
}

// historyTotalsSQL returns a FROM item with the totals of each unit that has a history of the events of c. The amount is the sales of
// purchases, and the value of other events.
func historyTotalsSQL(q *Query, s Scope, c eventFilter) string {
	if q.duck != nil && len(s.historyTypes) > 1 && c.selectsWholeType() && slices.Contains(s.historyTypes, c.event) {
		return sharedHistoryTotalsSQL(q, s, c)
	}
	var events string
	if c.event == experiment.EventPurchase {
		events = `
		SELECT unit_key, treatment, exposed, placed_at AS occurred_at, stands AND NOT cancelled AS is_counted,
			CASE WHEN is_void THEN 0 ELSE items_total - coalesce(discounts, 0) END AS amount
		FROM (` + classifiedPurchasesSQL(q, s, c, experiment.MetricSales.Traits()) + `) judged WHERE fate = 'counts'`
	} else {
		events = `
		SELECT unit_key, treatment, exposed, occurred_at, true AS is_counted, ` + HistoryValueSQL(`coalesce(value, 0)`) + `::bigint AS amount
		FROM (` + timedEventsSQL(q, s, c) + `) timed WHERE timing = 'counts'`
	}
	return q.shared(`
		SELECT unit_key, treatment, exposed, count(*) FILTER (WHERE is_counted) AS events, least(greatest(sum(amount), -9e15), 9e15)::bigint AS amount,
			count(*) FILTER (WHERE is_counted AND occurred_at >= exposed + ` + q.Arg(-analysis.RecentPeriod, "interval") + `) AS recent
		FROM (` + events + `) earlier
		GROUP BY unit_key, treatment, exposed`)
}

// covariatesSQL selects the covariates z0, z1, … of the units that have a history.
func covariatesSQL(q *Query, s Scope, m experiment.Metric) string {
	filters := s.listHistoryFilters(m)
	totals := historyTotalsSQL(q, s, filters[0])
	if len(filters) > 1 {
		totals = q.shared(`
		SELECT unit_key, treatment, exposed, max(events) AS events, sum(amount)::bigint AS amount, max(recent) AS recent, max(denominators) AS denominators
		FROM (
			SELECT *, 0 AS denominators FROM ` + totals + ` own
			UNION ALL
			SELECT unit_key, treatment, exposed, 0, 0, 0, events FROM ` + historyTotalsSQL(q, s, filters[1]) + ` other
		) together
		GROUP BY unit_key, treatment, exposed`)
	}
	columns := CovariatesSQL(m)
	for i, expression := range columns {
		columns[i] = fmt.Sprintf(`%s::bigint AS z%d`, expression, i)
	}
	return `SELECT unit_key, treatment, exposed, ` + strings.Join(columns, ", ") + ` FROM ` + totals + ` totals`
}

// eachCovariate returns a comma-separated list with the result of expression for the column of each covariate.
func eachCovariate(m experiment.Metric, expression func(z string) string) string {
	list := make([]string, analysis.CountCovariates(m))
	for i := range list {
		list[i] = expression(fmt.Sprint(`z`, i))
	}
	return strings.Join(list, ", ")
}

// covariateProductsSQL returns the columns of sumsSQL with the products of the covariates and the units' values, or "".
func covariateProductsSQL(s Scope, m experiment.Metric) string {
	if !s.usesHistory(m) {
		return ""
	}
	withValue := func(z string) string { return s.fixed.sumSQL(`amount`, z) }
	if m.Kind.Traits().Share {
		withValue = func(z string) string { return `coalesce(sum(CASE WHEN acted THEN ` + z + ` END), 0)` }
	}
	sql := ",\n\t" + `concat_ws(',', ` + eachCovariate(m, withValue) + `) AS with_value`
	if m.Per != "" {
		sql += ",\n\t" + `concat_ws(',', ` + eachCovariate(m, func(z string) string { return s.fixed.sumSQL(`other`, z) }) + `) AS with_other`
	}
	return sql
}

// momentsSQL selects the sums of the covariates and of their products, by the cell and by the period in which the units start to count.
func momentsSQL(q *Query, s Scope, m experiment.Metric) string {
	sums := []string{eachCovariate(m, func(z string) string { return `sum(` + z + `)` })}
	for _, p := range regression.Pairs(analysis.CountCovariates(m)) {
		sums = append(sums, fmt.Sprintf(`sum(z%d * z%d)`, p[0], p[1]))
	}
	c, isMature := s.filterFor(m), `true`
	if c.maturesAfter > 0 {
		isMature = `exposed < ` + q.Arg(s.WindowCutoff(c.maturesAfter), "timestamptz")
	}
	return `
SELECT treatment AS cell, ` + periodSQL(q, s, c, `exposed`) + ` AS period, concat_ws(',', ` + strings.Join(sums, ", ") + `) AS moments
FROM (` + covariatesSQL(q, s, m) + `) history
WHERE ` + isMature + `
GROUP BY 1, 2`
}

// readAdjustableSums reads the result of sumsSQL, together with the sums for the automatic adjustment if the run has that.
func (s Scope) readAdjustableSums(ctx context.Context, q *Query, units string, m experiment.Metric, caps analysis.Caps, groupBy string) ([]partialSums, error) {
	s, err := s.WithSoundHistory(ctx, m)
	if err != nil {
		return nil, err
	}
	var moments []partialSums
	if s.usesHistory(m) {
		other := s.query()
		if moments, err = collectOnce[partialSums](ctx, s, other, "aggregate the units' histories", momentsSQL(other, s, m)); err != nil {
			return nil, err
		}
	}
	if s.method.IsAdjusted = len(moments) > 0; s.method.IsAdjusted {
		// PostgreSQL cannot plan a full join as a nested loop, which would be quadratic. The condition must not let it simplify the join.
		units = `
	SELECT unit.*, ` + eachCovariate(m, func(z string) string { return z }) + `
	FROM (` + units + `) unit ` + q.choose(`FULL`, `LEFT`) + ` JOIN (` + covariatesSQL(q, s, m) + `) history ON history.unit_key = unit.unit_key
	WHERE coalesce(unit.treatment, -1) >= 0`
	}
	rows, err := s.readSums(ctx, q, sumsSQL(q, s, units, m, caps, groupBy))
	return slices.Concat(rows, moments), err
}
