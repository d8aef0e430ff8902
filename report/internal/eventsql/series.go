package eventsql

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// seriesEventsSQL selects the events of a run's units, or of all units if the run is 0, with the time from which each
// unit's events count. The query ends with a WHERE condition, so callers can append further conditions.
func seriesEventsSQL(q *Query, s Scope, table string) string {
	columns := amountAboveSQL(experiment.MaxAmount) + ` AS out_of_range, false AS late,
			e.type, e.occurred_at, ` + orderColumnsSQL
	var sql string
	if s.Run != 0 {
		sql = `
		SELECT a.treatment, a.unit_key, a.exposed - ` + q.Arg(s.tolerance, "interval") + ` AS since, ` + columns + `
		FROM ` + table + ` e JOIN ` + exposedIDsSQL(q, s) + ` a ON a.id = e.unit_key
		WHERE NOT (` + isAfterCutoffSQL(q, s, effectiveTimeSQL) + `)`
	} else {
		unit, from := `e.unit_key`, table+` e`
		if s.Aliased {
			unit, from = `coalesce(m.person, e.unit_key)`, table+` e LEFT JOIN alias m ON m.unit_key = e.unit_key`
		}
		sql = `
		SELECT $1::integer AS treatment, ` + unit + ` AS unit_key, '-infinity'::timestamptz AS since, ` + columns + `
		FROM ` + from + `
		WHERE ` + unit + ` NOT IN (` + excludedSQL(s) + `)`
	}
	if s.asOf != nil {
		sql += ` AND e.received_at <= ` + q.Arg(*s.asOf, "timestamptz")
	}
	return sql
}

// periodBounds has the start time of each period, followed by the end of the last period.
type periodBounds struct {
	q     *Query
	times []time.Time
}

// periodSQL returns an SQL expression for the number, from 1, of the period that contains a time.
func (b periodBounds) periodSQL(at string) string { return bucketSQL(b.q, at, b.times, "timestamptz") }

// containsSQL returns a condition that is true if a time lies in any of the periods.
func (b periodBounds) containsSQL(at string) string {
	return at + ` >= ` + b.q.Arg(b.times[0], "timestamptz") + ` AND ` + at + ` < ` + b.q.Arg(b.times[len(b.times)-1], "timestamptz")
}

// visitsSQL counts units and events per period. It skips voided events, whose type is in parentheses. Of an order's versions, only
// the last counts.
func visitsSQL(q *Query, s Scope, boundaries []time.Time, event string) string {
	const columns, isVersion = `treatment, unit_key, since, type, occurred_at`, `(e.valid_from IS NOT NULL AND e.items_total >= 0)`
	b := periodBounds{q, boundaries}
	events := `
		SELECT ` + columns + ` FROM (` + seriesEventsSQL(q, s, `event`) + `
			AND (e.type NOT LIKE '(%' OR ` + isPurchaseSQL(q, s) + `) AND NOT ` + isVersion + ` AND ` + b.containsSQL(`e.occurred_at`) + `) plain
		UNION ALL
		SELECT ` + columns + ` FROM (
			SELECT *, row_number() OVER (PARTITION BY unit_key, order_id ORDER BY sequence_at DESC, occurred_at DESC, id) AS age
			FROM (` + seriesEventsSQL(q, s, q.eventTableSQL(experiment.EventPurchase)) + ` AND ` + isPurchaseSQL(q, s) + ` AND ` + isVersion + `) versions
		) ranked
		WHERE age = 1 AND ` + b.containsSQL(`occurred_at`)
	return `
SELECT treatment, period, count(*) AS units, sum(sessions)::bigint AS sessions, sum(events)::bigint AS events
FROM (
	SELECT treatment, unit_key, ` + b.periodSQL(`occurred_at`) + ` AS period,
		count(*) FILTER (WHERE type = '` + experiment.EventSession + `') AS sessions,
		count(*) FILTER (WHERE type = ` + q.Arg(event, "text") + `) AS events
	FROM (` + events + `) did
	WHERE occurred_at >= since
	GROUP BY treatment, unit_key, period
) unit
GROUP BY treatment, period`
}

// moneySQL sums amounts, and clamps the sum to the range of a bigint.
func moneySQL(amount string) string {
	return fmt.Sprintf(`greatest(-%d, least(%[1]d, coalesce(sum(%s) FILTER (WHERE NOT out_of_range AND NOT is_void), 0)))::bigint`, int64(analysis.MaxSum), amount)
}

// ordersSQL sums orders by the period in which they were placed. As in reports, an order counts with its effective
// total minus its refunds, and an order that was cancelled or refunded in full is not counted. Each period has a row
// per currency, and a row for all currencies whose amounts are meaningless. A purchase without an order ID does not
// depend on other events, so it can be filtered by time early.
func ordersSQL(q *Query, s Scope, boundaries []time.Time) string {
	b := periodBounds{q, boundaries}
	purchases := seriesEventsSQL(q, s, q.eventTableSQL(experiment.EventPurchase)) + `
			AND ` + isPurchaseSQL(q, s) + ` AND (e.order_id IS NOT NULL OR ` + b.containsSQL(`e.occurred_at`) + `)`
	return `
SELECT treatment, period, currency::text AS currency, grouping(currency) = 1 AS every,
	count(*) FILTER (WHERE bought) AS orders, count(DISTINCT unit_key) FILTER (WHERE bought) AS buyers,
	count(*) FILTER (WHERE out_of_range) AS out_of_range,
	` + moneySQL(`items_total`) + ` AS items_total,
	` + moneySQL(`discounts`) + ` AS discounts,
	` + moneySQL(`items_total::numeric - discounts`) + ` AS sales
FROM (
	SELECT treatment, unit_key, ` + b.periodSQL(`placed_at`) + ` AS period, currency, items_total, coalesce(discounts, 0) AS discounts,
		out_of_range, is_void, NOT out_of_range AND stands AND NOT is_void AS bought
	FROM (` + resolveOrdersSQL(q, s, purchases) + `
	) purchase
	WHERE placed_at >= since AND ` + b.containsSQL(`placed_at`) + ` AND (stands OR comes_off) AND NOT (is_late OR ` + isAfterCutoffSQL(q, s, `placed_at`) + `)
) counted
GROUP BY GROUPING SETS ((treatment, period, currency), (treatment, period))`
}

// VisitsRow holds the activity of a treatment's units in one period. Periods are numbered from 1.
type VisitsRow struct {
	Treatment int32
	Period    int32
	Units     int64
	Sessions  int64
	Events    int64
}

// OrdersRow holds the totals of a period's orders in one currency. If Every is set, the row covers all currencies and
// only its counts are meaningful.
type OrdersRow struct {
	Treatment  int32
	Period     int32
	Currency   *string
	Every      bool
	Orders     int64
	Buyers     int64
	ItemsTotal int64
	Discounts  int64
	Sales      int64
	OutOfRange int64 // purchases with out-of-range amounts, which the other fields exclude
}

// Visits counts units, sessions and the events of type event per period. boundaries has the start of each period and the end
// of the last period.
func (s Scope) Visits(ctx context.Context, boundaries []time.Time, event string) ([]VisitsRow, error) {
	q := s.query()
	return collect[VisitsRow](ctx, q, "count units and events", visitsSQL(q, s, boundaries, event))
}

// Orders sums the orders per period. boundaries has the start of each period and the end of the last period.
func (s Scope) Orders(ctx context.Context, boundaries []time.Time) ([]OrdersRow, error) {
	q := s.query()
	return collect[OrdersRow](ctx, q, "aggregate orders", ordersSQL(q, s, boundaries))
}

// buyersSQL is domainUnits.assignedSQL for all units that have a purchase event in the span. They count from the span's start.
func (s Span) buyersSQL(q *Query) string {
	return `
		SELECT coalesce(m.person, e.unit_key) AS unit_key, 0::smallint AS treatment, 0::bigint AS version,
			` + q.timeSQL(s.From) + ` AS assigned_at, ` + q.timeSQL(s.From) + ` AS exposed_at
		FROM ` + q.eventTableSQL(experiment.EventPurchase) + ` e LEFT JOIN alias m ON m.unit_key = e.unit_key
		WHERE e.type = 'purchase' AND ` + s.includesSQL(q) + ` AND $1::integer IS NOT NULL
		GROUP BY 1`
}

// WarnOfMiscounted returns a report's warnings on the purchases and sessions of a span. event is a further event type to check, or "".
func (s Scope) WarnOfMiscounted(ctx context.Context, span Span, event string) (warnings []string, err error) {
	var e experiment.Experiment
	var r content.Report
	for _, eventType := range []string{experiment.EventPurchase, experiment.EventSession, cmp.Or(event, experiment.EventSession)} {
		e.Metrics = append(e.Metrics, experiment.Metric{Kind: experiment.MetricCount, Event: eventType})
	}
	if s.Run == 0 {
		s.domain = &domainUnits{span: span, groupsInPostgres: `SELECT key FROM unit`, areBuyers: true}
	}
	if r.StrayRefunds, err = s.CountStrayRefunds(ctx, e, span.From); err != nil {
		return nil, err
	}
	if r.OrderProblems, err = s.FindOrderProblems(ctx, e, span.From); err != nil {
		return nil, err
	}
	if span.To.Before(s.Horizon) {
		s.Horizon = span.To
	}
	r.SuspectedDuplicates, err = s.FindSuspectedDuplicates(ctx, e, span.From)
	return r.MiscountedEventWarnings(), err
}
