package eventsql

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// sequenceSQL selects the column sequence_at, the time that places the event e in the order of sending.
const sequenceSQL = `coalesce(e.created_at, e.received_at) AS sequence_at`

// overruledSQL marks the purchase events whose order has a total from a more trusted sender. order lists the columns
// that identify an order. As a result, a browser client cannot correct, cancel, refund or backdate an order that the
// application's server reported. Unknown senders count as servers. The first total sent still determines when the
// order was placed, because browsers report many orders that the server only corrects or cancels. The column
// came_first marks that first total.
func overruledSQL(purchases, order string) string {
	sender := fmt.Sprintf(`coalesce(sender, %d)`, experiment.SenderServer)
	return `
		SELECT *, (sender > min(` + sender + `) FILTER (WHERE items_total >= 0) OVER whole) IS TRUE AS overruled,
			sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS came_first
		FROM (` + purchases + `) sent
		WINDOW whole AS (PARTITION BY ` + order + `)`
}

// resolveOrdersSQL adds the state of its order to each purchase event: when the order was placed (placed_at), the sum of its
// refunds, the number of its events that are not ignored (purchases), and whether the event is the effective total (stands) or a
// refund to subtract (comes_off). The effective total is the total that supersedes the order's other totals. The argument purchases
// is the subquery with the events, and order lists the columns that identify an order. This is the SQL equivalent of
// experiment.Standing and experiment.Placed.
func resolveOrdersSQL(q *Query, purchases, order string) string {
	if q.duck != nil {
		return resolveOrdersOnEngineSQL(q, q.shared(purchases), order)
	}
	return rankOrderEventsSQL(q, purchases, order)
}

// rankOrderEventsSQL implements resolveOrdersSQL with window functions.
func rankOrderEventsSQL(q *Query, purchases, order string) string {
	skew := q.Arg(experiment.ClockSkew, "interval")
	ranked := `
		SELECT *, CASE WHEN first_at <= earliest + ` + skew + ` THEN first_at
				ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
			items_total >= 0 AND 1 = row_number() OVER (
				PARTITION BY ` + order + `
				ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
					occurred_at >= latest - ` + skew + ` DESC, sequence_at DESC, occurred_at DESC, id) AS stands
		FROM (
			SELECT *, count(*) FILTER (WHERE came_first OR NOT overruled) OVER whole AS purchases,
				coalesce(sum(items_total) FILTER (WHERE items_total < 0 AND NOT overruled) OVER whole, 0) AS refunds,
				min(occurred_at) FILTER (WHERE items_total >= 0 AND came_first) OVER whole AS first_at,
				min(occurred_at) FILTER (WHERE items_total >= 0 AND (came_first OR NOT overruled)) OVER whole AS earliest,
				max(occurred_at) FILTER (WHERE items_total >= 0 AND NOT overruled) OVER whole AS latest,
				max(sequence_at) FILTER (WHERE items_total >= 0 AND NOT overruled) OVER whole AS last_sent
			FROM (` + overruledSQL(purchases, order) + `) seen
			WINDOW whole AS (PARTITION BY ` + order + `)
		) timed`
	// Refunds of a cancelled order are not subtracted, because its total is already zero.
	return `
		SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER (PARTITION BY ` + order + `) IS NOT TRUE AS comes_off
		FROM (` + ranked + `) ranked`
}

// purchasesSQL is the equivalent of classifiedEventsSQL for purchases, which count per order. If an order was placed
// within the window, its effective total and its refunds count. An order that was cancelled or refunded in full does
// not count as a purchase.
func purchasesSQL(q *Query, s Scope, c eventFilter, kind experiment.MetricTraits) string {
	sample := ""
	if q.duck != nil { // The checks can use the orders that the report has resolved for all units.
		sample, s.maxKey = unitSubsetSQL(q, s), nil
	}
	currency := "NULL::text"
	if kind.Money {
		currency = "currency::text"
	}
	value := cmp.Or(kind.AddsOrder, kind.Adds)
	if kind.NeedsValue {
		value = s.fixed.convertSQL(`digits`)
	}
	return `
	SELECT unit_key, treatment, ` + currency + ` AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
		` + periodSQL(q, s, c, `placed_at`) + ` AS period, unsigned, 1 AS events, (` + value + ` IS NOT NULL)::integer AS valued,
		` + value + ` AS value, abs(` + value + `) AS magnitude, scale
	FROM (` + classifiedPurchasesSQL(q, s, c, kind) + `) a WHERE true` + sample
}

// classifiedPurchasesSQL selects the purchase events with their status in the column fate. In addition to the statuses of
// classifiedEventsSQL, 'stray' marks a refund whose order is unknown, and 'corrected' marks an event that another event
// of the order supersedes.
func classifiedPurchasesSQL(q *Query, s Scope, c eventFilter, kind experiment.MetricTraits) string {
	const order = `unit_key, late, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END`
	columns := `, e.id, ` + sequenceSQL + `, e.value, e.items_total, e.discounts, e.currency, e.order_id, e.sender, ` + q.decimalColumnsSQL()
	where := c.where
	if c.where = nil; where != nil && len(*where) > 0 {
		columns += `, ` + q.hasAnyPropertySQL(slices.Sorted(maps.Keys(*where))) + ` AS tells, ` + q.matchesSQL(*where) + ` AS matches`
	}
	purchases := resolveOrdersSQL(q, `SELECT *, `+outOfRangeSQL(kind)+` AS out_of_range FROM `+q.shared(exposedEventsSQL(q, s, c, columns))+` e`, order)
	if where != nil && len(*where) > 0 {
		purchases = filterOrdersSQL(q, purchases, order)
	}
	return `
		SELECT *, CASE WHEN late THEN 'after' WHEN out_of_range THEN 'out of range'
			WHEN placed_at IS NULL THEN 'stray' ` + c.windowSQL(q, `placed_at`) + `
			WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
			stands AND purchases > 1 AND items_total + refunds <= 0 AS cancelled
		FROM ` + q.shared(purchases) + ` purchase`
}

// filterOrdersSQL keeps the orders that match a filter, with all of their purchase events, because a cancellation or
// refund rarely repeats properties such as the device. Among the events that have a filtered property, the event
// closest to the order's placement decides, so an order never matches two different values. purchases must have the
// columns tells (the event has one of the filtered properties) and matches (the event matches the filter).
func filterOrdersSQL(q *Query, purchases, order string) string {
	return `
		SELECT * FROM (
			SELECT *, first_value(matches AND (came_first OR NOT overruled)) OVER (
				PARTITION BY ` + order + `
				ORDER BY (tells AND (came_first OR NOT overruled)) IS NOT TRUE, abs(` + q.microsecondsSQL(`occurred_at - placed_at`) + `), sequence_at, id) AS chosen
			FROM (` + purchases + `) told
		) told
		WHERE chosen`
}
