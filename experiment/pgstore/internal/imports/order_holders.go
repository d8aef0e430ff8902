package imports

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// storedTotal is a total from a version or a file.
type storedTotal struct {
	orderTotal

	properties map[string]experiment.Value
}

func sequenceTime(t storedTotal) time.Time {
	if t.CreatedAt.IsZero() {
		return t.ReceivedAt
	}
	return t.CreatedAt
}

// isSameTime compares two times of placing, and ignores the microseconds that chooseTime adds.
func isSameTime(a, b time.Time) bool { return a.Sub(b).Abs() < time.Millisecond }

// orderHolder is a unit with its totals of one order ID.
type orderHolder struct {
	unit        experiment.UnitKey
	order       string        // the stored order ID, which an erasure has replaced with a hash
	isAnonymous bool          // the unit was erased
	totals      []storedTotal // in the order of sending; not empty
}

func (h *orderHolder) findLastSent() storedTotal { return h.totals[len(h.totals)-1] }

// isCounted reports whether any total is not voided.
func (h *orderHolder) isCounted() bool {
	return slices.ContainsFunc(h.totals, func(t storedTotal) bool { return t.eventType == experiment.EventPurchase })
}

func (h *orderHolder) wasPlacedAt(at time.Time) bool {
	return slices.ContainsFunc(h.totals, func(t storedTotal) bool { return isSameTime(t.OccurredAt, at) })
}

// findPlacing returns the order's time in reports.
func (h *orderHolder) findPlacing() time.Time {
	plain := make([]experiment.OrderTotal, len(h.totals))
	for i, t := range h.totals {
		plain[i] = t.OrderTotal
	}
	return experiment.Placed(plain)
}

// hasVersions reports whether the order comes from a table of orders, whose IDs are unique. The IDs in other files need not be.
func (h *orderHolder) hasVersions(unitType string) bool {
	return h.isAnonymous || slices.ContainsFunc(h.totals, func(t storedTotal) bool {
		return !t.ValidFrom.IsZero() || !t.CreatedAt.IsZero() || t.id == ordertable.AnchorID(unitType, h.order, t.OccurredAt)
	})
}

// storedOrder is what the database has under one order ID. Normally there is one holder.
type storedOrder struct {
	holders []*orderHolder
	leftAt  map[experiment.UnitKey]time.Time // when each earlier buyer last lost the order
	movedAt time.Time                        // the latest time in leftAt
	claims  []claim                          // the totals of all holders and the copies, in the order of sending
}

func (o *storedOrder) find(unit experiment.UnitKey) *orderHolder {
	if i := slices.IndexFunc(o.holders, func(h *orderHolder) bool { return h.unit == unit }); i >= 0 {
		return o.holders[i]
	}
	return nil
}

// orderLookup names an order whose totals are to be read.
type orderLookup struct {
	unitType, order string
	units           [2]experiment.UnitKey // the likely holders, whose totals are read without a limit
	placedAt        [2]time.Time          // the order's current and previous time, from which release 0.5 derived an event ID
}

const (
	holderColumnsSQL = totalColumnsSQL + `, e.valid_until, e.properties`

	// readHoldersSQL has four branches: the likely holders, other units, an erased buyer, and a buyer whom release 0.5 has erased. The limit
	// bounds the work for a source that numbers the orders of each customer from 1.
	readHoldersSQL = `
SELECT i - 1, found.*
FROM unnest($1::text[], $2::text[], $3::uuid[], $4::uuid[], $5::text[], $6::uuid[], $7::uuid[]) WITH ORDINALITY
	batch (unit_type, order_id, unit_key, other_key, anonymous_id, anchor, other_anchor, i)
CROSS JOIN LATERAL (
	SELECT ` + holderColumnsSQL + ` FROM event e
	WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.unit_key IN (batch.unit_key, batch.other_key) AND ` + serverTotalSQL + `
	UNION ALL (
		SELECT ` + holderColumnsSQL + ` FROM event e
		WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.unit_key NOT IN (batch.unit_key, batch.other_key) AND ` + serverTotalSQL + `
			AND (SELECT type FROM unit WHERE key = e.unit_key) = batch.unit_type
		LIMIT 500)
	UNION ALL
	SELECT ` + holderColumnsSQL + ` FROM event e WHERE e.order_id = batch.anonymous_id AND ` + fromFileSQL + ` AND ` + serverTotalSQL + `
	UNION ALL
	SELECT anonymous.* FROM (
		SELECT order_id, unit_key FROM event WHERE id IN (batch.anchor, batch.other_anchor) AND order_id NOT IN (batch.order_id, batch.anonymous_id) LIMIT 1
	) anchor
	CROSS JOIN LATERAL (
		SELECT ` + holderColumnsSQL + ` FROM event e
		WHERE e.order_id = anchor.order_id AND ` + fromFileSQL + ` AND e.unit_key = anchor.unit_key AND ` + serverTotalSQL + `
		OFFSET 0
	) anonymous
) found
ORDER BY coalesce(created_at, received_at), occurred_at`
)

// readStoredVersions returns the stored state of each order.
func readStoredVersions(ctx context.Context, tx pgx.Tx, lookups []orderLookup) ([]storedOrder, error) {
	var unitTypes, ids, anonymousIDs []string
	var units, anchors [2][][16]byte
	for _, l := range lookups {
		unitTypes, ids, anonymousIDs = append(unitTypes, l.unitType), append(ids, l.order), append(anonymousIDs, ordertable.AnonymousID(l.unitType, l.order))
		for i := range units {
			units[i], anchors[i] = append(units[i], l.units[i]), append(anchors[i], ordertable.AnchorID(l.unitType, l.order, l.placedAt[i]))
		}
	}
	orders := make([]storedOrder, len(lookups))
	var i int
	var order string
	var t storedTotal
	var validUntil time.Time
	targets := slices.Concat([]any{&i, &order}, listScanTargets(&t.orderTotal), []any{(*zeronull.Timestamptz)(&validUntil), &t.properties})
	rows, _ := tx.Query(ctx, readHoldersSQL, unitTypes, ids, units[0], units[1], anonymousIDs, anchors[0], anchors[1]) //nolint:rowserrcheck // ForEachRow returns the errors.
	_, err := pgx.ForEachRow(rows, targets, func() error {
		orders[i].add(t, order, order != ids[i], validUntil)
		t.properties = nil // The next row must not reuse the map.
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the stored versions of orders: %w", err)
	}
	return orders, nil
}

func (o *storedOrder) add(t storedTotal, order string, isAnonymous bool, validUntil time.Time) {
	if !validUntil.IsZero() {
		if o.leftAt == nil {
			o.leftAt = map[experiment.UnitKey]time.Time{}
		}
		o.leftAt[t.unit], o.movedAt = latestOf(o.leftAt[t.unit], validUntil), latestOf(o.movedAt, validUntil)
	}
	if t.eventType != movedType || !validUntil.IsZero() {
		o.claims = append(o.claims, claim{storedTotal: t, order: order, isAnonymous: isAnonymous, validUntil: validUntil})
	}
	if t.eventType == movedType {
		return
	}
	h := o.find(t.unit)
	if h == nil {
		h = &orderHolder{unit: t.unit, order: order, isAnonymous: isAnonymous}
		o.holders = append(o.holders, h)
	}
	h.totals = append(h.totals, t)
}
