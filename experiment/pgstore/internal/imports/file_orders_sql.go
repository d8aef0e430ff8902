package imports

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

const movedType = ordertable.MovedType

const (
	// fromFileSQL is true for an event from a file, and for a version of an order.
	fromFileSQL = ordertable.IndexedSQL

	// fromAPISQL is true for an event from the events API. Of the refunds that release 0.5 has stored with IDs of version 5, those with a
	// creation stamp are from the API.
	fromAPISQL = `(NOT ` + fromFileSQL + ` OR e.items_total < 0 AND e.created_at IS NOT NULL)`

	// serverTotalSQL excludes refunds, and the events of browsers, which any file overrules. Sender 1 is a server.
	serverTotalSQL = `e.items_total >= 0 AND coalesce(e.sender, 1) = 1`

	// trustedTotalSQL also excludes the copies that stay with an order's earlier buyers.
	trustedTotalSQL = serverTotalSQL + ` AND e.valid_until IS NULL`

	totalColumnsSQL = `e.order_id, e.id, e.unit_key, e.type, coalesce(e.currency::text, ''), e.items_total, coalesce(e.discounts, 0), e.occurred_at, e.received_at,
		e.created_at, e.valid_from, ` + fromFileSQL

	// otherUnitsTotalsSQL returns the totals that files have loaded under the same order IDs for other units. The limit
	// bounds the work for a source that numbers the orders of each customer from 1.
	otherUnitsTotalsSQL = `
SELECT found.* FROM unnest($1::text[], $2::uuid[], $3::text[]) batch (order_id, unit_key, unit_type)
CROSS JOIN LATERAL (
	SELECT ` + totalColumnsSQL + ` FROM event e
	WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.unit_key <> batch.unit_key AND e.type = 'purchase' AND ` + trustedTotalSQL + `
		AND (SELECT type FROM unit WHERE key = e.unit_key) = batch.unit_type
	LIMIT 50
) found`

	// ownTotalsSQL returns the stored totals of each unit's order. New and unchanged orders need no scan of their unit's
	// events, so the first step removes them. The second step reads each remaining unit once, even a guest account with
	// thousands of orders. IS TRUE keeps the planner from turning that step into a scan for each order. For an order with a
	// single row in the batch, only_id may hold that row's event ID, so that the row itself does not count as another total.
	ownTotalsSQL = `
WITH loaded AS MATERIALIZED (
	SELECT batch.order_id, batch.unit_key FROM unnest($1::text[], $2::uuid[], $3::uuid[]) batch (order_id, unit_key, only_id)
	CROSS JOIN LATERAL (
		SELECT FROM event e
		WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.unit_key = batch.unit_key AND e.id IS DISTINCT FROM batch.only_id
		LIMIT 1
	) found
)
SELECT ` + totalColumnsSQL + ` FROM event e
WHERE e.unit_key = ANY (ARRAY(SELECT unit_key FROM loaded)) AND ` + trustedTotalSQL + ` AND ((e.order_id, e.unit_key) IN (TABLE loaded)) IS TRUE`

	// retypeTotalsSQL changes the type of the given orders' totals from $3 to $4, which voids or restores them.
	retypeTotalsSQL = `
UPDATE event SET type = $4
WHERE id = ANY (ARRAY(
	SELECT found.id FROM unnest($1::text[], $2::uuid[]) batch (order_id, unit_key)
	CROSS JOIN LATERAL (
		SELECT e.id FROM event e
		WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.unit_key = batch.unit_key AND e.type = $3 AND ` + trustedTotalSQL + `
		OFFSET 0
	) found))`

	// dateMovedTotalsSQL lets the given orders count for their new buyers only from the time $3. Later totals have their own times, and so do
	// the totals of later loads, which a restore can find.
	dateMovedTotalsSQL = `
UPDATE event SET valid_from = $3
WHERE id = ANY (ARRAY(
	SELECT found.id FROM unnest($1::text[], $2::uuid[]) batch (order_id, unit_key)
	CROSS JOIN LATERAL (
		SELECT e.id FROM event e
		WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.unit_key = batch.unit_key AND e.type = 'purchase' AND ` + trustedTotalSQL + `
			AND e.received_at <= $3::timestamptz + interval '1 millisecond'
		ORDER BY e.occurred_at FETCH FIRST ROW WITH TIES
	) found))`

	// inheritPropertiesSQL gives the totals of the orders $1 under the units $2 the properties that only the earlier buyers $3 have, if a
	// total then has at most $4 properties.
	inheritPropertiesSQL = `
UPDATE event SET properties = found.properties
FROM (
	SELECT e.id, earlier.properties || coalesce(e.properties, '{}') AS properties, e.properties AS own
	FROM unnest($1::text[], $2::uuid[], $3::uuid[]) batch (order_id, unit_key, earlier_key)
	CROSS JOIN LATERAL (
		SELECT jsonb_object_agg(p.key, p.value ORDER BY e.received_at) AS properties FROM event e, jsonb_each(e.properties) p
		WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.unit_key = batch.earlier_key AND e.type = '` + movedType + `' AND ` + trustedTotalSQL + `
	) earlier
	CROSS JOIN LATERAL (
		SELECT e.id, e.properties FROM event e
		WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.unit_key = batch.unit_key AND e.type = 'purchase' AND ` + trustedTotalSQL + `
		OFFSET 0
	) e
	WHERE earlier.properties IS NOT NULL
) found
WHERE event.id = found.id AND found.properties IS DISTINCT FROM found.own AND (SELECT count(*) FROM jsonb_object_keys(found.properties)) <= $4`

	// stoppedBuyersSQL returns the order IDs in $1 whose unit in $2 is in a run that stopped after the time in $3.
	stoppedBuyersSQL = `
SELECT ARRAY(
	SELECT DISTINCT batch.order_id FROM unnest($1::text[], $2::uuid[], $3::timestamptz[]) batch (order_id, unit_key, placed_at)
	WHERE EXISTS (
		SELECT FROM exposure x JOIN run r ON r.id = x.run_id JOIN experiment_version v ON v.experiment_id = r.experiment_id
		WHERE x.unit_key = batch.unit_key AND v.state = 'stopped' AND v.at >= greatest(batch.placed_at, r.started_at)
		OFFSET 0)
	ORDER BY 1)`

	// remainingPurchasesSQL returns the order IDs in $1 for which the corresponding unit in $2 still has a purchase that is not voided.
	remainingPurchasesSQL = `
SELECT ARRAY(
	SELECT DISTINCT e.order_id FROM event e
	WHERE e.unit_key = ANY ($2::uuid[]) AND e.type = 'purchase' AND ((e.order_id, e.unit_key) IN (SELECT * FROM unnest($1::text[], $2))) IS TRUE
	ORDER BY 1)`

	refundedOrdersSQL = `
SELECT ARRAY(
	SELECT DISTINCT e.order_id FROM event e
	WHERE e.unit_key = ANY ($2::uuid[]) AND e.type = 'purchase' AND e.items_total < 0
		AND ((e.order_id, e.unit_key) IN (SELECT * FROM unnest($1::text[], $2))) IS TRUE
	ORDER BY 1)`

	// repeatedRefundsSQL returns the orders for which a new refund has the timestamp of a stored refund. If $6 is true, an equal amount
	// of the same order from a file is enough. A stored refund that the batch lists too is a separate refund. The statement reads each unit once.
	repeatedRefundsSQL = `
WITH batch AS MATERIALIZED (
	SELECT * FROM unnest($1::text[], $2::uuid[], $3::timestamptz[], $4::uuid[], $5::bigint[]) batch (order_id, unit_key, occurred_at, id, items_total)
	WHERE NOT EXISTS (SELECT FROM event WHERE id = batch.id OFFSET 0)
), stored AS MATERIALIZED (
	SELECT coalesce(e.order_id, '') AS order_id, e.unit_key, e.occurred_at, e.items_total, e.order_id IS NOT NULL AND NOT ` + fromAPISQL + ` AS is_order_row
	FROM event e
	WHERE e.unit_key = ANY (ARRAY(SELECT unit_key FROM batch)) AND e.type = 'purchase' AND e.items_total < 0 AND e.id NOT IN (SELECT unnest($4))
)
SELECT ARRAY(
	SELECT order_id FROM batch WHERE ((order_id, unit_key, occurred_at) IN (SELECT order_id, unit_key, occurred_at FROM stored)) IS TRUE
		OR $6 AND ((order_id, unit_key, items_total) IN (SELECT order_id, unit_key, items_total FROM stored WHERE is_order_row)) IS TRUE
	GROUP BY 1 ORDER BY 1)`
)

// findRefundedOrders returns the IDs of the orders that have a stored refund.
func findRefundedOrders(ctx context.Context, tx pgx.Tx, orders []*fileOrder) (refunded []string, err error) {
	if len(orders) == 0 {
		return nil, nil
	}
	ids, units, _ := listOrderColumns(orders)
	err = tx.QueryRow(ctx, refundedOrdersSQL, ids, units).Scan(&refunded)
	return refunded, err
}

// findRepeatedRefunds returns the orders for which a new refund has the timestamp of a stored refund or, if the refunds have no IDs of
// their own, the amount of a stored refund. The order "" stands for the refunds without an order ID.
func findRepeatedRefunds(ctx context.Context, tx pgx.Tx, events []experiment.Event, origin experiment.IDOrigin) (repeated []string, err error) {
	var orders []string
	var units, ids [][16]byte
	var times []time.Time
	var totals []int64
	for i := range events {
		if e := &events[i]; e.ItemsTotal != nil && *e.ItemsTotal < 0 {
			orders, units, times, ids = append(orders, e.Order), append(units, e.Unit.Key()), append(times, e.OccurredAt), append(ids, e.ID)
			totals = append(totals, *e.ItemsTotal)
		}
	}
	if len(orders) > 0 {
		err = tx.QueryRow(ctx, repeatedRefundsSQL, orders, units, times, ids, totals, origin == experiment.IDsFromContent).Scan(&repeated)
	}
	return repeated, err
}

// readStoredOrders sets each order's fields stored (the unit's stored totals) and lastRowStored. If withOthers is set, which
// requires unique order IDs, it also sets others (the totals of other units). reload is true if an old file is loaded again.
func readStoredOrders(ctx context.Context, tx pgx.Tx, orders []*fileOrder, withOthers, reload bool) error {
	ids, units, unitTypes := make([]string, len(orders)), make([][16]byte, len(orders)), make([]string, len(orders))
	type unitOrder struct {
		unit  experiment.UnitKey
		order string
	}
	byID, byUnit := make(map[string]*fileOrder, len(orders)), make(map[unitOrder]*fileOrder, len(orders))
	for i, o := range orders {
		ids[i], units[i], unitTypes[i] = o.Order, o.key, o.Unit.Type
		byID[o.Order], byUnit[unitOrder{o.key, o.Order}] = o, o
	}
	if withOthers {
		addOther := func(order string, t orderTotal) { byID[order].others = append(byID[order].others, t) }
		if err := queryTotals(ctx, tx, addOther, otherUnitsTotalsSQL, ids, units, unitTypes); err != nil {
			return fmt.Errorf("read the orders of other units: %w", err)
		}
	}
	onlyIDs := make([]pgtype.UUID, len(orders))
	var lastIDs [][16]byte
	for i, o := range orders {
		onlyIDs[i] = pgtype.UUID{Bytes: o.lastRow().ID, Valid: len(o.rows) == 1 && len(o.others) == 0}
		if reload || len(o.others) > 0 {
			lastIDs = append(lastIDs, o.lastRow().ID)
		}
	}
	addStored := func(order string, t orderTotal) {
		o := byUnit[unitOrder{t.unit, order}]
		o.stored = append(o.stored, t)
	}
	if err := queryTotals(ctx, tx, addStored, ownTotalsSQL, ids, units, onlyIDs); err != nil {
		return fmt.Errorf("read the stored totals: %w", err)
	}
	if len(lastIDs) == 0 {
		return nil
	}
	known, err := findStoredKeys(ctx, tx, `SELECT id FROM event WHERE id = ANY ($1::uuid[])`, lastIDs)
	for _, o := range orders {
		o.lastRowStored = known[o.lastRow().ID]
	}
	return err
}

// queryTotals calls add with each total that a query returns, and with the total's order ID.
func queryTotals(ctx context.Context, tx pgx.Tx, add func(order string, t orderTotal), sql string, args ...any) error {
	rows, err := tx.Query(ctx, sql, args...)
	if err != nil {
		return err
	}
	var order string
	var t orderTotal
	_, err = pgx.ForEachRow(rows, append([]any{&order}, listScanTargets(&t)...), func() error {
		add(order, t)
		return nil
	})
	if err != nil {
		return err
	}
	return rows.Err()
}

// moveOrders voids the totals of each order's earlier buyer, and restores the totals that an earlier
// move took from the new buyer. It returns the orders for which the earlier buyer keeps other purchases.
func moveOrders(ctx context.Context, tx pgx.Tx, orders []*fileOrder, now time.Time) (leftBehind []string, err error) {
	if len(orders) == 0 {
		return nil, nil
	}
	ids, from, to := make([]string, len(orders)), make([][16]byte, len(orders)), make([][16]byte, len(orders))
	for i, o := range orders {
		ids[i], from[i], to[i] = o.Order, o.others[0].unit, o.key
	}
	var b pgx.Batch
	b.Queue(copyFileTotalsSQL, ids, from, now)
	b.Queue(retypeTotalsSQL, ids, from, experiment.EventPurchase, movedType)
	b.Queue(retypeTotalsSQL, ids, to, movedType, experiment.EventPurchase)
	b.Queue(remainingPurchasesSQL, ids, from).QueryRow(func(r pgx.Row) error { return r.Scan(&leftBehind) })
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return nil, fmt.Errorf("cannot move orders to their corrected buyers: %w", err)
	}
	return leftBehind, nil
}

// listOrderColumns returns the ID, the unit and the last row's time of each order.
func listOrderColumns(orders []*fileOrder) (ids []string, units [][16]byte, times []time.Time) {
	for _, o := range orders {
		ids, units, times = append(ids, o.Order), append(units, o.key), append(times, o.lastRow().OccurredAt)
	}
	return ids, units, times
}

// finishMovedOrders finishes moveOrders, once the rows of the new buyers are stored.
func finishMovedOrders(ctx context.Context, tx pgx.Tx, orders []*fileOrder, now time.Time) error {
	if len(orders) == 0 {
		return nil
	}
	ids, units, _ := listOrderColumns(orders)
	earlierUnits := make([][16]byte, len(orders))
	for i, o := range orders {
		earlierUnits[i] = o.others[0].unit
	}
	var b pgx.Batch
	b.Queue(dateMovedTotalsSQL, ids, units, now)
	b.Queue(inheritPropertiesSQL, ids, units, earlierUnits, experiment.MaxProperties)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("cannot finish moving orders to their corrected buyers: %w", err)
	}
	return nil
}

// findOrdersOfStoppedRuns returns the IDs of the orders whose last row precedes the stop of one of the buyer's runs.
func findOrdersOfStoppedRuns(ctx context.Context, tx pgx.Tx, orders []*fileOrder) (found []string, err error) {
	if len(orders) == 0 {
		return nil, nil
	}
	ids, units, times := listOrderColumns(orders)
	if err := tx.QueryRow(ctx, stoppedBuyersSQL, ids, units, times).Scan(&found); err != nil {
		return nil, fmt.Errorf("find the stopped runs of corrected orders: %w", err)
	}
	return found, nil
}

// findArchivedOrders returns the IDs of the orders that have totals in an archive.
func findArchivedOrders(ctx context.Context, tx pgx.Tx, orders []*fileOrder) (found []string, err error) {
	var ids, unitTypes []string
	for _, o := range orders {
		ids, unitTypes = append(ids, o.Order), append(unitTypes, o.Unit.Type)
	}
	err = tx.QueryRow(ctx, `
SELECT ARRAY(
	SELECT DISTINCT e.order_id FROM unnest($1::text[], $2::text[]) e (order_id, unit_type), LATERAL (SELECT e.unit_type) u (type)
	WHERE EXISTS (SELECT FROM removed_order)
		AND EXISTS (SELECT FROM removed_order WHERE hash = `+ordertable.AnonymousIDSQL+`::uuid AND NOT is_anonymous OFFSET 0)
	ORDER BY 1)`, ids, unitTypes).Scan(&found)
	if err != nil {
		return nil, fmt.Errorf("find the archived orders of the batch: %w", err)
	}
	return found, nil
}

// listScanTargets returns the fields of t for totalColumnsSQL, without the order ID.
func listScanTargets(t *orderTotal) []any {
	return []any{
		(*[16]byte)(&t.id), (*[16]byte)(&t.unit), &t.eventType, &t.currency, &t.ItemsTotal, &t.Discounts, &t.OccurredAt, &t.ReceivedAt,
		(*zeronull.Timestamptz)(&t.CreatedAt), (*zeronull.Timestamptz)(&t.ValidFrom), &t.IsImported,
	}
}
