// Package orderdiff compares the orders of an application's table with the orders that reports use. It writes nothing to the database.
//
// Both sides are sorted on disk by the order's anonymous ID, which also finds the orders of erased buyers, and are then read side by side.
package orderdiff

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/extsort"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// keyBytes is the length of an anonymous ID, with which each sorted record starts.
const keyBytes = 32

// Comparison collects the rows of a table, and then compares them. The caller must close it.
type Comparison struct {
	DB       pgtx.Reader
	UnitType string
	TempDir  string
	Began    time.Time // a time before the first row was read

	rows, events extsort.Sorter
}

// tableRow is an order in the application's table.
type tableRow struct {
	wire.FeedOrder

	OrderID       string
	Person        string // the key of the buyer's merged identity
	IsErased      bool   // the buyer was erased after the order was placed
	IsArchived    bool   // archiving or retention may have removed the order's events
	IsBeforeStart bool
}

// storedEvent is a total or a refund of an order.
type storedEvent struct {
	experiment.OrderTotal

	OrderID, Currency string
	UnitID, Person    string // both are empty if the buyer was erased
	Sender            experiment.Sender
	IsVoided          bool
}

const describeRowsSQL = `
SELECT coalesce((SELECT person FROM alias WHERE unit_key = r.key), key)::text, at < (SELECT latest FROM erasure_state) AND at < erased_at(key),
	EXISTS (SELECT FROM removed_order WHERE hash = r.hash::uuid)
		OR to_char(at AT TIME ZONE 'UTC', 'YYYY-MM') IN (SELECT month FROM incomplete_month WHERE is_restorable)
FROM unnest($1::uuid[], $2::timestamptz[], $3::text[]) WITH ORDINALITY r (key, at, hash, i) ORDER BY i`

// AddRows adds the totals of orders among events. If isBeforeStart is true, xpd need not have these orders.
func (c *Comparison) AddRows(ctx context.Context, events []experiment.Event, isBeforeStart bool) error {
	var rows []tableRow
	var units [][16]byte
	var times []time.Time
	var keys []string
	for _, e := range events {
		if e.Order == "" || e.ItemsTotal == nil || *e.ItemsTotal < 0 {
			continue
		}
		order := wire.FeedOrder{UnitID: e.Unit.ID, PlacedAt: e.OccurredAt.UTC(), ItemsTotal: *e.ItemsTotal, Discounts: *cmp.Or(e.Discounts, new(int64)), Currency: e.Currency}
		rows = append(rows, tableRow{FeedOrder: order, OrderID: e.Order, IsBeforeStart: isBeforeStart})
		units, times, keys = append(units, e.Unit.Key()), append(times, e.OccurredAt), append(keys, ordertable.AnonymousID(c.UnitType, e.Order))
	}
	err := c.DB.Read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		var person string
		var isErased *bool
		var isArchived bool
		i := 0
		found, _ := conn.Query(ctx, describeRowsSQL, units, times, keys) //nolint:rowserrcheck // ForEachRow returns the errors.
		_, err := pgx.ForEachRow(found, []any{&person, &isErased, &isArchived}, func() error {
			rows[i].Person, rows[i].IsErased, rows[i].IsArchived = person, isErased != nil && *isErased, isArchived
			i++
			return nil
		})
		return err
	})
	if err != nil {
		return fmt.Errorf("look up the buyers: %w", err)
	}
	c.rows.Dir = c.TempDir
	for i, r := range rows {
		if err := addRecord(&c.rows, keys[i], r); err != nil {
			return err
		}
	}
	return nil
}

func addRecord(s *extsort.Sorter, key string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return s.Add(append([]byte(key), text...))
}

// readEventsSQL reads all purchases, because no index finds the purchases of the events API by their order ID. An erased buyer has no unit.
const readEventsSQL = `
SELECT e.order_id, e.currency, coalesce(u.id, ''), CASE WHEN u.id IS NULL THEN '' ELSE coalesce(a.person, e.unit_key)::text END,
	coalesce(e.sender, $2), e.type <> 'purchase', e.items_total, coalesce(e.discounts, 0), e.occurred_at, e.received_at, e.created_at, e.valid_from,
	` + ordertable.IndexedSQL + `
FROM event e LEFT JOIN unit u ON u.key = e.unit_key LEFT JOIN alias a ON a.unit_key = e.unit_key
WHERE e.type IN ('purchase', '(purchase)') AND e.order_id IS NOT NULL AND e.items_total IS NOT NULL AND coalesce(u.type, $1) = $1`

func (c *Comparison) readEvents(ctx context.Context, conn *pgx.Conn) error {
	if err := c.events.Close(); err != nil { // An earlier attempt may have read some events.
		return err
	}
	c.events = extsort.Sorter{Dir: c.TempDir}
	var e storedEvent
	targets := []any{
		&e.OrderID, &e.Currency, &e.UnitID, &e.Person, &e.Sender, &e.IsVoided, &e.ItemsTotal, &e.Discounts,
		&e.OccurredAt, &e.ReceivedAt, (*zeronull.Timestamptz)(&e.CreatedAt), (*zeronull.Timestamptz)(&e.ValidFrom), &e.IsImported,
	}
	rows, _ := conn.Query(ctx, readEventsSQL, c.UnitType, int(experiment.SenderServer)) //nolint:rowserrcheck // ForEachRow returns the errors.
	_, err := pgx.ForEachRow(rows, targets, func() error {
		key := e.OrderID
		if e.UnitID != "" {
			key = ordertable.AnonymousID(c.UnitType, e.OrderID)
		} else if len(key) != keyBytes {
			return nil
		}
		return addRecord(&c.events, key, e)
	})
	return err
}

// Finish compares the rows with the stored orders, and lists up to limit differences.
func (c *Comparison) Finish(ctx context.Context, limit int) (wire.FeedComparison, error) {
	t := tally{FeedComparison: wire.FeedComparison{Kinds: map[string]int64{}, Skipped: map[string]int64{}}, limit: limit}
	if err := pgtx.ReadLong(ctx, c.DB, "event, unit, alias", c.readEvents); err != nil {
		return t.FeedComparison, fmt.Errorf("read the stored orders: %w", err)
	}
	rows, rowsErr := c.rows.Read()
	events, eventsErr := c.events.Read()
	err := errors.Join(rowsErr, eventsErr)
	for err == nil && (rows.Record() != nil || events.Record() != nil) {
		o, key := order{}, min(peekKey(rows), peekKey(events))
		o.rows, rowsErr = takeRecords[tableRow](rows, key)
		o.events, eventsErr = takeRecords[storedEvent](events, key)
		if err = errors.Join(rowsErr, eventsErr, ctx.Err()); err == nil {
			t.add(o, c.Began)
		}
	}
	t.trim()
	return t.FeedComparison, err
}

// Close removes the temporary files.
func (c *Comparison) Close() error { return errors.Join(c.rows.Close(), c.events.Close()) }

// peekKey returns the key of the next record, or a text that sorts after all keys.
func peekKey(r *extsort.Reader) string {
	if r.Record() == nil {
		return "\xff"
	}
	return string(r.Record()[:keyBytes])
}

func takeRecords[T any](r *extsort.Reader, key string) (records []T, err error) {
	for err == nil && peekKey(r) == key {
		var v T
		err = errors.Join(json.Unmarshal(r.Record()[keyBytes:], &v), r.Advance())
		records = append(records, v)
	}
	return records, err
}

// tally counts the results, and keeps the latest differences.
type tally struct {
	wire.FeedComparison

	limit int
}

func (t *tally) add(o order, began time.Time) {
	if len(o.rows) > 0 {
		t.Orders++
	}
	d := o.compare()
	if len(d.Kinds) == 0 {
		if len(o.rows) > 0 {
			t.Equal++
		}
		return
	}
	if reason := o.explain(d, began); reason != "" {
		t.Skipped[reason]++
		return
	}
	t.Different++
	for _, kind := range d.Kinds {
		t.Kinds[kind]++
	}
	if t.Differences = append(t.Differences, d); len(t.Differences) > 2*t.limit {
		t.trim()
	}
}

func (t *tally) trim() {
	slices.SortFunc(t.Differences, func(a, b wire.FeedDifference) int {
		return cmp.Or(cmp.Or(b.Source, b.Stored).PlacedAt.Compare(cmp.Or(a.Source, a.Stored).PlacedAt), cmp.Compare(a.OrderID, b.OrderID))
	})
	t.Differences = t.Differences[:min(len(t.Differences), t.limit)]
}
