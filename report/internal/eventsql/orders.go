package eventsql

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// overruledSQL marks the purchases whose order, which is told by the columns of order, has a total
// from a more trusted sender. So a page cannot correct, cancel, refund or backdate what the shop's
// server reported. Unknown senders count as servers. The total that came first still places the
// order: pages report many that the server only corrects or cancels.
func overruledSQL(purchases, order string) string {
	sender := fmt.Sprintf(`coalesce(sender, %d)`, experiment.SenderServer)
	return `
		SELECT *, (sender > min(` + sender + `) FILTER (WHERE items_total >= 0) OVER whole) IS TRUE AS overruled,
			received_at = min(received_at) FILTER (WHERE items_total >= 0) OVER whole AS came_first
		FROM (` + purchases + `) sent
		WINDOW whole AS (PARTITION BY ` + order + `)`
}

// orderedSQL tells of each purchase what its order is: when it was placed, what was refunded, and
// whether this is the total that stands or a refund that comes off it. It is experiment.Standing and experiment.Placed in SQL.
func orderedSQL(purchases, order string) string {
	skew := fmt.Sprintf(`interval '%g seconds'`, experiment.ClockSkew.Seconds())
	judged := `
		SELECT *, CASE WHEN first_at <= earliest + ` + skew + ` THEN first_at
				ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
			items_total >= 0 AND 1 = row_number() OVER (
				PARTITION BY ` + order + `
				ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR received_at = last_received) DESC,
					occurred_at >= latest - ` + skew + ` DESC, received_at DESC, occurred_at DESC, id) AS stands
		FROM (
			SELECT *, count(*) FILTER (WHERE came_first OR NOT overruled) OVER whole AS purchases,
				coalesce(sum(items_total) FILTER (WHERE items_total < 0 AND NOT overruled) OVER whole, 0) AS refunds,
				min(occurred_at) FILTER (WHERE items_total >= 0 AND came_first) OVER whole AS first_at,
				min(occurred_at) FILTER (WHERE items_total >= 0 AND (came_first OR NOT overruled)) OVER whole AS earliest,
				max(occurred_at) FILTER (WHERE items_total >= 0 AND NOT overruled) OVER whole AS latest,
				max(received_at) FILTER (WHERE items_total >= 0 AND NOT overruled) OVER whole AS last_received
			FROM (` + overruledSQL(purchases, order) + `) seen
			WINDOW whole AS (PARTITION BY ` + order + `)
		) timed`
	// What was refunded of a cancelled order has nothing to come off.
	return `
		SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER (PARTITION BY ` + order + `) IS NOT TRUE AS comes_off
		FROM (` + judged + `) ranked`
}

// purchasesSQL is judgedEventsSQL of purchases, which count by their orders: one total stands, with
// the refunds, if the order was placed in time. One that comes to nothing in the end was none.
func purchasesSQL(q *Query, s Scope, c choice, kind experiment.MetricTraits) string {
	currency := "NULL::text"
	if kind.Money {
		currency = "currency::text"
	}
	return `
	SELECT unit_key, treatment, ` + currency + ` AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled, ` + cmp.Or(kind.AddsOrder, kind.Adds) + ` AS value,
		exposed, ` + c.enters(q, "placed_at") + ` AS entered, unsigned
	FROM (` + judgedPurchasesSQL(q, s, c, kind) + `) judged`
}

func judgedPurchasesSQL(q *Query, s Scope, c choice, kind experiment.MetricTraits) string {
	const order = `unit_key, late, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END`
	columns := `, e.id, e.received_at, e.value, e.items_total, e.discounts, e.currency, e.order_id, e.sender,
				` + outOfRangeSQL(kind) + ` AS out_of_range`
	where := c.where
	if c.where = nil; where != nil && len(*where) > 0 {
		columns += `, e.properties ?| ` + q.Arg(slices.Sorted(maps.Keys(*where)), "text[]") + ` AS tells, e.properties @> ` + q.Arg(*where, "jsonb") + ` AS matches`
	}
	purchases := orderedSQL(exposedEventsSQL(q, s, c, columns), order)
	if where != nil && len(*where) > 0 {
		purchases = matchingSQL(purchases, order)
	}
	return `
		SELECT *, CASE WHEN late THEN 'after' WHEN out_of_range THEN 'out of range'
			WHEN placed_at IS NULL THEN 'stray' WHEN placed_at < since THEN '` + c.early + `'
			WHEN placed_at >= till THEN 'outside' WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
			stands AND purchases > 1 AND items_total + refunds <= 0 AS cancelled
		FROM (` + purchases + `) purchase`
}

// matchingSQL keeps the orders that match a filter, with all their purchases: a cancellation or a
// refund seldom says on which device the order was placed. Of the purchases that tell, the one
// nearest to the placing decides, so that no order is on two devices.
func matchingSQL(purchases, order string) string {
	return `
		SELECT * FROM (
			SELECT *, first_value(matches AND (came_first OR NOT overruled)) OVER (
				PARTITION BY ` + order + `
				ORDER BY (tells AND (came_first OR NOT overruled)) IS NOT TRUE, abs(extract(epoch FROM occurred_at - placed_at)), received_at, id) AS chosen
			FROM (` + purchases + `) told
		) told
		WHERE chosen`
}
