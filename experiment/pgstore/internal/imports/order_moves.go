package imports

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// When an order gets a new buyer, its events go to that buyer, and count there from the time of the change. The earlier buyer keeps
// copies, which count only in reports with a cutoff before that time.

const (
	// keepCopiesSQL continues with a FROM clause for the events e, which have the additional column left_at. A copy's ID is a version 5
	// UUID that depends only on the event and the time, so that repeating a move after a restore adds no second copy.
	keepCopiesSQL = `
INSERT INTO event_intake (` + tables.EventColumnsSQL + `, created_at, valid_from, valid_until)
SELECT * FROM (
	SELECT overlay(md5(id || ' ' || extract(epoch FROM left_at)) PLACING '5' FROM 13)::uuid AS id, unit_key, '` + movedType + `', occurred_at, received_at,
		value, items_total, discounts, currency, order_id, properties, sender, created_at, valid_from, left_at
	FROM leaving e WHERE type = 'purchase' AND (items_total >= 0 OR occurred_at < left_at)
) e` + tables.IfNewEventSQL

	// moveEventsSQL takes the columns of orderMoves. A refund from a file stays with its unit, because its ID depends on its unit:
	// loading the refund with the new buyer would subtract it twice.
	moveEventsSQL = `
WITH found AS MATERIALIZED (
	SELECT e.*, move.new_key, move.new_order, move.left_at, move.arrived_at
	FROM unnest($1::uuid[], $2::text[], $3::uuid[], $4::text[], $5::timestamptz[], $6::timestamptz[]) move (old_key, old_order, new_key, new_order, left_at, arrived_at)
	CROSS JOIN LATERAL (
		SELECT * FROM event e
		WHERE e.unit_key = move.old_key AND e.order_id = move.old_order AND e.type <> '` + movedType + `'
			AND (e.items_total >= 0 OR NOT ` + fromFileSQL + ` OR move.new_key = move.old_key)
		OFFSET 0
	) e
), leaving AS (
	SELECT * FROM found WHERE new_key <> unit_key
), copies AS (` + keepCopiesSQL + `
)
UPDATE event e SET unit_key = f.new_key, order_id = f.new_order,
	valid_from = CASE WHEN f.new_key = f.unit_key THEN f.valid_from ELSE greatest(coalesce(f.valid_from, f.occurred_at), f.arrived_at) END
FROM found f WHERE e.id = f.id`

	// spreadRefundsSQL gives an order's earlier buyers the copies that they lack of the refunds $6 of the unit $1, whose order ID is $2. The buyers
	// $4 lost the order $3 at the ascending times $5. Each refund then counts for the current buyer only from the last move.
	spreadRefundsSQL = `
WITH refund AS MATERIALIZED (
	SELECT * FROM event e WHERE e.id = ANY ($6::uuid[]) AND e.unit_key = $1 AND e.order_id = $2 AND e.type = 'purchase' AND e.items_total < 0 AND NOT ` + fromFileSQL + `
), leaving AS (
	SELECT id, buyer.unit_key, type, occurred_at, received_at, value, items_total, discounts, currency, $3::text AS order_id, properties, sender, created_at,
		greatest(occurred_at, buyer.since) AS valid_from, buyer.left_at
	FROM refund, (SELECT *, lag(left_at) OVER (ORDER BY left_at) AS since FROM unnest($4::uuid[], $5::timestamptz[]) departure (unit_key, left_at)) buyer
), copies AS (` + keepCopiesSQL + `
)
UPDATE event e SET valid_from = last.at FROM refund r, (SELECT max(at) AS at FROM unnest($5::timestamptz[]) at) last
WHERE e.id = r.id AND coalesce(r.valid_from, r.occurred_at) < last.at`

	// copyFileTotalsSQL leaves copies of the totals that files have loaded for the orders $1 of the units $2, which lose the orders at the time $3.
	copyFileTotalsSQL = `
WITH leaving AS (
	SELECT e.*, $3::timestamptz AS left_at FROM unnest($1::text[], $2::uuid[]) batch (order_id, unit_key)
	CROSS JOIN LATERAL (
		SELECT * FROM event e WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.unit_key = batch.unit_key AND ` + trustedTotalSQL + ` OFFSET 0
	) e
)` + keepCopiesSQL
)

// sameBatchWithin covers the microseconds that separate the arrival times of one batch.
const sameBatchWithin = time.Millisecond

// orderMove gives the events of an order to another unit, or another stored order ID to the events.
type orderMove struct {
	from, to          experiment.UnitKey
	order, newOrder   string
	leftAt, arrivedAt time.Time // when the order left the unit from, and when the order reached the unit to
}

// orderMoves has the arguments of moveEventsSQL.
type orderMoves struct {
	from, to          [][16]byte
	orders, newOrders []string
	leftAt, arrivedAt []time.Time
}

func (m *orderMoves) add(move orderMove) {
	m.from, m.to = append(m.from, move.from), append(m.to, move.to)
	m.orders, m.newOrders = append(m.orders, move.order), append(m.newOrders, move.newOrder)
	m.leftAt, m.arrivedAt = append(m.leftAt, move.leftAt), append(m.arrivedAt, move.arrivedAt)
}

func (m *orderMoves) queue(b *pgx.Batch) {
	if len(m.orders) > 0 {
		b.Queue(moveEventsSQL, m.from, m.orders, m.to, m.newOrders, m.leftAt, m.arrivedAt)
	}
}

// ReuniteOrders moves events to the current buyers of their orders, after the events have arrived for earlier buyers or have
// returned from an archive. newRefunds has the IDs of the refunds that have just arrived. Call LockOrders first.
func ReuniteOrders(ctx context.Context, tx pgx.Tx, keys []tables.OrderKey, newRefunds [][16]byte) error {
	var lookups []orderLookup
	seen := map[tables.OrderKey]bool{}
	for _, key := range keys {
		if !seen[key] {
			seen[key] = true
			lookups = append(lookups, orderLookup{unitType: key.Unit.Type, order: key.Order, units: [2]experiment.UnitKey{key.Unit.Key(), key.Unit.Key()}})
		}
	}
	if len(lookups) == 0 {
		return nil
	}
	orders, err := readStoredVersions(ctx, tx, lookups)
	if err != nil {
		return err
	}
	var moves orderMoves
	var b pgx.Batch
	planned := map[orderMove]bool{}
	for i, o := range orders {
		o.queueRefundCopies(&b, lookups[i], newRefunds)
		for _, move := range o.listReunions(lookups[i]) {
			if !planned[move] {
				planned[move] = true
				moves.add(move)
			}
		}
		if key := (orderMove{order: lookups[i].order}); !planned[key] {
			planned[key] = true
			o.queueFileMove(&b, lookups[i])
		}
	}
	moves.queue(&b)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("cannot move events to the current buyers of their orders: %w", err)
	}
	return nil
}

// queueRefundCopies lets refunds that arrive after their order's moves count for each buyer of their time.
func (o *storedOrder) queueRefundCopies(b *pgx.Batch, l orderLookup, refunds [][16]byte) {
	if len(o.departures) == 0 || len(refunds) == 0 {
		return
	}
	times := slices.SortedFunc(maps.Keys(o.departures), time.Time.Compare)
	buyers := make([][16]byte, len(times))
	for i, at := range times {
		buyers[i] = o.departures[at]
	}
	_, wasBuyer := o.leftAt[l.units[0]]
	if isHolder := o.find(l.units[0]) != nil; wasBuyer || isHolder && len(o.holders) == 1 {
		b.Queue(spreadRefundsSQL, [16]byte(l.units[0]), l.order, l.order, buyers, times, refunds)
	}
	for _, h := range o.holders {
		if h.isAnonymous {
			b.Queue(spreadRefundsSQL, [16]byte(h.unit), h.order, l.order, buyers, times, refunds)
		}
	}
}

// queueFileMove repeats what correctOrders would have done, if a file has given an order to another buyer while the order was archived.
func (o *storedOrder) queueFileMove(b *pgx.Batch, l orderLookup) {
	if len(o.holders) < 2 {
		return
	}
	orders := []string{l.order}
	takeFrom := func(h *orderHolder, at time.Time) {
		b.Queue(copyFileTotalsSQL, orders, [][16]byte{h.unit}, at)
		b.Queue(retypeTotalsSQL, orders, [][16]byte{h.unit}, experiment.EventPurchase, movedType)
	}
	earlier, next := o.holders[0], o.holders[1]
	row, lastArrival := next.totals[0], earlier.findLastSent().ReceivedAt
	isSameOrder := slices.ContainsFunc(earlier.totals, func(t storedTotal) bool { return t.OccurredAt.Equal(row.OccurredAt) && t.hasSameAmount(row.orderTotal) })
	switch leftAt := o.leftAt[earlier.unit]; {
	case leftAt.After(lastArrival) && !earlier.hasVersions(l.unitType): // The order has moved without its archived totals.
		takeFrom(earlier, leftAt)
	case len(o.holders) == 2 && !next.hasVersions(l.unitType) && isSameOrder && row.ReceivedAt.Sub(lastArrival) > sameBatchWithin:
		takeFrom(earlier, row.ReceivedAt)
		b.Queue(dateMovedTotalsSQL, orders, [][16]byte{next.unit}, row.ReceivedAt)
	}
}

// listReunions returns the moves that bring the order's events to the unit that has its latest version.
func (o *storedOrder) listReunions(l orderLookup) (moves []orderMove) {
	holders := slices.DeleteFunc(slices.Clone(o.holders), func(h *orderHolder) bool { return !h.hasVersions(l.unitType) })
	if len(holders) == 0 {
		return nil
	}
	slices.SortStableFunc(holders, func(a, b *orderHolder) int {
		return sequenceTime(a.findLastSent()).Compare(sequenceTime(b.findLastSent()))
	})
	current := holders[len(holders)-1]
	newMove := func(from experiment.UnitKey, leftAt time.Time) orderMove {
		return orderMove{from: from, order: l.order, to: current.unit, newOrder: current.order, leftAt: leftAt, arrivedAt: latestOf(leftAt, o.movedAt)}
	}
	if leftAt, hasLeft := o.leftAt[l.units[0]]; hasLeft && o.find(l.units[0]) == nil {
		moves = append(moves, newMove(l.units[0], leftAt))
	}
	for i, h := range holders[:len(holders)-1] {
		if leftAt, ok := o.findDeparture(h, holders[i+1]); ok && !h.isAnonymous {
			moves = append(moves, newMove(h.unit, leftAt))
		}
	}
	return moves
}

// findDeparture returns when an order went from the unit h to the unit next, or false if the units have different orders with one ID.
func (o *storedOrder) findDeparture(h, next *orderHolder) (time.Time, bool) {
	last := h.findLastSent()
	if leftAt, ok := o.leftAt[h.unit]; ok && !last.ValidFrom.After(leftAt) {
		return leftAt, true
	}
	first := next.totals[0]
	isChange := !first.ValidFrom.IsZero() && !first.ValidFrom.Equal(first.OccurredAt)
	isFromQuery := !first.ValidFrom.IsZero() && first.CreatedAt.IsZero() && first.ReceivedAt.Sub(last.ReceivedAt) > sameBatchWithin
	if first.ValidFrom.IsZero() { // Format 5 stored the time of a trigger's change only as the stamp.
		return sequenceTime(first), next.wasPlacedAt(h.findPlacing())
	}
	return first.ValidFrom, isChange || isFromQuery || next.wasPlacedAt(h.findPlacing())
}
