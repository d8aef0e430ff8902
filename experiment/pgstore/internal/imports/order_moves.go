package imports

import (
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// When an order gets a new buyer, its events go to that buyer, and count there from the time of the change. The earlier buyer keeps
// copies, which count only in reports with a cutoff before that time.

// carriedStampSQL returns the creation stamp of the event f, which goes to a buyer who has had the order since the given time. A plain
// total gets a stamp before that time, so that the version which has named the buyer overrules the total.
func carriedStampSQL(since string) string {
	stamp := since + ` - interval '1 millisecond'`
	return `CASE WHEN ` + isPlainTotalSQL + ` AND coalesce(f.created_at, f.received_at) >= ` + since + ` THEN ` + stamp + ` ELSE f.created_at END`
}

// isPlainTotalSQL is true if the event f is a total that is not a version, and has not followed its order yet.
const isPlainTotalSQL = `f.items_total >= 0 AND f.valid_from IS NULL`

//nolint:gochecknoglobals // These statements are built once from the list of fields.
var (
	// keepCopiesSQL continues with a FROM clause for the events e, which have the additional column left_at. A copy's ID is a version 5
	// UUID that depends only on the event and the time, so that repeating a move after a restore adds no second copy.
	keepCopiesSQL = `
INSERT INTO event_intake (` + tables.EventColumnsSQL() + `, created_at, valid_from, valid_until)
SELECT * FROM (
	SELECT overlay(overlay(md5(id || ' ' || extract(epoch FROM left_at)) PLACING '5' FROM 13)
			PLACING ` + ordertable.CopyVariantSQL + ` FROM 17)::uuid AS id,
		unit_key, '` + movedType + `', occurred_at, received_at, sender, ` + tables.PlainColumnsSQL("") + `, created_at, valid_from, left_at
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
			AND (e.items_total >= 0 OR ` + fromAPISQL + ` OR move.new_key = move.old_key)
		OFFSET 0
	) e
), leaving AS (
	SELECT * FROM found WHERE new_key <> unit_key
), copies AS (` + keepCopiesSQL + `
)
UPDATE event e SET unit_key = f.new_key, order_id = f.new_order,
	valid_from = CASE WHEN f.new_key = f.unit_key THEN f.valid_from WHEN ` + isPlainTotalSQL + ` THEN f.arrived_at
		ELSE greatest(coalesce(f.valid_from, f.occurred_at), f.arrived_at) END,
	created_at = CASE WHEN f.new_key = f.unit_key THEN f.created_at ELSE ` + carriedStampSQL(`f.arrived_at`) + ` END
FROM found f WHERE e.id = f.id`

	// handOverSQL takes the columns of orderHandovers.
	handOverSQL = `
WITH leaving AS MATERIALIZED (
	SELECT e.*, late.holder, late.left_at, late.arrived_at
	FROM unnest($1::uuid[], $2::uuid[], $3::timestamptz[], $4::timestamptz[]) late (id, holder, left_at, arrived_at)
	CROSS JOIN LATERAL (SELECT * FROM event WHERE id = late.id OFFSET 0) e
), copies AS (` + keepCopiesSQL + `
)
UPDATE event e SET unit_key = l.holder, valid_from = greatest(l.valid_from, l.arrived_at) FROM leaving l WHERE e.id = l.id`

	// copyFileTotalsSQL leaves copies of the totals that files have loaded for the orders $1 of the units $2, which lose the orders at the time $3.
	copyFileTotalsSQL = `
WITH leaving AS (
	SELECT e.*, $3::timestamptz AS left_at FROM unnest($1::text[], $2::uuid[]) batch (order_id, unit_key)
	CROSS JOIN LATERAL (
		SELECT * FROM event e WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.unit_key = batch.unit_key AND ` + trustedTotalSQL + ` OFFSET 0
	) e
)` + keepCopiesSQL
)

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

// orderHandovers lists late versions that were stored with earlier buyers. Each buyer keeps a copy until the next version, and the
// version itself goes to the unit that has the order now.
type orderHandovers struct {
	ids, holders      [][16]byte
	leftAt, arrivedAt []time.Time
}

func (h *orderHandovers) add(id experiment.EventID, holder experiment.UnitKey, leftAt, arrivedAt time.Time) {
	h.ids, h.holders = append(h.ids, id), append(h.holders, holder)
	h.leftAt, h.arrivedAt = append(h.leftAt, leftAt), append(h.arrivedAt, arrivedAt)
}

func (h *orderHandovers) queue(b *pgx.Batch) {
	if len(h.ids) > 0 {
		b.Queue(handOverSQL, h.ids, h.holders, h.leftAt, h.arrivedAt)
	}
}

// undoMovesSQL lets the current buyers of the orders $2 have their orders since the times $3. $1 has the current and the earlier buyers.
const undoMovesSQL = `
UPDATE event SET valid_until = CASE WHEN valid_until IS NOT NULL THEN found.since END, valid_from = CASE WHEN items_total >= 0 THEN valid_from END
FROM (
	SELECT e.id, buyer.since FROM unnest($1::uuid[], $2::text[], $3::timestamptz[]) buyer (unit_key, order_id, since)
	CROSS JOIN LATERAL (
		SELECT e.id FROM event e
		WHERE e.unit_key = buyer.unit_key AND e.order_id = buyer.order_id AND (e.valid_until > buyer.since OR e.items_total < 0 AND e.valid_until IS NULL)
		OFFSET 0
	) e
) found
WHERE event.id = found.id`

// orderRestatements has the arguments of undoMovesSQL.
type orderRestatements struct {
	units  [][16]byte
	orders []string
	since  []time.Time
}

func (r *orderRestatements) add(unit experiment.UnitKey, order string, since time.Time) {
	r.units, r.orders, r.since = append(r.units, unit), append(r.orders, order), append(r.since, since)
}

func (r *orderRestatements) queue(b *pgx.Batch) {
	if len(r.orders) > 0 {
		b.Queue(undoMovesSQL, r.units, r.orders, r.since)
	}
}
