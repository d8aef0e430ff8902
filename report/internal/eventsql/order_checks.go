package eventsql

import (
	"context"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/columnar"
)

// The checks in this file find purchase events that the rules for orders treat in another way than their sender has probably meant.

// OrderCheckPages limits a check for which no index exists to about a million events in PostgreSQL. The report engine reads all purchases.
const OrderCheckPages = 20_000

// fromAllOrdersSQL returns the clauses FROM and WHERE for the servers' purchase events e of all units since a time, with their aliases m.
func fromAllOrdersSQL(q *Query, s Scope, since time.Time) string {
	events := q.choose(`event e `+PageSampleSQL(OrderCheckPages), columnar.PurchaseTable+` e`)
	isKnown := `e.occurred_at >= ` + q.Arg(since.Add(-s.tolerance), "timestamptz") + ` AND NOT (` + isAfterCutoffSQL(q, s, effectiveTimeSQL) + `)`
	if s.asOf != nil {
		isKnown += ` AND e.received_at <= ` + q.Arg(*s.asOf, "timestamptz")
	}
	return `FROM ` + events + ` LEFT JOIN alias m ON m.unit_key = e.unit_key
	WHERE e.type = 'purchase' AND e.order_id IS NOT NULL AND coalesce(e.sender, 1) = 1 AND ` + isKnown
}

// PostgreSQL expects the many conditions on exposed units to leave about one purchase, and would then compare each purchase with each
// other event. joinWithoutLoopSQL and hasOrderInSQL leave the planner no such choice.

// joinWithoutLoopSQL returns a join that PostgreSQL cannot run as a nested loop. The caller must ignore the rows without a match.
func joinWithoutLoopSQL(q *Query) string { return q.choose(`FULL JOIN`, `JOIN`) }

// hasOrderInSQL is true if a table has the order ID. IS TRUE keeps PostgreSQL from turning the condition into a join.
func hasOrderInSQL(q *Query, orderID, table string) string {
	condition := orderID + ` IN (SELECT order_id FROM ` + table + `)`
	return q.choose(`(`+condition+`) IS TRUE`, condition)
}

// CountStrayRefunds counts the counted orders that have a refund or a cancellation since a time under another user's ID. A refund reaches its order through its
// unit, and the report's other queries never read the events of a guest's ID. If that ID has an order with the same order ID, the refund
// is stray only if both orders were placed together, and the counted order has no refund. An order ID that several buyers have identifies no order.
func (s Scope) CountStrayRefunds(ctx context.Context, e experiment.Experiment, since time.Time) (int64, error) {
	if !slices.Contains(listEventTypes(e), experiment.EventPurchase) {
		return 0, nil
	}
	s.breakdown, s.segment = nil, 0
	q := s.query()
	orders := exposedEventsSQL(q, s, eventFilter{event: experiment.EventPurchase}, `, e.order_id, e.items_total`)
	const isForeign = `total.items_total > 0 AND refund.person <> total.unit_key`
	skew := q.Arg(experiment.ClockSkew, "interval")
	row, err := collectOne[struct{ Orders int64 }](ctx, q, "look for refunds that name another buyer", `
WITH refund AS MATERIALIZED (
	SELECT e.order_id, coalesce(m.person, e.unit_key) AS person, e.items_total < 0 AS is_refund, (
		SELECT min(own.occurred_at) FROM `+q.eventTableSQL(experiment.EventPurchase)+` own
		WHERE own.unit_key = e.unit_key AND own.order_id = e.order_id AND own.type = 'purchase' AND own.items_total > 0) AS placed_at
	`+fromAllOrdersSQL(q, s, since)+` AND e.items_total <= 0
)
SELECT count(*) AS orders FROM (
	SELECT total.order_id FROM (
		SELECT * FROM (`+orders+`) seen
		WHERE EXISTS (SELECT 1 FROM refund) AND `+hasOrderInSQL(q, `order_id`, `refund`)+` AND NOT late AND occurred_at >= exposed + `+q.Arg(-s.tolerance, "interval")+`
	) total `+joinWithoutLoopSQL(q)+` refund ON refund.order_id = total.order_id
	GROUP BY total.order_id
	HAVING count(DISTINCT total.unit_key) FILTER (WHERE total.items_total > 0) = 1 AND (
		bool_or(`+isForeign+` AND is_refund AND refund.placed_at IS NULL)
		OR bool_or(`+isForeign+` AND is_refund AND refund.placed_at BETWEEN total.occurred_at - `+skew+` AND total.occurred_at + `+skew+`) AND min(total.items_total) >= 0
		OR bool_or(`+isForeign+` AND NOT is_refund AND refund.placed_at IS NULL) AND NOT bool_or(total.items_total = 0))
) refunded`)
	return row.Orders, err
}

// strayTotalsSQL selects the problem content.StrayTotals for each counted order whose ID has a later total under one other user's ID. The copy
// of an order for another unit type has the same amounts, and an order ID that three users have identifies no order.
func strayTotalsSQL(q *Query, s Scope, since time.Time) string {
	return `
	SELECT '` + content.StrayTotals + `' AS problem
	FROM (SELECT * FROM counted WHERE items_total > 0) total ` + joinWithoutLoopSQL(q) + ` (
		SELECT *, count(*) OVER (PARTITION BY order_id) AS persons FROM (
			SELECT e.order_id, coalesce(m.person, e.unit_key) AS person, min(e.occurred_at) AS first_at, min(e.items_total) AS lowest, max(e.items_total) AS highest
			` + fromAllOrdersSQL(q, s, since) + ` AND e.items_total > 0 AND ` + hasOrderInSQL(q, `e.order_id`, `counted`) + `
			GROUP BY 1, 2
		) named
	) other ON other.order_id = total.order_id AND other.persons <= 2 AND other.person <> total.unit_key
	GROUP BY total.order_id, total.unit_key
	HAVING count(DISTINCT other.person) = 1 AND min(other.first_at) >= min(total.occurred_at) - ` + q.Arg(experiment.ClockSkew, "interval") + `
		AND NOT (bool_or(total.items_total = other.lowest) AND bool_or(total.items_total = other.highest))`
}

// zeroTotalsSQL selects the problem content.ZeroTotals if some orders with an ID count with a total of 0, but most orders have a positive total.
func zeroTotalsSQL(q *Query, s Scope) string {
	all := eventFilter{event: experiment.EventPurchase, from: -s.tolerance, statusBeforeWindow: "before"}
	return `
	SELECT '` + content.ZeroTotals + `' AS problem
	FROM (` + classifiedPurchasesSQL(q, s, all, experiment.MetricConversion.Traits()) + `) judged
	WHERE fate = 'counts' AND stands AND NOT cancelled
	HAVING count(*) FILTER (WHERE items_total = 0 AND order_id IS NOT NULL) BETWEEN 1 AND count(*) FILTER (WHERE items_total > 0)`
}

// isLateStateSQL is true for an order's first version, which applies from the placing, if the version describes the order as of a time after the
// cutoff. A query's version dates from its load, and may be up to a day late, as with a nightly feed.
func isLateStateSQL(q *Query, s Scope) string {
	if !s.hasCutoff() {
		return `false`
	}
	describedAt := `sequence_at - CASE WHEN is_unstamped THEN ` + q.Arg(24*time.Hour, "interval") + ` ELSE ` + q.Arg(experiment.ClockSkew, "interval") + ` END`
	return `valid_from = occurred_at AND ` + isAfterCutoffSQL(q, s, describedAt)
}

// FindOrderProblems examines the purchases of a sample of the units, and other units' totals of the same orders since a time. Its results are the values of
// content.Report.OrderProblems.
func (s Scope) FindOrderProblems(ctx context.Context, e experiment.Experiment, since time.Time) (problems []string, err error) {
	if !slices.Contains(listEventTypes(e), experiment.EventPurchase) {
		return nil, nil
	}
	exposed, err := s.countExposed(ctx)
	if err != nil {
		return nil, err
	}
	s = s.sample(exposed, filterCheckUnits)
	s.breakdown, s.segment = nil, 0
	q := s.query()
	isTogether := func(column string) string {
		return `max(` + column + `) FILTER (WHERE items_total > 0) <= min(` + column + `) FILTER (WHERE items_total > 0) + ` + q.Arg(RepeatedWithin, "interval")
	}
	const isSentRefund = `items_total < 0 AND order_id IS NOT NULL AND ` + ordertable.NotFromFileSQL
	rows, err := collect[struct{ Problem string }](ctx, q, "look for orders that count in an unexpected way", `
WITH counted AS MATERIALIZED (
	SELECT * FROM (`+exposedEventsSQL(q, s, eventFilter{event: experiment.EventPurchase}, `, `+orderColumnsSQL)+`) seen
	WHERE NOT late AND occurred_at >= exposed + `+q.Arg(-s.tolerance, "interval")+`
)
SELECT DISTINCT problem FROM (
	SELECT CASE
		WHEN bool_or(`+isLateStateSQL(q, s)+`) THEN '`+content.LateStates+`'
		WHEN count(valid_from) = 0 AND count(DISTINCT items_total) FILTER (WHERE items_total > 0) > 1 AND `+isTogether(`occurred_at`)+` AND `+isTogether(`sequence_at`)+`
			THEN '`+content.LineItems+`'
		WHEN bool_and(coalesce(discounts, 0) > items_total) FILTER (WHERE items_total > 0) THEN '`+content.ExcessDiscounts+`'
		WHEN count(*) FILTER (WHERE `+isSentRefund+`) > count(DISTINCT (items_total, occurred_at)) FILTER (WHERE `+isSentRefund+`) THEN '`+content.RepeatedRefunds+`'
		WHEN min(items_total) FILTER (WHERE items_total >= 0 AND `+ordertable.NotFromFileSQL+`) = nullif(max(items_total) + sum(items_total) FILTER (WHERE items_total < 0), 0)
			AND order_id IS NOT NULL THEN '`+content.NetTotals+`'
		WHEN order_id IS NULL AND count(*) FILTER (WHERE `+ordertable.NotFromFileSQL+`) > 1 THEN '`+content.RepeatedPurchases+`'
	END AS problem
	FROM counted
	GROUP BY unit_key, order_id, CASE WHEN order_id IS NULL THEN occurred_at END, CASE WHEN order_id IS NULL THEN items_total END, `+trustSQL()+`
	UNION ALL`+strayTotalsSQL(q, s, since)+`
	UNION ALL`+zeroTotalsSQL(q, s)+`
) examined WHERE problem IS NOT NULL ORDER BY 1`)
	for _, r := range rows {
		problems = append(problems, r.Problem)
	}
	return problems, err
}
