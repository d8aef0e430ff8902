package loader

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// otherTimesSQL finds the orders $1 of the units $2 whose totals from files all have another time than $3. It returns a zero-based index into
// these arrays, and the latest time of the totals.
const otherTimesSQL = `
SELECT batch.i - 1, stored.at FROM unnest($1::text[], $2::uuid[], $3::timestamptz[]) WITH ORDINALITY batch (order_id, unit_key, at, i)
CROSS JOIN LATERAL (
	SELECT max(e.occurred_at) AS at FROM event e
	WHERE e.order_id = batch.order_id AND ` + ordertable.IndexedSQL + ` AND (e.unit_key = batch.unit_key) IS TRUE AND e.type = 'purchase' AND e.items_total >= 0
		AND NOT ` + ordertable.FromTableSQL + `
	HAVING NOT bool_or(e.occurred_at = batch.at)
) stored`

// dateSumsByStoredOrders gives each sum of lines the time of its stored order, and returns a remark on the sums that were later. A sum has the
// time of its earliest line. If a file adds or removes that line, the new time is not a time of change: a later time would backdate the
// correction into a stopped run, and an earlier time would lose against the stored total.
func (r *run) dateSumsByStoredOrders(ctx context.Context, events []experiment.Event) ([]string, error) {
	if e := r.To.Events; !e.SumLines || e.ChangedAt != "" {
		return nil, nil
	}
	var sums []*experiment.Event
	var orders, shortened []string
	var units [][16]byte
	var times []time.Time
	for i, e := range events {
		if isOrderTotal(e) {
			sums, orders, units, times = append(sums, &events[i]), append(orders, e.Order), append(units, e.Unit.Key()), append(times, e.OccurredAt)
		}
	}
	stored, err := queryRows[struct {
		Index int
		At    time.Time
	}](ctx, r.o.Store.DB, otherTimesSQL, orders, units, times)
	if err != nil {
		return nil, fmt.Errorf("look up the times of summed orders: %w", err)
	}
	for _, order := range stored {
		sum := sums[order.Index]
		if sum.OccurredAt.After(order.At) {
			shortened = append(shortened, sum.Order)
		}
		sum.OccurredAt = order.At.UTC()
	}
	return describeIDs("order", shortened, "the file lacks the order's earliest line, and its sum replaces the stored total; "+
		"if the order's lines are in several files, load a file that has all of them"), nil
}
