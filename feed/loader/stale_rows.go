package loader

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// The functions of this file find stored events that keep counting although the source has a newer row for them.

// listStaleRemarks returns remarks on the stored events that the lines of in have outdated. plan is the plan for in.
func (r *run) listStaleRemarks(ctx context.Context, in convert.Input, plan *convert.Plan) ([]string, error) {
	if e := r.To.Events; e == nil || e.Order == "" || plan.Lines == 0 {
		return nil, nil
	}
	refunds, err := r.describeChangedRefunds(ctx, in)
	if err != nil {
		return nil, fmt.Errorf("compare the rows with the stored refunds: %w", err)
	}
	orders, err := r.describeExcludedOrders(ctx, in, plan)
	if err != nil {
		return nil, fmt.Errorf("compare the excluded lines with the stored orders: %w", err)
	}
	return append(refunds, orders...), nil
}

// visitLineEvents calls visit with the event of each line that matches where. The lines are not added up, and refunds keep their numbers.
// visitLineEvents visits nothing if the lines cannot be read in that way.
func (r *run) visitLineEvents(ctx context.Context, in convert.Input, where string, visit func(experiment.Event)) error {
	f, events := r.Feed, *r.To.Events
	events.SumLines, events.OwnRefunds = false, false
	f.Where, f.To = where, feed.To{Events: &events}
	converter, err := convert.Compile(f)
	if err != nil {
		return ctx.Err()
	}
	converter.TempDir = r.o.TempDir
	plan, err := converter.Survey(ctx, in, r.o.Store.Now())
	if err != nil {
		return ctx.Err()
	}
	defer plan.Close()
	return r.visitEvents(ctx, plan, visit)
}

func (r *run) visitEvents(ctx context.Context, plan *convert.Plan, visit func(experiment.Event)) error {
	return plan.Parts(ctx, r.o.PartLines, 0, func(_ int, part *convert.Part, _ bool) error {
		for _, e := range part.Events {
			visit(e)
		}
		return nil
	})
}

// ownRefundsSQL returns the refunds without an order of the units $1.
const ownRefundsSQL = `
SELECT e.id, e.unit_key, e.occurred_at, e.value, e.items_total, e.discounts, e.currency
FROM unnest($1::uuid[]) unit (key) CROSS JOIN LATERAL (
	SELECT * FROM event e WHERE e.unit_key = unit.key AND e.type = 'purchase' AND e.order_id IS NULL AND e.items_total < 0 OFFSET 0
) e`

// describeChangedRefunds returns a remark on the stored refunds of a query with own_refunds whose rows have changed. A stored refund
// has lost its number, but its ID is derived from that number, so a row's number can be tested against the ID.
func (r *run) describeChangedRefunds(ctx context.Context, in convert.Input) ([]string, error) {
	if e := r.To.Events; !e.OwnRefunds || e.ID != "" || r.From.Kind() != feed.PostgreSQL {
		return nil, nil
	}
	rows, isInBatch := map[[16]byte][]experiment.Event{}, map[experiment.EventID]bool{}
	err := r.visitLineEvents(ctx, in, r.Where, func(e experiment.Event) {
		if isInBatch[e.ID] = true; e.Order != "" {
			rows[e.Unit.Key()] = append(rows[e.Unit.Key()], e)
		}
	})
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	stored, err := queryRows[struct {
		ID, UnitKey           [16]byte
		OccurredAt            time.Time
		Value                 *float64
		ItemsTotal, Discounts *int64
		Currency              string
	}](ctx, r.o.Store.DB, ownRefundsSQL, slices.Collect(maps.Keys(rows)))
	eventIDs := map[string]uuid.UUID{}
	for _, old := range stored {
		for _, e := range rows[old.UnitKey] {
			e.OccurredAt, e.Value, e.ItemsTotal, e.Discounts, e.Currency = old.OccurredAt, old.Value, old.ItemsTotal, old.Discounts, old.Currency
			if !isInBatch[old.ID] && deriveRowID(e) == old.ID {
				eventIDs[e.Order] = old.ID
			}
		}
	}
	if err != nil || len(eventIDs) == 0 {
		return nil, err
	}
	numbers := slices.Sorted(maps.Keys(eventIDs))
	return describeIDs("refund", numbers, fmt.Sprintf("a stored refund has this number with another time or amount, and is still subtracted; "+
		"if the row has changed, void the earlier event (%s)", eventIDs[numbers[0]])), nil
}

// maxExcludedOrders limits the orders of one file that describeExcludedOrders looks up.
const maxExcludedOrders = 100_000

// countedOrdersSQL returns the orders $1 of the units $2 whose latest total from a file or a table is above 0.
const countedOrdersSQL = `
SELECT batch.id FROM unnest($1::text[], $2::uuid[]) batch (id, unit_key)
WHERE 0 < (
	SELECT e.items_total FROM event e
	WHERE e.order_id = batch.id AND e.unit_key = batch.unit_key AND ` + ordertable.IndexedSQL + ` AND e.type = 'purchase' AND e.items_total >= 0
	ORDER BY coalesce(e.valid_from, e.occurred_at) DESC, e.received_at DESC LIMIT 1)`

// describeExcludedOrders returns a remark on the stored orders of which the where filter has excluded all lines, as happens to
// a cancelled order.
func (r *run) describeExcludedOrders(ctx context.Context, in convert.Input, plan *convert.Plan) ([]string, error) {
	if !slices.ContainsFunc(plan.Remarks, func(text string) bool { return strings.HasPrefix(text, "the where filter excluded") }) {
		return nil, nil
	}
	var orders []string
	var units [][16]byte
	err := r.visitLineEvents(ctx, in, "!("+r.Where+"\n)", func(e experiment.Event) {
		if isOrderTotal(e) && len(orders) < maxExcludedOrders {
			orders, units = append(orders, e.Order), append(units, e.Unit.Key())
		}
	})
	if err != nil || len(orders) == 0 {
		return nil, err
	}
	counted, err := queryRows[struct{ ID string }](ctx, r.o.Store.DB, countedOrdersSQL, orders, units)
	if err != nil || len(counted) == 0 {
		return nil, err
	}
	excluded := map[string]bool{}
	for _, order := range counted {
		excluded[order.ID] = true
	}
	err = r.visitEvents(ctx, plan, func(e experiment.Event) { delete(excluded, e.Order) })
	return describeIDs("order", slices.Sorted(maps.Keys(excluded)), "the where filter excludes the order's lines, but the stored order keeps counting; "+
		"to cancel an order, load its line with a total of 0"), err
}
