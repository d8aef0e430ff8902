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

// identityKeysSQL returns an array of a unit's key and the keys of the IDs that were merged with the unit. A key can occur twice.
func identityKeysSQL(key string) string {
	return `ARRAY(SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = ` + key + `) || ` + key
}

// followTimelineSQL distributes an order's events over the tenures $1 to $4. Each event goes to the tenure with which it ends, and leaves a
// copy in each earlier tenure in which it was in effect. A refund's copies are made only from the refund itself, so that their IDs prevent
// duplicates. Refunds from files stay, and so do plain totals from files unless $5 is true. An event from the API that names a merged ID
// of a buyer is treated as that buyer's event. So is any plain total, because release 0.5 did not mark the IDs that an application derived.
// A cancellation up to the time $6 after a table's change of the buyer is meant for the earlier buyer, whichever ID it names.
//
//nolint:gochecknoglobals // The statement is built once from the list of fields.
var followTimelineSQL = `
WITH tenure AS (
	SELECT * FROM unnest($1::uuid[], $2::text[], $3::timestamptz[], $4::timestamptz[]) tenure (unit_key, order_id, since, until)
), member AS (
	SELECT DISTINCT ON (m.unit_key, order_id) m.unit_key, order_id, t.unit_key AS buyer
	FROM tenure t, unnest(` + identityKeysSQL(`t.unit_key`) + `) m (unit_key)
	ORDER BY m.unit_key, order_id, m.unit_key = t.unit_key DESC, since DESC NULLS LAST
), found AS MATERIALIZED (
	SELECT e.*, m.buyer, CASE WHEN e.items_total >= 0 THEN e.valid_from END AS own_from
	FROM member m
	CROSS JOIN LATERAL (
		SELECT * FROM event e
		WHERE e.unit_key = m.unit_key AND e.order_id = m.order_id AND (m.unit_key = m.buyer OR ` + fromAPISQL + ` OR e.items_total >= 0 AND e.valid_from IS NULL)
			AND (e.valid_until IS NOT NULL OR e.type <> '` + movedType + `'
				AND (` + fromAPISQL + ` OR e.items_total >= 0 AND (e.valid_from IS NOT NULL OR $5)))
		OFFSET 0
	) e
), placement AS (
	SELECT f.*, t.unit_key AS holder, t.order_id AS held_order, t.until, CASE WHEN is_carried THEN t.since ELSE own_from END AS new_from,
		CASE WHEN is_carried THEN ` + carriedStampSQL(`t.since`) + ` ELSE f.created_at END AS new_stamp
	FROM found f, tenure t, LATERAL (
		SELECT t.since > coalesce(own_from, f.occurred_at) OR t.since IS NOT NULL AND ` + isPlainTotalSQL + `
			AND (t.unit_key <> f.buyer OR $5 AND f.items_total = 0 AND f.occurred_at <= t.since + $6::interval)
	) carried (is_carried)
), leaving AS (
	SELECT id, id_origin, holder AS unit_key, 'purchase' AS type, occurred_at, received_at, sender, new_stamp AS created_at,
		` + strings.Replace(tables.PlainColumnsSQL("p."), "p.order_id", "held_order AS order_id", 1) + `, new_from AS valid_from, until AS left_at
	FROM placement p
	WHERE until > coalesce(own_from, occurred_at) AND until < coalesce(valid_until, 'infinity') AND (type = 'purchase' OR valid_until IS NOT NULL AND items_total >= 0)
), copies AS (` + keepCopiesSQL + `
)
UPDATE event e SET unit_key = p.holder, order_id = p.held_order, valid_from = p.new_from, created_at = p.new_stamp
FROM placement p
WHERE e.id = p.id AND p.until IS NOT DISTINCT FROM p.valid_until
	AND (p.holder <> p.buyer OR coalesce(p.new_from, p.occurred_at) <> coalesce(p.valid_from, p.occurred_at))`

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

// reuniteOrders gives the events of orders to the buyers of their time, because a refund or a total can name an earlier or a later buyer.
// Call LockOrders first.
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
		b.Queue(followTimelineSQL, units, orders, since, until, o.isFromTable(l), experiment.ClockSkew)
	}
}
