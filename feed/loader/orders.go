package loader

import (
	"context"
	"fmt"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
)

// correctionsSQL finds the purchases whose orders have come to another total so far.
const correctionsSQL = `
SELECT told.no - 1, last.id, EXISTS (SELECT FROM event WHERE id = told.id)
FROM unnest($1::uuid[], $2::uuid[], $3::text[], $4::bigint[], $5::bigint[]) WITH ORDINALITY told (id, unit_key, order_id, total, discounts, no)
CROSS JOIN LATERAL (
	SELECT id, items_total, discounts FROM event
	WHERE unit_key = told.unit_key AND order_id = told.order_id AND items_total >= 0 ORDER BY received_at DESC LIMIT 1
) last
WHERE told.total >= 0 AND (last.items_total, coalesce(last.discounts, 0)) <> (told.total, told.discounts)`

// correct returns how many of the sums of orders take the place of another. One that goes back to
// what it was before would be recognised as that event, and gets a new id; unless an old file is
// only being run again.
func (r *run) correct(ctx context.Context, events []experiment.Event, again bool) (int64, error) {
	if e := r.To.Events; e == nil || !e.SumLines || len(events) == 0 {
		return 0, nil
	}
	n := len(events)
	ids, units, orders, totals, discounts := make([][16]byte, n), make([][16]byte, n), make([]string, n), make([]*int64, n), make([]int64, n)
	for i, e := range events {
		if ids[i], units[i], orders[i], totals[i] = e.ID, e.Unit.Key(), e.Order, e.ItemsTotal; e.Discounts != nil {
			discounts[i] = *e.Discounts
		}
	}
	found, err := collect[struct {
		Place int
		Last  uuid.UUID
		Known bool
	}](ctx, r.o.Store.DB, correctionsSQL, ids, units, orders, totals, discounts)
	if err != nil {
		return 0, fmt.Errorf("look for earlier totals: %w", err)
	}
	var corrected int64
	for _, f := range found {
		if e := &events[f.Place]; f.Known && !again {
			e.ID = experiment.EventID(uuid.NewSHA1(f.Last, e.ID[:]))
		}
		if !f.Known || !again {
			corrected++
		}
	}
	return corrected, nil
}
