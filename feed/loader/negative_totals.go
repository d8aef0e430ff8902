package loader

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/internal/pgsource"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/rowid"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tabular"
)

// A query's row with a negative total is usually a refund. But it can also be the row of an order whose net total has fallen
// below 0. That is the case if the query has returned orders before, the row has the time of its stored order, and the query no
// longer has another row with a total for that order.

func isOrderTotal(e experiment.Event) bool {
	return e.Order != "" && e.ItemsTotal != nil && *e.ItemsTotal >= 0
}

func isOrderRefund(e experiment.Event) bool {
	return e.Order != "" && e.ItemsTotal != nil && *e.ItemsTotal < 0
}

// hasTotalAtSQL is true if the order batch.order_id has a stored total with the time batch.at.
const hasTotalAtSQL = `EXISTS (
	SELECT FROM event e
	WHERE e.order_id = batch.order_id AND ` + ordertable.IndexedSQL + ` AND e.occurred_at = batch.at AND e.type = 'purchase' AND e.items_total >= 0)`

// placedAtSQL returns the orders $1 that have a stored total with the time $2.
const placedAtSQL = `
SELECT DISTINCT order_id AS id FROM unnest($1::text[], $2::timestamptz[]) batch (order_id, at)
WHERE ` + hasTotalAtSQL

// cancelNegativeOrders gives a total of 0 to the events of a batch that are orders with a negative total, and returns a remark on them.
func (s *scan) cancelNegativeOrders(ctx context.Context, lines []convert.Line, events []experiment.Event) ([]string, error) {
	r := s.run
	if slices.ContainsFunc(events, isOrderTotal) {
		r.ordersSource = s.cursor.Source
	}
	if e := r.To.Events; e == nil || e.ID != "" || len(e.RefundTypes) > 0 || cmp.Or(r.ordersSource, r.initial.OrdersSource) != s.cursor.Source {
		return nil, nil
	}
	var orders []string
	var times []time.Time
	for _, e := range events {
		if isOrderRefund(e) {
			orders, times = append(orders, e.Order), append(times, e.OccurredAt)
		}
	}
	if len(orders) == 0 {
		return nil, nil
	}
	candidates, err := r.findPlacedOrders(ctx, orders, times)
	if err != nil || len(candidates) == 0 {
		return nil, err
	}
	counts, err := s.countRowsOfOrders(ctx, lines, candidates)
	if err != nil {
		return nil, fmt.Errorf("look for other rows of the orders with negative totals: %w", err)
	}
	var cancelled, unknown []string
	for i, e := range events {
		switch {
		case !isOrderRefund(e) || !candidates[e.Order]:
		case counts[e.Order] == 0:
			unknown = append(unknown, e.Order)
		case counts[e.Order] == 1:
			events[i], cancelled = withoutTotal(e), append(cancelled, e.Order)
		}
	}
	return slices.Concat(
		describeIDs("order", cancelled, "the total has become negative, so the order counts as cancelled; "+
			"if the row is a refund, give the row its own time, or load refunds with a second feed"),
		describeIDs("order", unknown, "a negative total with the order's time is subtracted as a refund; if the row is the order itself, return a total of 0 instead"),
	), nil
}

// wholeOrdersSQL returns the event IDs $1 whose order $2 has a stored total with the time $3. If $5 is true, it is also enough that
// the unit $4 has no total of the order, from any source, that is more than $6 earlier.
const wholeOrdersSQL = `
SELECT batch.id FROM unnest($1::uuid[], $2::text[], $3::timestamptz[], $4::uuid[], $5::boolean[]) batch (id, order_id, at, unit_key, may_be_new)
WHERE ` + hasTotalAtSQL + `
	OR batch.may_be_new AND NOT EXISTS (
		SELECT FROM event e
		WHERE e.unit_key = batch.unit_key AND e.order_id = batch.order_id AND e.occurred_at < batch.at - $6::interval
			AND e.type = 'purchase' AND e.items_total >= 0
		OFFSET 0)`

// cancelNegativeSums replaces the sums of a file's part that describe a whole order by their cancellations; see convert.Part.Cancellations.
func (r *run) cancelNegativeSums(ctx context.Context, part *convert.Part) error {
	if len(part.Cancellations) == 0 {
		return nil
	}
	var ids, units [][16]byte
	var orders []string
	var times []time.Time
	var mayBeNew []bool // The order's earliest lines are purchases.
	for id, e := range part.Cancellations {
		ids, units, orders, times = append(ids, id), append(units, e.Unit.Key()), append(orders, e.Order), append(times, e.OccurredAt)
		mayBeNew = append(mayBeNew, part.Histories[e.ID] != nil)
	}
	rows, err := queryRows[struct{ ID [16]byte }](ctx, r.o.Store.DB, wholeOrdersSQL, ids, orders, times, units, mayBeNew, experiment.ClockSkew)
	if err != nil {
		return fmt.Errorf("look up the orders of negative sums: %w", err)
	}
	isWhole := map[experiment.EventID]bool{}
	for _, row := range rows {
		isWhole[row.ID] = true
	}
	for i, e := range part.Events {
		if isWhole[e.ID] {
			part.Events[i] = part.Cancellations[e.ID]
		}
	}
	return nil
}

// findPlacedOrders returns the set of the orders that have a stored total with the given time.
func (r *run) findPlacedOrders(ctx context.Context, orders []string, times []time.Time) (map[string]bool, error) {
	rows, err := queryRows[struct{ ID string }](ctx, r.o.Store.DB, placedAtSQL, orders, times)
	if err != nil {
		return nil, fmt.Errorf("look up the orders of negative totals: %w", err)
	}
	placed := map[string]bool{}
	for _, order := range rows {
		placed[order.ID] = true
	}
	return placed, nil
}

// withoutTotal returns the event that the row of e would yield with a total of 0.
func withoutTotal(e experiment.Event) experiment.Event {
	if e.ItemsTotal = new(int64); e.Discounts != nil {
		e.Discounts = new(int64)
	}
	e.ID = deriveRowID(e)
	return e
}

// deriveRowID returns the ID that a query without to.events.id gives to a purchase.
func deriveRowID(e experiment.Event) experiment.EventID {
	row := rowid.Row{
		UnitType: e.Unit.Type, Unit: e.Unit.ID, Type: e.Type, OccurredAt: e.OccurredAt, Value: e.Value,
		ItemsTotal: e.ItemsTotal, Discounts: e.Discounts, Currency: e.Currency, Order: e.Order,
	}
	return experiment.EventID(row.ID())
}

// countRowsOfOrders returns how many rows of the whole query have each of the orders, which the given lines name. It finds no
// rows if a formula computes the order ID.
func (s *scan) countRowsOfOrders(ctx context.Context, lines []convert.Line, orders map[string]bool) (map[string]int, error) {
	f := s.run.Feed
	column, err := (&tabular.Table{Header: s.shape.Names}).Column(f.To.Events.Order)
	if err != nil {
		return nil, nil //nolint:nilnil // A formula has no column.
	}
	var literals []string
	for _, l := range lines {
		if column < len(l.Cells) && orders[tabular.Trim(l.Cells[column])] {
			literals = append(literals, "'"+strings.ReplaceAll(l.Cells[column], "'", "''")+"'") // The reader sets standard_conforming_strings.
		}
	}
	query, err := pgsource.TrimStatement(f.From.Query)
	if err != nil || len(literals) == 0 {
		return nil, err
	}
	f.From.Query = fmt.Sprintf("SELECT * FROM (%s) q WHERE %s IN (%s)", query, pgx.Identifier{s.shape.Names[column]}.Sanitize(), strings.Join(literals, ", "))
	conn, err := s.source.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	reader, shape, err := openQuery(ctx, conn, f, s.run.converter, s.run.o.PartLines, s.run.o.TempDir)
	if err != nil {
		return nil, err
	}
	counts := map[string]int{}
	return counts, reader.ReadBatches(ctx, pgsource.Lowest, math.MaxInt64, s.run.o.PartLines, func(b pgsource.Batch) error {
		for _, l := range decodeRows(reader, shape, b.Rows) {
			if column < len(l.Cells) {
				counts[tabular.Trim(l.Cells[column])]++
			}
		}
		return nil
	})
}

// describeIDs returns one remark about some orders or refunds, or no remark if there are no IDs.
func describeIDs(noun string, ids []string, text string) []string {
	switch len(ids) {
	case 0:
		return nil
	case 1:
		return []string{fmt.Sprintf("%s %q: %s", noun, ids[0], text)}
	}
	return []string{fmt.Sprintf("%s %q and %s more: %s", noun, ids[0], words.Count(len(ids)-1), text)}
}
