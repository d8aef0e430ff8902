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
	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

const (
	reusedIDWarning = "another order has the same ID, or the order has both a new buyer and a new time; " +
		"if the orders come from different tables, give each table's IDs a prefix, or else the orders can replace each other; if they are one order, it can count for both buyers"

	misdatedWarning = "the row has an earlier time of change than a stored version, so the order keeps the time of placing of its last version; " +
		"if the earlier load had a wrong time zone, load the file again with the order's time as --changed-at-column, or as a feed's changed_at"

	// findAbsentSQL takes anonymous order IDs. It returns the zero-based indexes of the removed orders, and those of the anonymous orders.
	findAbsentSQL = `
SELECT coalesce(array_agg(i - 1) FILTER (WHERE removed.is_anonymous IS NOT NULL), '{}'),
	coalesce(array_agg(i - 1) FILTER (WHERE removed.is_anonymous OR EXISTS (SELECT FROM event e WHERE e.order_id = batch.id AND ` + fromFileSQL + `)), '{}')
FROM unnest($1::text[]) WITH ORDINALITY batch (id, i)
CROSS JOIN LATERAL (SELECT bool_or(is_anonymous) AS is_anonymous FROM removed_order WHERE hash = batch.id::uuid) removed`

	redateSQL = `
UPDATE event SET created_at = dates.created_at, valid_from = dates.valid_from
FROM unnest($1::uuid[], $2::timestamptz[], $3::timestamptz[]) dates (id, created_at, valid_from) WHERE event.id = dates.id`
)

// findPlainTotalsSQL returns the zero-based indexes of the orders $1 that the units $2, or IDs that were merged with them, have sent through
// the events API. It reads the events of each unit once.
//
//nolint:gochecknoglobals // The statement is built once.
var findPlainTotalsSQL = `
WITH batch AS (SELECT * FROM unnest($1::text[], $2::uuid[], $3::integer[]) batch (order_id, unit_key, i)),
sent AS MATERIALIZED (
	SELECT DISTINCT buyer.unit_key, e.order_id FROM (SELECT DISTINCT unit_key FROM batch) buyer
	CROSS JOIN LATERAL (
		SELECT e.order_id FROM event e
		WHERE e.unit_key = ANY (` + identityKeysSQL(`buyer.unit_key`) + `)
			AND e.type = 'purchase' AND NOT ` + fromFileSQL + ` AND ` + serverTotalSQL + `
		OFFSET 0
	) e
)
SELECT ARRAY(SELECT i FROM batch WHERE ((unit_key, order_id) IN (TABLE sent)) IS TRUE)`

// orderRedatings has the arguments of redateSQL.
type orderRedatings struct {
	ids               [][16]byte
	stamps, validFrom []zeronull.Timestamptz
}

func (r *orderRedatings) add(id experiment.EventID, stamp, validFrom time.Time) {
	r.ids, r.stamps, r.validFrom = append(r.ids, id), append(r.stamps, zeronull.Timestamptz(stamp)), append(r.validFrom, zeronull.Timestamptz(validFrom))
}

func (r *orderRedatings) queue(b *pgx.Batch) {
	if len(r.ids) > 0 {
		b.Queue(redateSQL, r.ids, r.stamps, r.validFrom)
	}
}

// LockOrders makes the transaction the only writer of versions, and blocks erasures.
func LockOrders(ctx context.Context, tx pgx.Tx) error {
	var b pgx.Batch
	b.Queue(tables.ByKeySQL)
	b.Queue(`SELECT pg_advisory_xact_lock(` + dblock.Orders + `)`)
	b.Queue(tables.ShareErasuresSQL)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("wait for other changes of orders: %w", err)
	}
	return nil
}

// RecordOrders stores the versions from a trigger, which have creation stamps. The versions can arrive repeatedly and in any order.
// RecordOrders returns the order IDs that several orders seem to have.
func (imp *Importer) RecordOrders(ctx context.Context, versions []experiment.OrderVersion) ([]string, error) {
	if len(versions) == 0 {
		return nil, nil
	}
	var store versionStore
	err := pgtx.Write(ctx, imp.db, func(ctx context.Context, tx pgx.Tx) error {
		updates := make([]*orderUpdate, len(versions))
		for i, v := range versions {
			updates[i] = newOrderUpdate(v)
		}
		store = versionStore{tx: tx, now: imp.now().Truncate(time.Microsecond)}
		if err := store.storeAll(ctx, updates, nil); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, tables.AwaitStandbysIfUnwrittenSQL)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("record orders: %w", err)
	}
	events := make([]experiment.Event, len(versions))
	for i, v := range versions {
		events[i] = v.Event
	}
	imp.names.MarkEvents(events)
	return store.reusedIDs, nil
}

// splitVersions separates the versions of orders from the other rows of a file or a query.
func (f EventFile) splitVersions(events []experiment.Event) (versions []*orderUpdate, others []experiment.Event) {
	if !slices.ContainsFunc(events, func(e experiment.Event) bool { return f.isVersion(&e) }) {
		return nil, events
	}
	first, isShared := map[string]*orderUpdate{}, map[string]bool{}
	for _, e := range events {
		if !f.isVersion(&e) {
			others = append(others, e)
			continue
		}
		isRestatement := !f.IsQuery && e.ChangedAt.Unix() == ordertable.RestatedAt().Unix()
		if !f.IsQuery { // A file can list the history of an order, in any sequence.
			e.ChangedAt = e.ChangedAt.Truncate(time.Microsecond)
			e.CreatedAt = e.ChangedAt
		}
		u := newOrderUpdate(experiment.OrderVersion{Event: e})
		if u.isPartial, u.isRestatement = !f.IsQuery, isRestatement; isRestatement {
			u.CreatedAt = time.Time{}
		}
		if versions = append(versions, u); first[e.Order] == nil {
			first[e.Order] = u
		} else if first[e.Order].Unit != u.Unit || !first[e.Order].OccurredAt.Equal(u.OccurredAt) {
			isShared[e.Order] = f.IsQuery
		}
	}
	for _, u := range versions {
		u.sharesID = isShared[u.Order]
	}
	return versions, others
}

// storeFileVersions stores the versions from a file or a query, and the units of the other rows.
func storeFileVersions(
	ctx context.Context, tx pgx.Tx, file EventFile, versions []*orderUpdate, others []experiment.Event, now time.Time,
) (experiment.ImportResult, error) {
	store := versionStore{tx: tx, file: file, now: now}
	if err := store.storeAll(ctx, versions, others); err != nil {
		return experiment.ImportResult{}, err
	}
	warnings, err := store.listWarnings(ctx)
	return experiment.ImportResult{Inserted: store.changed, Corrected: countOrders(store.corrected), Moved: countOrders(store.moved), Remarks: warnings}, err
}

// versionStore stores versions in one transaction.
type versionStore struct {
	tx   pgx.Tx
	file EventFile
	now  time.Time

	changed             int // the number of versions that have an effect
	corrected, moved    []*orderUpdate
	reusedIDs, misdated []string
}

func (s *versionStore) storeAll(ctx context.Context, updates []*orderUpdate, others []experiment.Event) error {
	if err := s.prepare(ctx, updates, others); err != nil {
		return err
	}
	for _, round := range listRounds(updates) {
		for len(round) > 0 {
			var err error
			if round, err = s.storeRound(ctx, round); err != nil {
				return err
			}
		}
	}
	slices.Sort(s.reusedIDs)
	s.reusedIDs = slices.Compact(s.reusedIDs)
	return nil
}

// prepare takes the locks, and marks the updates of erased users and of removed orders. It then stores the buyers.
func (s *versionStore) prepare(ctx context.Context, updates []*orderUpdate, others []experiment.Event) error {
	if err := LockOrders(ctx, s.tx); err != nil {
		return err
	}
	keys, times := make([][16]byte, 0, 2*len(updates)), make([]time.Time, 0, 2*len(updates))
	anonymousIDs := make([]string, len(updates))
	for i, u := range updates {
		anonymousIDs[i] = ordertable.AnonymousID(u.Unit.Type, u.Order)
		placedAt := slices.MinFunc([]time.Time{u.OccurredAt, u.findPreviousTime()}, time.Time.Compare)
		keys, times = append(keys, u.Unit.Key(), u.PreviousUnit.Key()), append(times, placedAt, placedAt)
	}
	var erased, removed, anonymous []int
	var b pgx.Batch
	b.Queue(tables.FindErasedSQL, keys, times).QueryRow(func(r pgx.Row) error { return r.Scan(&erased) })
	b.Queue(findAbsentSQL, anonymousIDs).QueryRow(func(r pgx.Row) error { return r.Scan(&removed, &anonymous) })
	if err := s.tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("look for erased buyers and removed orders: %w", err)
	}
	for _, i := range erased {
		if u := updates[i/2]; i%2 == 0 {
			u.isUnitErased = true
		} else {
			u.isFromErased = true
		}
	}
	for _, i := range removed {
		updates[i].isRemoved = true
	}
	for _, i := range anonymous {
		u := updates[i]
		u.isAnonymous = u.isUnitErased || !u.IsInsert && !u.sharesID // Otherwise the row may belong to another table.
	}
	if err := markPlainTotals(ctx, s.tx, updates); err != nil {
		return err
	}
	return storeBuyers(ctx, s.tx, updates, others)
}

// markPlainTotals sets hasPlainTotal for the versions that would otherwise date from their placing, although they may have changed since.
func markPlainTotals(ctx context.Context, tx pgx.Tx, updates []*orderUpdate) error {
	var orders []string
	var units [][16]byte
	var indexes []int
	for i, u := range updates {
		if !u.IsInsert && u.Previous == nil && !isSameTime(u.ChangedAt, u.OccurredAt) {
			orders, units, indexes = append(orders, u.Order), append(units, u.Unit.Key()), append(indexes, i)
		}
	}
	if len(indexes) == 0 {
		return nil
	}
	var found []int
	if err := tx.QueryRow(ctx, findPlainTotalsSQL, orders, units, indexes).Scan(&found); err != nil {
		return fmt.Errorf("look for the orders among the purchases of the events API: %w", err)
	}
	for _, i := range found {
		updates[i].hasPlainTotal = true
	}
	return nil
}

// storeBuyers stores the units of updates and of others in one statement, because only a sorted insert cannot deadlock.
func storeBuyers(ctx context.Context, tx pgx.Tx, updates []*orderUpdate, others []experiment.Event) error {
	units := map[experiment.UnitKey]experiment.Unit{}
	for _, u := range updates {
		if u.isUnitErased || u.isAnonymous {
			continue
		}
		if units[u.Unit.Key()] = u.Unit; !u.isFromErased {
			units[u.PreviousUnit.Key()] = u.PreviousUnit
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

// storeRound stores versions of different orders. It returns the versions that must wait until their previous versions are stored.
func (s *versionStore) storeRound(ctx context.Context, round []*orderUpdate) (waiting []*orderUpdate, err error) {
	lookups := make([]orderLookup, len(round))
	for i, u := range round {
		lookups[i] = orderLookup{u.Unit.Type, u.Order, [2]experiment.UnitKey{u.Unit.Key(), u.PreviousUnit.Key()}, [2]time.Time{u.OccurredAt, u.findPreviousTime()}}
	}
	orders, err := readStoredVersions(ctx, s.tx, lookups)
	if err != nil {
		return nil, err
	}
	var w orderWrites
	for i, u := range round {
		var isReused bool
		u.candidates = orders[i]
		if u.holder, isReused = u.findHolder(); isReused || u.sharesID {
			s.reusedIDs = append(s.reusedIDs, u.Order)
		}
		if missing := u.findMissingVersion(); missing != nil {
			waiting, u = append(waiting, u), missing
		}
		w.add(u, s.file, s.now)
	}
	s.changed, s.corrected, s.moved = s.changed+w.changed, append(s.corrected, w.corrected...), append(s.moved, w.moved...)
	s.misdated = append(s.misdated, w.misdated...)
	return waiting, w.execute(ctx, s.tx)
}

func (w *orderWrites) execute(ctx context.Context, tx pgx.Tx) error {
	if w.changed == 0 && len(w.moves.orders) == 0 {
		return nil
	}
	var b pgx.Batch
	w.redatings.queue(&b)
	w.moves.queue(&b)
	b.Queue(tables.InsertVersionsSQL, append(w.events.Args(), w.validFrom)...)
	w.handovers.queue(&b)
	w.restated.queue(&b)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("store the versions of orders: %w", err)
	}
	return reuniteOrders(ctx, tx, w.reunions)
}

// listWarnings describes the stored orders whose results may still differ from their rows.
func (s *versionStore) listWarnings(ctx context.Context) ([]string, error) {
	var refunded, leftBehind []string
	var b pgx.Batch
	findRefunded := func(updates []*orderUpdate, found *[]string) {
		var orders []string
		var units [][16]byte
		for _, u := range updates {
			orders, units = append(orders, u.holder.order), append(units, u.holder.unit)
		}
		if len(orders) > 0 {
			b.Queue(refundedOrdersSQL, orders, units).QueryRow(func(r pgx.Row) error { return r.Scan(found) })
		}
	}
	findRefunded(slices.DeleteFunc(slices.Clone(s.corrected), func(u *orderUpdate) bool { return *u.ItemsTotal == 0 }), &refunded)
	findRefunded(s.moved, &leftBehind)
	if err := s.tx.SendBatch(ctx, &b).Close(); err != nil {
		return nil, fmt.Errorf("compare the orders with other stored events: %w", err)
	}
	return slices.Concat(
		describeOrders(s.reusedIDs, reusedIDWarning), describeOrders(refunded, refundedTotalWarning), describeOrders(slices.Compact(slices.Sorted(slices.Values(s.misdated))), misdatedWarning),
		describeOrders(leftBehind, "the earlier buyer keeps the refunds from feeds and imports; load the refunds again with the new buyer"),
	), nil
}

// countOrders counts an order once, even if several of its versions are among the updates.
func countOrders(updates []*orderUpdate) int {
	orders := map[string]bool{}
	for _, u := range updates {
		orders[u.Order] = true
	}
	return len(orders)
}
