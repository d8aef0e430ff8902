package imports

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/dblock"
)

const (
	lockOrdersSQL = `SELECT pg_advisory_xact_lock(` + dblock.Orders + `)`

	// readAnchorsSQL ignores an event for which a browser has taken the anchor's ID.
	readAnchorsSQL = `
SELECT i - 1, found.* FROM unnest($1::uuid[]) WITH ORDINALITY batch (id, i)
CROSS JOIN LATERAL (SELECT e.unit_key, e.order_id FROM event e WHERE e.id = batch.id AND e.order_id IS NOT NULL AND ` + trustedTotalSQL + ` LIMIT 1) found`

	readVersionsSQL = `
SELECT i, found.* FROM unnest($1::integer[], $2::text[], $3::uuid[]) batch (i, order_id, unit_key)
CROSS JOIN LATERAL (
	SELECT ` + totalColumnsSQL + ` FROM event e
	WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.unit_key = batch.unit_key AND ` + trustedTotalSQL + `
	OFFSET 0
) found`

	// moveEventsSQL gives the events of orders to the units $3. A refund from a file stays, because its ID depends on its unit:
	// loading the refund with the new buyer would subtract it twice.
	moveEventsSQL = `
UPDATE event SET unit_key = moved.new_key
FROM unnest($1::text[], $2::uuid[], $3::uuid[]) moved (order_id, old_key, new_key)
CROSS JOIN LATERAL (
	SELECT e.id FROM event e WHERE e.unit_key = moved.old_key AND e.order_id = moved.order_id AND (e.items_total >= 0 OR NOT ` + fromFileSQL + `)
	OFFSET 0
) found
WHERE event.id = found.id`

	restampSQL = `UPDATE event SET created_at = stamps.at FROM unnest($1::uuid[], $2::timestamptz[]) stamps (id, at) WHERE event.id = stamps.id`
)

// prepareUpdates takes the locks, and marks the updates of erased users. It stores the units of the remaining updates and of
// others in one statement, because only a sorted insert cannot deadlock.
func prepareUpdates(ctx context.Context, tx pgx.Tx, updates []*orderUpdate, others []experiment.Event) error {
	keys, times := make([][16]byte, 0, 2*len(updates)), make([]time.Time, 0, 2*len(updates))
	for _, u := range updates {
		keys, times = append(keys, u.to, u.from), append(times, u.OccurredAt, u.OccurredAt)
	}
	var erased []int
	var b pgx.Batch
	b.Queue(tables.ByKeySQL)
	b.Queue(lockOrdersSQL)
	b.Queue(tables.ShareErasuresSQL)
	b.Queue(tables.FindErasedSQL, keys, times).QueryRow(func(r pgx.Row) error { return r.Scan(&erased) })
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("look for erased buyers: %w", err)
	}
	for _, i := range erased {
		if u := updates[i/2]; i%2 == 0 {
			u.isUnitErased = true
		} else {
			u.isFromErased = true
		}
	}
	units := map[experiment.UnitKey]experiment.Unit{}
	for _, u := range updates {
		if !u.isUnitErased {
			units[u.to] = u.Unit
		}
	}
	for i := range others {
		units[others[i].Unit.Key()] = others[i].Unit
	}
	columns := tables.NewUnits(units)
	if _, err := tx.Exec(ctx, tables.InsertUnitsSQL, columns.Keys, columns.Types, columns.IDs); err != nil {
		return fmt.Errorf("insert units: %w", err)
	}
	return nil
}

// readOrderStates finds the unit that has each order, and reads the order's totals from versions and files.
func readOrderStates(ctx context.Context, tx pgx.Tx, updates []*orderUpdate) error {
	anchors := make([][16]byte, len(updates))
	for i, u := range updates {
		anchors[i] = u.anchorID
	}
	var i int
	var order string
	var t orderTotal
	rows, _ := tx.Query(ctx, readAnchorsSQL, anchors) //nolint:rowserrcheck // ForEachRow returns the errors of Query and of the rows.
	_, err := pgx.ForEachRow(rows, []any{&i, (*[16]byte)(&t.unit), &order}, func() error {
		u := updates[i]
		u.hasAnchor, u.from, u.storedOrder = true, t.unit, order
		if order != u.Order || u.isUnitErased { // An anonymized order stays anonymous, and an erased user gets no order.
			u.to = u.from
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("find the stored orders: %w", err)
	}
	var positions []int
	var orders []string
	var units [][16]byte
	for i, u := range updates {
		for _, key := range slices.Compact([]experiment.UnitKey{u.from, u.to}) {
			positions, orders, units = append(positions, i), append(orders, u.storedOrder), append(units, key)
		}
	}
	rows, _ = tx.Query(ctx, readVersionsSQL, positions, orders, units) //nolint:rowserrcheck // as above
	_, err = pgx.ForEachRow(rows, append([]any{&i, &order}, listScanTargets(&t)...), func() error {
		updates[i].stored = append(updates[i].stored, t)
		return nil
	})
	if err != nil {
		return fmt.Errorf("read the stored totals: %w", err)
	}
	return nil
}

// listScanTargets returns the fields of t for totalColumnsSQL, without the order ID.
func listScanTargets(t *orderTotal) []any {
	return []any{
		(*[16]byte)(&t.id), (*[16]byte)(&t.unit), &t.eventType, &t.currency, &t.ItemsTotal, &t.Discounts, &t.OccurredAt, &t.ReceivedAt,
		(*zeronull.Timestamptz)(&t.CreatedAt),
	}
}

// listOrderColumns returns the order IDs of updates, the units that had the orders, and the units that have the orders now.
func listOrderColumns(updates []*orderUpdate) (orders []string, from, to [][16]byte) {
	for _, u := range updates {
		orders, from, to = append(orders, u.storedOrder), append(from, u.from), append(to, u.to)
	}
	return orders, from, to
}

func (w *orderWrites) execute(ctx context.Context, tx pgx.Tx) error {
	if w.changed == 0 {
		return nil
	}
	var b pgx.Batch
	if orders, from, to := listOrderColumns(w.moved); len(orders) > 0 {
		b.Queue(moveEventsSQL, orders, from, to)
	}
	if len(w.restampIDs) > 0 {
		b.Queue(restampSQL, w.restampIDs, w.restampTimes)
	}
	var inserted int64
	b.Queue(tables.InsertEventsSQL, w.events.Args()...).Exec(func(tag pgconn.CommandTag) error {
		inserted = tag.RowsAffected()
		return nil
	})
	err := tx.SendBatch(ctx, &b).Close()
	if err == nil && int(inserted) < len(w.events.IDs) {
		_, err = tx.Exec(ctx, tables.ReplaceEventsSQL, w.events.Args()...)
	}
	if err != nil {
		return fmt.Errorf("store the versions of orders: %w", err)
	}
	return nil
}

// listWarnings describes the stored orders whose results may still differ from their rows.
func (w *orderWrites) listWarnings(ctx context.Context, tx pgx.Tx) ([]string, error) {
	var ambiguous, refunded, leftBehind []string
	var b pgx.Batch
	scanInto := func(orders *[]string) func(pgx.Row) error { return func(r pgx.Row) error { return r.Scan(orders) } }
	if orders, _, to := listOrderColumns(w.added); len(orders) > 0 {
		unitTypes := slices.Repeat([]string{w.added[0].Unit.Type}, len(orders)) // A feed has one unit type.
		b.Queue(`SELECT ARRAY(SELECT DISTINCT order_id FROM (`+otherUnitsTotalsSQL+`) other ORDER BY 1)`, orders, to, unitTypes).QueryRow(scanInto(&ambiguous))
	}
	if orders, _, to := listOrderColumns(slices.DeleteFunc(w.corrected, func(u *orderUpdate) bool { return *u.ItemsTotal == 0 })); len(orders) > 0 {
		b.Queue(refundedOrdersSQL, orders, to).QueryRow(scanInto(&refunded))
	}
	if orders, from, _ := listOrderColumns(w.moved); len(orders) > 0 {
		b.Queue(refundedOrdersSQL, orders, from).QueryRow(scanInto(&leftBehind))
	}
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return nil, fmt.Errorf("compare the orders with other stored events: %w", err)
	}
	return slices.Concat(
		describeOrders(ambiguous, ambiguousBuyerWarning), describeOrders(refunded, refundedTotalWarning),
		describeOrders(leftBehind, "the earlier buyer keeps the refunds from feeds and imports; load the refunds again with the new buyer"),
	), nil
}
