package imports

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// A refund or a total from the events API names a unit and an order ID. If the order has versions, the order may have gone to another buyer, or its buyer may have been erased.

// findChangedVersionsSQL selects the events whose orders have versions, with the anonymous key of the order if its buyer was erased.
// Only a refund has an anonymous_id. The refund may name a later buyer of the row, unless that unit has its own order with the ID.
//
//nolint:gochecknoglobals // The statement is built once.
var findChangedVersionsSQL = `
SELECT i, erased.unit_key
FROM unnest($1::integer[], $2::uuid[], $3::text[], $4::text[]) batch (i, unit_key, order_id, anonymous_id)
LEFT JOIN LATERAL (
	SELECT e.unit_key FROM event e
	WHERE e.order_id = batch.anonymous_id AND ` + fromFileSQL + ` AND e.items_total >= 0
	UNION ALL
	SELECT hash FROM removed_order WHERE hash = batch.anonymous_id::uuid AND is_anonymous
	LIMIT 1
) erased ON NOT EXISTS (
	SELECT FROM event e WHERE erased.unit_key IS NOT NULL AND e.unit_key = batch.unit_key AND e.order_id = batch.order_id AND ` + trustedTotalSQL + ` OFFSET 0)
WHERE erased.unit_key IS NOT NULL OR EXISTS (
	SELECT FROM event e
	WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.unit_key = ANY (` + identityKeysSQL(`batch.unit_key`) + `)
		AND num_nonnulls(e.valid_from, e.valid_until, e.created_at) > 0
	OFFSET 0)`

func isOrderRefund(e *experiment.Event) bool {
	return e.Order != "" && e.ItemsTotal != nil && *e.ItemsTotal < 0 && tables.SenderOf(e) == experiment.SenderServer
}

// changedVersions maps the index of each event of an order with versions to the order's anonymous key, or to nil.
type changedVersions map[int]*[16]byte

// queueVersionLookup examines n events, and queues a query for the refunds and totals among them. eventAt returns nil for an event to skip.
// The result is complete when the batch has run.
func queueVersionLookup(b *pgx.Batch, n int, eventAt func(int) *experiment.Event) changedVersions {
	var indexes []int
	var units [][16]byte
	var orders []string
	var anonymousIDs []zeronull.Text
	for i := range n {
		e, anonymousID := eventAt(i), ""
		if e == nil || !isOrderRefund(e) && !tables.IsOrderTotal(e) {
			continue
		} else if isOrderRefund(e) {
			anonymousID = ordertable.AnonymousID(e.Unit.Type, e.Order)
		}
		indexes, units = append(indexes, i), append(units, e.Unit.Key())
		orders, anonymousIDs = append(orders, e.Order), append(anonymousIDs, zeronull.Text(anonymousID))
	}
	found := changedVersions{}
	if len(indexes) > 0 {
		b.Queue(findChangedVersionsSQL, indexes, units, orders, anonymousIDs).Query(func(rows pgx.Rows) error {
			var i int
			var key *[16]byte
			_, err := pgx.ForEachRow(rows, []any{&i, &key}, func() error {
				found[i], key = key, nil
				return nil
			})
			return err
		})
	}
	return found
}

// findChangedVersions needs one round trip if an event has an order ID, and none otherwise.
func (imp *Importer) findChangedVersions(ctx context.Context, events []experiment.Event) (found changedVersions, err error) {
	if !slices.ContainsFunc(events, func(e experiment.Event) bool { return isOrderRefund(&e) || tables.IsOrderTotal(&e) }) {
		return changedVersions{}, nil
	}
	err = imp.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		var b pgx.Batch
		b.Queue(tables.GenericPlanSQL)
		found = queueVersionLookup(&b, len(events), func(i int) *experiment.Event { return &events[i] })
		return c.SendBatch(ctx, &b).Close()
	})
	if err != nil {
		return nil, fmt.Errorf("find the orders of purchases: %w", err)
	}
	return found, nil
}

func withAnonymousOrder(e experiment.Event) *experiment.Event {
	e.Order = ordertable.AnonymousID(e.Unit.Type, e.Order)
	return &e
}

// anonymizeRefunds returns the rows of a file, in which the refunds of erased buyers' orders are anonymous too.
func anonymizeRefunds(ctx context.Context, tx pgx.Tx, rows []eventRow) ([]eventRow, error) {
	var b pgx.Batch
	found := queueVersionLookup(&b, len(rows), func(i int) *experiment.Event {
		if isOrderRefund(rows[i].event) {
			return rows[i].event
		}
		return nil
	})
	if b.Len() == 0 {
		return rows, nil
	}
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return nil, fmt.Errorf("find the orders of refunds: %w", err)
	}
	if len(found) > 0 {
		rows = slices.Clone(rows)
	}
	for i, key := range found {
		if key != nil {
			rows[i].unit, rows[i].event, rows[i].isAnonymous = *key, withAnonymousOrder(*rows[i].event), true
		}
	}
	return rows, nil
}

// RecordFunc stores events as the events API does.
type RecordFunc = func(ctx context.Context, events []experiment.Event) ([]experiment.EventResult, error)

// RecordWithOrders stores events with record, and lets each refund and each total follow its order.
func (imp *Importer) RecordWithOrders(ctx context.Context, events []experiment.Event, record RecordFunc) ([]experiment.EventResult, error) {
	found, err := imp.findChangedVersions(ctx, events)
	if err != nil {
		return nil, err
	} else if len(found) == 0 {
		return record(ctx, events)
	}
	var named []experiment.Event
	for i, e := range events {
		if found[i] == nil {
			named = append(named, e)
		}
	}
	var namedResults []experiment.EventResult
	if len(named) > 0 {
		if namedResults, err = record(ctx, named); err != nil {
			return nil, err
		}
	}
	inserted, err := imp.followOrders(ctx, events, found)
	if err != nil {
		return nil, fmt.Errorf("give purchases to the buyers of their orders: %w", err)
	}
	results := make([]experiment.EventResult, len(events))
	for i, e := range events {
		if found[i] == nil {
			results[i], namedResults = namedResults[0], namedResults[1:]
		} else if results[i] = (experiment.EventResult{ID: e.ID, Outcome: experiment.EventDuplicate}); inserted[e.ID] {
			results[i].Outcome, inserted[e.ID] = experiment.EventAccepted, false
		}
	}
	return results, nil
}

// followOrders stores the refunds of anonymous orders, and moves the other events, which are stored already. It returns the IDs that it has stored.
func (imp *Importer) followOrders(ctx context.Context, events []experiment.Event, found changedVersions) (map[experiment.EventID]bool, error) {
	var anonymous tables.Events
	var keys []tables.OrderKey
	for i, e := range events {
		key, ok := found[i]
		if key != nil {
			anonymous.Append(withAnonymousOrder(e), *key, imp.now().Truncate(time.Microsecond))
		}
		if ok {
			keys = append(keys, tables.OrderKey{Unit: e.Unit, Order: e.Order})
		}
	}
	inserted := map[experiment.EventID]bool{}
	return inserted, pgtx.Write(ctx, imp.db, func(ctx context.Context, tx pgx.Tx) error {
		if err := LockOrders(ctx, tx); err != nil {
			return err
		}
		var id [16]byte
		rows, _ := tx.Query(ctx, tables.InsertEventsSQL, anonymous.Args()...) //nolint:rowserrcheck // ForEachRow returns the errors.
		_, err := pgx.ForEachRow(rows, []any{&id}, func() error {
			inserted[id] = true
			return nil
		})
		if err == nil {
			err = reuniteOrders(ctx, tx, keys)
		}
		if err == nil {
			_, err = tx.Exec(ctx, tables.AwaitStandbysIfUnwrittenSQL)
		}
		return err
	})
}

// replaceMovedRefundsSQL takes the IDs of refunds from a file. If an order's earlier buyer has the same refund, that refund counts only until the
// order moved. Both refunds would otherwise be subtracted once the two buyers are merged.
const replaceMovedRefundsSQL = `
WITH pair AS MATERIALIZED (
	SELECT DISTINCT ON (own.id) own.id AS own_id, twin.id AS twin_id, moved.at
	FROM unnest($1::uuid[]) batch (id)
	CROSS JOIN LATERAL (SELECT * FROM event WHERE id = batch.id AND type IN ('purchase', '` + movedType + `') LIMIT 1) own
	CROSS JOIN LATERAL (
		SELECT e.id, e.unit_key FROM event e
		WHERE e.order_id = own.order_id AND ` + fromFileSQL + ` AND e.unit_key <> own.unit_key AND e.type = 'purchase'
			AND e.occurred_at = own.occurred_at AND e.items_total = own.items_total
		LIMIT 50
	) twin
	CROSS JOIN LATERAL (
		SELECT max(e.valid_until) FILTER (WHERE e.unit_key = twin.unit_key) AS at,
			bool_and(e.unit_key = own.unit_key) FILTER (WHERE e.type = 'purchase') AS is_own
		FROM event e WHERE e.order_id = own.order_id AND ` + fromFileSQL + ` AND e.unit_key IN (own.unit_key, twin.unit_key) AND e.items_total >= 0
	) moved
	WHERE moved.at IS NOT NULL AND moved.is_own
)
UPDATE event e SET type = CASE WHEN change.is_own THEN 'purchase' ELSE '` + movedType + `' END, valid_until = CASE WHEN NOT change.is_own THEN pair.at END,
	valid_from = CASE WHEN change.is_own THEN greatest(e.occurred_at, pair.at) ELSE e.valid_from END
FROM pair, LATERAL (VALUES (own_id, true), (twin_id, false)) change (id, is_own)
WHERE e.id = change.id`

// replaceMovedRefunds lets the stored refunds of a file replace their copies under the earlier buyers of their orders.
func replaceMovedRefunds(ctx context.Context, tx pgx.Tx, rows []eventRow) error {
	var ids [][16]byte
	for _, r := range rows {
		if isOrderRefund(r.event) {
			ids = append(ids, r.id)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	if _, err := tx.Exec(ctx, replaceMovedRefundsSQL, ids); err != nil {
		return fmt.Errorf("cannot move refunds to the corrected buyers of their orders: %w", err)
	}
	return nil
}
