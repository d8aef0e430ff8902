package eventsql

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

const (
	// orderColumnsSQL selects the columns of the event e that resolveOrdersSQL needs besides occurred_at. The column sequence_at
	// places the event in the order of sending.
	orderColumnsSQL = `e.id, e.id_origin, coalesce(e.created_at, e.received_at) AS sequence_at, e.created_at IS NULL AS is_unstamped, e.valid_from,
			e.items_total, e.discounts, e.currency, e.order_id, e.sender`

	// isUnsequencedSQL is true for a total whose arrival says nothing about its age: the total has no creation stamp, and is not a
	// version or the row of a file.
	isUnsequencedSQL = `is_unstamped AND valid_from IS NULL AND ` + ordertable.NotFromFileSQL

	// isFileRowSQL is true for the row of a file without times of change.
	isFileRowSQL = `is_unstamped AND NOT ` + ordertable.NotFromFileSQL + ` AND NOT ` + ordertable.FromTableSQL

	// effectiveTimeSQL is when the event e took effect. For a version of an order, occurred_at is when the order was placed.
	effectiveTimeSQL = `coalesce(e.valid_from, e.occurred_at)`

	orderKeySQL = `unit_key, out_of_range, order_id, CASE WHEN order_id IS NULL THEN id END`

	// orderAtCutoffSQL also separates an order's events after the cutoff from its earlier events.
	orderAtCutoffSQL = orderKeySQL + `, is_late`
)

// The times by which an event that repeats an earlier total's timestamp is recognized.
const (
	// RepeatedWithin is the largest difference between two timestamps that count as equal. Many exports drop the fraction of a second.
	RepeatedWithin = time.Second - time.Microsecond
	// SentTogetherWithin covers the microseconds that separate the totals of one request or batch.
	SentTogetherWithin = time.Millisecond
)

// trustSQL ranks the senders, from the most trusted. Unknown senders count as servers.
func trustSQL() string { return fmt.Sprintf(`coalesce(sender, %d)`, experiment.SenderServer) }

// isVersionSQL is true for a total that describes its whole order, as a trigger or a query has reported the order.
func isVersionSQL() string {
	return fmt.Sprintf(`(valid_from IS NOT NULL AND items_total >= 0 AND %s = %d)`, trustSQL(), experiment.SenderServer)
}

// isPurchaseSQL returns the condition that the event e is a purchase of its unit at the scope's cutoff and as-of time.
func isPurchaseSQL(q *Query, s Scope) string {
	sql := `e.type = '` + experiment.EventPurchase + `'`
	if !s.hasCutoff() && s.asOf == nil {
		return sql
	}
	wasHeld, wasKnown := isAfterCutoffSQL(q, s, `e.valid_until`), ""
	if s.asOf != nil {
		asOf := q.Arg(*s.asOf, "timestamptz")
		wasHeld, wasKnown = wasHeld+` OR e.valid_until > `+asOf, ` AND (e.valid_from > `+asOf+`) IS NOT TRUE`
	}
	return `(` + sql + ` OR e.type = '` + ordertable.MovedType + `' AND (` + wasHeld + `))` + wasKnown
}

func (s Scope) hasCutoff() bool { return s.until != nil || s.endsAtExposure }

// isAfterCutoffSQL returns the condition that a time is after the last time that the scope counts.
func isAfterCutoffSQL(q *Query, s Scope, at string) string {
	if s.endsAtExposure && s.cutoffOffset != 0 {
		return at + ` > exposed + ` + q.Arg(s.cutoffOffset, "interval")
	} else if s.endsAtExposure {
		return at + ` > exposed`
	} else if s.until == nil {
		return `false`
	}
	return at + ` > ` + q.Arg(*s.until, "timestamptz")
}

// lateChangesSQL adds the column is_late, which is true for an event that took effect after the cutoff. The column late says so for
// an event's own time. An event that repeats the timestamp of an earlier total has no time of its own, and takes effect when it is sent,
// unless it was sent together with the order's first total. A refund can also precede the total whose time it repeats. A file's refund
// keeps its time, because a file may have only dates.
func lateChangesSQL(q *Query, s Scope, purchases string) string {
	if !s.hasCutoff() {
		return `SELECT *, late AS is_late FROM (` + purchases + `) dated`
	}
	return `
		SELECT *, (late OR ` + isAfterCutoffSQL(q, s, `sequence_at`) + ` AND ` + repeatsTimeSQL(q) + `) IS TRUE AS is_late
		FROM (` + purchases + `) dated
		WINDOW ` + alikeWindowSQL()
}

// repeatsTimeSQL is true for an event that takes effect when it is sent; see lateChangesSQL. It needs alikeWindowSQL.
//
// A table's time of placing often differs a little from the timestamp of the purchase event. A total or a refund therefore also repeats a timestamp that
// is up to experiment.ClockSkew later than its own. A file's row also repeats an earlier timestamp, if no file has stored that total.
func repeatsTimeSQL(q *Query) string {
	// A later version has the time of placing too, but the order's first total may arrive after that version.
	const isLaterVersion = `NOT is_unstamped AND valid_from > occurred_at AND sequence_at = valid_from`
	within, first := q.Arg(RepeatedWithin, "interval"), `min(sequence_at) FILTER (WHERE items_total >= 0 AND (`+isLaterVersion+`) IS NOT TRUE)`
	skew := q.Arg(experiment.ClockSkew, "interval")
	firstLater := first + ` OVER (alike ORDER BY occurred_at RANGE BETWEEN ` + within + ` PRECEDING AND ` + skew + ` FOLLOWING)`
	firstSent := strings.TrimSuffix(first, `)`) + ` AND NOT (` + isFileRowSQL + `)) OVER (alike ORDER BY occurred_at RANGE ` + skew + ` PRECEDING)`
	lacksOwnTime := `(sequence_at > ` + firstLater + ` OR ` + isFileRowSQL + ` AND sequence_at > ` + firstSent + `) IS TRUE`
	together := q.Arg(SentTogetherWithin, "interval")
	followsFirst, precedesFirst := `sequence_at > `+first+` OVER alike + `+together, `sequence_at < `+first+` OVER alike - `+together
	return `valid_from IS NULL AND CASE WHEN items_total >= 0 THEN ` + lacksOwnTime + ` AND ` + followsFirst + `
			ELSE (NOT is_unstamped OR ` + ordertable.NotFromFileSQL + `) AND ` + firstLater + ` IS NOT NULL AND (` + followsFirst + ` OR ` + precedesFirst + `) END`
}

func alikeWindowSQL() string {
	return `alike AS (PARTITION BY ` + orderKeySQL + `, ` + trustSQL() + `)`
}

// overruledSQL marks the purchase events that do not affect their order's amounts (overruled), for one of two reasons:
//
//   - A more trusted sender has reported a total (distrusted). A browser client thus cannot correct, cancel, refund or backdate an order that
//     the application's server reported.
//   - The event is a total that was sent before the order's last version (superseded). An unsequenced total other than a
//     cancellation is also superseded if a version took effect, or was read, after the total's timestamp. So is an echo: a total from the API that
//     was sent up to experiment.ClockSkew after a change of the order's row, and therefore describes that change. A version that a primary of
//     release 0.5 stores during an upgrade lacks valid_from, but its ID keeps it from being an echo.
//
// The column came_first marks the total that determines when the order was placed. That is the last version, or else the first total
// sent (sent_first) even if it is distrusted, because browsers report many orders that the server only corrects or cancels.
func overruledSQL(q *Query, purchases string) string {
	lastChange := `max(greatest(valid_from, sequence_at)) FILTER (WHERE ` + isVersionSQL() + `) OVER whole`
	isOutdated := `items_total > 0 AND occurred_at + ` + q.Arg(RepeatedWithin, "interval") + ` < ` + lastChange + ` AND ` + isUnsequencedSQL
	rowChange := `max(CASE WHEN is_unstamped THEN valid_from ELSE sequence_at END) FILTER (WHERE items_total > 0 AND ` + isVersionSQL() + `) OVER whole`
	isEcho := `items_total > 0 AND valid_from IS NULL AND ` + ordertable.NotFromFileSQL + ` AND sequence_at <= ` + rowChange + ` + ` + q.Arg(experiment.ClockSkew, "interval")
	return `
		SELECT *, distrusted OR superseded AS overruled
		FROM (
			SELECT *, (sender > min(` + trustSQL() + `) FILTER (WHERE items_total >= 0) OVER whole) IS TRUE AS distrusted,
				(items_total >= 0 AND sequence_at < max(sequence_at) FILTER (WHERE ` + isVersionSQL() + `) OVER whole
					OR ` + isOutdated + `
					OR ` + isEcho + `) IS TRUE AS superseded,
				sequence_at = min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole AS sent_first,
				sequence_at = coalesce(max(sequence_at) FILTER (WHERE ` + isVersionSQL() + `) OVER whole,
					min(sequence_at) FILTER (WHERE items_total >= 0) OVER whole) AS came_first
			FROM (` + purchases + `) sent
			WINDOW whole AS (PARTITION BY ` + orderAtCutoffSQL + `)
		) marked`
}

// resolveOrdersSQL adds the state of its order at the scope's cutoff to each purchase event: when the order was placed (placed_at), whether
// the order was cancelled or refunded in full (is_void), and whether the event is the effective total (stands) or a refund to subtract
// (comes_off). The subquery purchases has the columns unit_key, out_of_range, late, occurred_at and those of orderColumnsSQL. This is the SQL
// equivalent of experiment.Standing and experiment.Placed.
func resolveOrdersSQL(q *Query, s Scope, purchases string) string {
	if q.duck != nil {
		return resolveOrdersOnEngineSQL(q, s, q.shared(purchases))
	}
	return rankOrderEventsSQL(q, s, purchases)
}

// rankOrderEventsSQL implements resolveOrdersSQL with window functions.
func rankOrderEventsSQL(q *Query, s Scope, purchases string) string {
	skew := q.Arg(experiment.ClockSkew, "interval")
	ranked := `
		SELECT *, CASE WHEN first_at <= earliest + ` + skew + ` THEN first_at
				ELSE coalesce(earliest, CASE WHEN order_id IS NULL THEN occurred_at END) END AS placed_at,
			items_total >= 0 AND 1 = row_number() OVER (
				PARTITION BY ` + orderAtCutoffSQL + `
				ORDER BY overruled, items_total >= 0 DESC, items_total = 0 AND (occurred_at = latest OR sequence_at = last_sent) DESC,
					occurred_at >= latest - ` + skew + ` DESC, sequence_at DESC, occurred_at DESC, id) AS stands
		FROM (
			SELECT *, count(*) FILTER (WHERE came_first OR NOT overruled) OVER whole AS purchases,
				sum(items_total) FILTER (WHERE items_total < 0 AND NOT overruled) OVER same_currency AS refunds,
				sum(coalesce(discounts, 0)) FILTER (WHERE items_total < 0 AND NOT overruled) OVER same_currency AS refunded_discounts,
				min(occurred_at) FILTER (WHERE items_total >= 0 AND came_first) OVER whole AS first_at,
				min(occurred_at) FILTER (WHERE items_total >= 0 AND (came_first OR NOT overruled)) OVER whole AS earliest,
				max(occurred_at) FILTER (WHERE items_total >= 0 AND NOT overruled) OVER whole AS latest,
				max(sequence_at) FILTER (WHERE items_total >= 0 AND NOT overruled) OVER whole AS last_sent
			FROM (` + overruledSQL(q, lateChangesSQL(q, s, purchases)) + `) seen
			WINDOW whole AS (PARTITION BY ` + orderAtCutoffSQL + `), same_currency AS (PARTITION BY ` + orderAtCutoffSQL + `, currency)
		) timed`
	// A single total of 0 is a free order. Refunds of a cancelled order are not subtracted, because its total is already zero.
	isCancelled := `items_total = 0 AND (purchases > 1 OR ` + isVersionSQL() + `)`
	isRefunded := `refunds < 0 AND (refunds + items_total <= 0
		OR items_total > coalesce(discounts, 0) AND refunds + items_total <= refunded_discounts + coalesce(discounts, 0))`
	return `
		SELECT *, items_total < 0 AND NOT overruled AND bool_or(stands AND items_total = 0) OVER whole IS NOT TRUE AS comes_off,
			bool_or(stands AND (` + isCancelled + ` OR ` + isRefunded + `)) OVER whole IS TRUE AS is_void
		FROM (` + ranked + `) ranked
		WINDOW whole AS (PARTITION BY ` + orderAtCutoffSQL + `)`
}

// purchasesSQL is the equivalent of classifiedEventsSQL for purchases, which count per order. If an order was placed
// within the window, its effective total and its refunds count. An order that was cancelled or refunded in full adds nothing.
func purchasesSQL(q *Query, s Scope, c eventFilter, kind experiment.MetricTraits) string {
	sample := ""
	if q.duck != nil { // The checks can use the orders that the report has resolved for all units.
		sample, s.maxKey = unitSubsetSQL(q, s), nil
	}
	currency := "NULL::text"
	if kind.Money {
		currency = "currency::text"
	}
	value := addsSQL(kind, c.event)
	if value == addsValueSQL {
		value = s.fixed.convertSQL(`digits`)
	}
	valued, value := `(`+value+` IS NOT NULL)::integer`, `CASE WHEN is_void THEN 0 ELSE `+value+` END`
	return `
	SELECT unit_key, treatment, ` + currency + ` AS currency, fate, fate = 'counts' AND stands AND NOT cancelled AS acted, cancelled,
		` + periodSQL(q, s, c, `placed_at`) + ` AS period, unsigned, 1 AS events, ` + valued + ` AS valued,
		` + value + ` AS value, abs(` + value + `) AS magnitude, scale
	FROM (` + classifiedPurchasesSQL(q, s, c, kind) + `) a WHERE true` + sample
}

// classifiedPurchasesSQL selects the purchase events with their status in the column fate. In addition to the statuses of
// classifiedEventsSQL, 'stray' marks a refund whose order is unknown, and 'corrected' marks an event that another event
// of the order supersedes.
func classifiedPurchasesSQL(q *Query, s Scope, c eventFilter, kind experiment.MetricTraits) string {
	s.endsAtExposure, s.cutoffOffset = c.isBaseline, c.cutoffOffset
	columns, outOfRange := []string{``, orderColumnsSQL}, `false`
	if c.property == "" {
		columns, outOfRange = append(columns, `e.value`, q.decimalColumnsSQL()), outOfRangeSQL(kind)
	}
	if kind.Money && s.hasOrdinaryAmounts {
		outOfRange = `false`
	}
	share := q.shared
	if c.isHistory { // Only one statement reads these orders, so a temporary table would only cost time.
		share = func(sql string) string { return `(` + sql + `)` }
	}
	all := c
	all.where, all.rule = nil, nil
	columns = append(columns, c.orderPropertyColumnsSQL(q)...)
	purchases := resolveOrdersSQL(q, s, `SELECT *, `+outOfRange+` AS out_of_range FROM `+share(exposedEventsSQL(q, s, all, strings.Join(columns, `, `)))+` e`)
	if purchases = c.filterOrdersSQL(q, purchases); kind.NeedsValue && c.property == "" {
		purchases = keepValuesSQL(purchases)
	}
	return c.markNewSQL(q, s, `fate = 'counts' AND stands AND NOT cancelled`, `placed_at`, `
		SELECT *, CASE WHEN is_late OR `+isAfterCutoffSQL(q, s, `placed_at`)+` THEN 'after' WHEN out_of_range THEN 'out of range'
			WHEN placed_at IS NULL THEN 'stray' `+c.windowSQL(q, `placed_at`)+`
			WHEN overruled OR NOT (stands OR comes_off) THEN 'corrected' ELSE 'counts' END AS fate,
			stands AND is_void AS cancelled
		FROM `+share(purchases)+` purchase`)
}
