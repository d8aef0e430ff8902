package imports

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/words"
)

// This file finds the plain totals of a file that would start an order although they only describe a change.

// erasedOrdersSQL returns the zero-based indexes of the anonymous order IDs $1 that have a total within $3 of the times $2.
const erasedOrdersSQL = `
SELECT ARRAY(
	SELECT i - 1 FROM unnest($1::text[], $2::timestamptz[]) WITH ORDINALITY batch (order_id, at, i)
	WHERE EXISTS (
		SELECT FROM event e
		WHERE e.order_id = batch.order_id AND ` + fromFileSQL + ` AND e.items_total >= 0 AND e.occurred_at BETWEEN at - $3::interval AND at + $3::interval
		OFFSET 0)
	ORDER BY 1)`

// findErasedOrders marks the plain totals whose orders have stayed with erased buyers, and returns their order IDs. Such a row would start a
// second order, which would then get the later versions and refunds.
func (b eventBatch) findErasedOrders(ctx context.Context, tx pgx.Tx, isMarked map[experiment.EventID]bool) (orders []string, err error) {
	rows := slices.DeleteFunc(slices.Clone(b.rows), func(r eventRow) bool { return !tables.IsOrderTotal(r.event) || b.file.isVersion(r.event) })
	if len(rows) == 0 || b.file.IDs == experiment.IDsFromSender {
		return nil, nil
	}
	ids, times := make([]string, len(rows)), make([]time.Time, len(rows))
	for i, r := range rows {
		ids[i], times[i] = ordertable.AnonymousID(r.event.Unit.Type, r.event.Order), r.event.OccurredAt
	}
	var found []int
	if err := tx.QueryRow(ctx, erasedOrdersSQL, ids, times, sameDayWithin).Scan(&found); err != nil {
		return nil, fmt.Errorf("find the orders of erased buyers: %w", err)
	}
	for _, i := range found {
		orders, isMarked[rows[i].id] = append(orders, rows[i].event.Order), true
	}
	return orders, nil
}

// newErasedRowsSQL returns the zero-based indexes of the new events $1 whose times $3 precede the erasure of their units $2.
const newErasedRowsSQL = `
SELECT ARRAY(
	SELECT i - 1 FROM unnest($1::uuid[], $2::uuid[], $3::timestamptz[]) WITH ORDINALITY batch (id, unit_key, at, i)
	WHERE at < erased_at(unit_key) AND NOT EXISTS (SELECT FROM event WHERE id = batch.id OFFSET 0))`

// findErasedRows examines the new rows that precede the erasure of their user, and that xpd therefore cannot compare with that user's events. It
// marks the plain totals and returns their order IDs, and returns a note on the other rows.
func (b eventBatch) findErasedRows(ctx context.Context, tx pgx.Tx, isMarked map[experiment.EventID]bool) (orders, notes []string, err error) {
	if b.file.IDs == experiment.IDsFromSender {
		return nil, nil, nil
	}
	var latest *time.Time
	if err := tx.QueryRow(ctx, `SELECT latest FROM erasure_state WHERE one AND isfinite(latest) UNION ALL SELECT NULL ORDER BY 1 LIMIT 1`).Scan(&latest); err != nil {
		return nil, nil, fmt.Errorf("read the time of the latest erasure: %w", err)
	}
	var rows []eventRow
	var units [][16]byte
	var times []time.Time
	for _, r := range b.rows {
		if latest != nil && r.event.OccurredAt.Before(*latest) && !isMarked[r.id] && !b.file.isVersion(r.event) && !isOrderRefund(r.event) {
			rows, units, times = append(rows, r), append(units, r.unit), append(times, r.event.OccurredAt)
		}
	}
	if len(rows) == 0 {
		return nil, nil, nil
	}
	var found []int
	if err := tx.QueryRow(ctx, newErasedRowsSQL, idsOfEvents(rows), units, times).Scan(&found); err != nil {
		return nil, nil, fmt.Errorf("find the rows of erased users: %w", err)
	}
	for _, i := range found {
		if r := rows[i]; tables.IsOrderTotal(r.event) {
			orders, isMarked[r.id] = append(orders, r.event.Order), true
		}
	}
	if others := len(found) - len(orders); others > 0 {
		notes = []string{"xpd has stored " + words.CountNoun(others, "row") + " of erased users, and so has their IDs again; time series count such a row twice " +
			"if xpd had the event before the erasure: erase these users again, and remove them from the source"}
	}
	return orders, notes, nil
}

// freeOrdersSQL returns the order IDs in $1 whose only total is 0, among the events of the units $2 and their merged IDs. Like ownTotalsSQL,
// it reads each unit once.
const freeOrdersSQL = `
WITH batch AS MATERIALIZED (
	SELECT order_id, coalesce(other.unit_key, own.unit_key) AS unit_key FROM unnest($1::text[], $2::uuid[]) own (order_id, unit_key)
	LEFT JOIN LATERAL (SELECT o.unit_key FROM alias m JOIN alias o USING (person) WHERE m.unit_key = own.unit_key OFFSET 0) other ON true
)
SELECT ARRAY(
	SELECT e.order_id FROM event e
	WHERE e.unit_key = ANY (ARRAY(SELECT unit_key FROM batch)) AND e.type = 'purchase' AND e.items_total >= 0 AND ((e.order_id, e.unit_key) IN (TABLE batch)) IS TRUE
	GROUP BY 1 HAVING count(*) = 1 AND max(e.items_total) = 0
	ORDER BY 1)`

// warnOfFreeOrders returns a warning on the stored batch's totals of 0 that cancel nothing. A table often gives its cancelled orders such a total.
func (b eventBatch) warnOfFreeOrders(ctx context.Context, tx pgx.Tx) ([]string, error) {
	var orders, free, notes []string
	var units [][16]byte
	for _, r := range b.rows {
		if r.event.Order == "" && r.event.ItemsTotal != nil && *r.event.ItemsTotal == 0 {
			notes = []string{"a row with a total of 0 and no order ID counts as a free order, and makes its user a buyer; leave the total empty if the user bought nothing"}
		}
		if b.file.IDs != experiment.IDsFromSender && tables.IsOrderTotal(r.event) && *r.event.ItemsTotal == 0 {
			orders, units = append(orders, r.event.Order), append(units, r.unit)
		}
	}
	if len(orders) == 0 {
		return notes, nil
	}
	if err := tx.QueryRow(ctx, freeOrdersSQL, orders, units).Scan(&free); err != nil {
		return nil, fmt.Errorf("find the free orders: %w", err)
	}
	return append(notes, describeOrders(free, "the only total is 0, so the order counts as a free order; "+
		"if the order is cancelled, load it with --changed-at-column, or with a feed's changed_at")...), nil
}
