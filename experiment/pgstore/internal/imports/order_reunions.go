package imports

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// sameBatchWithin covers the microseconds that separate the arrival times of one batch.
const sameBatchWithin = time.Millisecond

// followTimelineSQL distributes an order's events over the tenures $1 to $4. Each event goes to the tenure with which it ends, and leaves a
// copy in each earlier tenure in which it was in effect. A refund's copies are made only from the refund itself, so that their IDs prevent
// duplicates. Refunds from files stay, and so do plain totals from files unless $5 is true.
//
//nolint:gochecknoglobals // The statement is built once from the list of fields.
var followTimelineSQL = `
WITH tenure AS (
	SELECT * FROM unnest($1::uuid[], $2::text[], $3::timestamptz[], $4::timestamptz[]) tenure (unit_key, order_id, since, until)
), found AS MATERIALIZED (
	SELECT e.*, CASE WHEN e.items_total >= 0 THEN e.valid_from END AS own_from
	FROM (SELECT DISTINCT unit_key, order_id FROM tenure) buyer
	CROSS JOIN LATERAL (
		SELECT * FROM event e
		WHERE e.unit_key = buyer.unit_key AND e.order_id = buyer.order_id AND (e.valid_until IS NOT NULL OR e.type <> '` + movedType + `'
			AND (NOT ` + fromFileSQL + ` OR e.items_total >= 0 AND (e.valid_from IS NOT NULL OR $5)))
		OFFSET 0
	) e
), leaving AS (
	SELECT id, t.unit_key, 'purchase' AS type, occurred_at, received_at, sender, created_at,
		` + strings.Replace(tables.PlainColumnsSQL("f."), "f.order_id", "t.order_id", 1) + `,
		CASE WHEN t.since > coalesce(own_from, occurred_at) THEN t.since ELSE own_from END AS valid_from, t.until AS left_at
	FROM found f JOIN tenure t ON t.until > coalesce(own_from, occurred_at) AND t.until < coalesce(f.valid_until, 'infinity')
	WHERE f.type = 'purchase' OR f.valid_until IS NOT NULL AND f.items_total >= 0
), copies AS (` + keepCopiesSQL + `
), placed AS (
	SELECT f.id, t.unit_key, t.order_id, start.valid_from
	FROM found f JOIN tenure t ON t.until IS NOT DISTINCT FROM f.valid_until,
		LATERAL (SELECT CASE WHEN t.since > coalesce(own_from, f.occurred_at) THEN t.since ELSE own_from END) start (valid_from)
	WHERE t.unit_key <> f.unit_key OR coalesce(start.valid_from, f.occurred_at) <> coalesce(f.valid_from, f.occurred_at)
)
UPDATE event e SET unit_key = p.unit_key, order_id = p.order_id, valid_from = p.valid_from FROM placed p WHERE e.id = p.id`

// ReuniteRestoredOrders applies the later changes of orders to the events that have returned from an archive. Call LockOrders first.
func ReuniteRestoredOrders(ctx context.Context, tx pgx.Tx, keys []tables.OrderKey) error {
	return changeOrders(ctx, tx, keys, func(o *storedOrder, b *pgx.Batch, l orderLookup) {
		redatings := o.redateFirstVersions(l)
		redatings.queue(b)
		o.queueTimelines(b, l)
		if !o.isFromTable(l) {
			o.queueFileMoves(b, l)
		}
	})
}

// reuniteOrders gives the events of orders to the buyers of their time, because a refund can name an earlier or a later buyer. Call
// LockOrders first.
func reuniteOrders(ctx context.Context, tx pgx.Tx, keys []tables.OrderKey) error {
	return changeOrders(ctx, tx, keys, (*storedOrder).queueTimelines)
}

// changeOrders reads the stored orders, and runs the statements that queue adds for each order ID.
func changeOrders(ctx context.Context, tx pgx.Tx, keys []tables.OrderKey, queue func(*storedOrder, *pgx.Batch, orderLookup)) error {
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
	var b pgx.Batch
	isQueued := map[[2]string]bool{}
	for i, l := range lookups {
		if key := [2]string{l.unitType, l.order}; !isQueued[key] {
			isQueued[key] = true
			queue(&orders[i], &b, l)
		}
	}
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("cannot move events to the current buyers of their orders: %w", err)
	}
	return nil
}

func (o *storedOrder) queueTimelines(b *pgx.Batch, l orderLookup) {
	for _, tenures := range o.listTimelines(l) {
		var units [][16]byte
		var orders []string
		var since, until []zeronull.Timestamptz
		for _, t := range tenures {
			units, orders = append(units, t.unit), append(orders, t.order)
			since, until = append(since, zeronull.Timestamptz(t.since)), append(until, zeronull.Timestamptz(t.until))
		}
		b.Queue(followTimelineSQL, units, orders, since, until, o.isFromTable(l))
	}
}
