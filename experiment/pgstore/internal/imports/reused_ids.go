package imports

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/words"
)

const readEventContentSQL = `
SELECT id, unit_key, type, coalesce(order_id, ''), coalesce(currency, ''), coalesce(items_total, 0), coalesce(discounts, 0), coalesce(value, 0), occurred_at
FROM event WHERE id = ANY ($1::uuid[])`

// eventContent holds the fields of a stored event that show whether a row with the same ID is the same event.
type eventContent struct {
	unit                       [16]byte
	eventType, order, currency string
	itemsTotal, discounts      int64
	value                      float64
	at                         time.Time
}

// matchesRow reports whether r has the stored type, order and amounts. It ignores xpd's own changes: voiding an event and
// moving an order change the type, and an erasure replaces the unit and the order ID.
func (c eventContent) matchesRow(r eventRow) bool {
	e := r.event
	sameType := c.eventType == e.Type || c.eventType == "("+e.Type+")" || c.eventType == movedType && e.Type == experiment.EventPurchase
	sameOrder := c.order == e.Order || c.unit != r.unit
	return sameType && sameOrder && c.currency == e.Currency &&
		c.itemsTotal == valueOrZero(e.ItemsTotal) && c.discounts == valueOrZero(e.Discounts) && c.value == valueOrZero(e.Value)
}

// hasOtherTime reports whether a row has a time that xpd ignores. A UUID identifies an event whatever its time, and an order's total can
// have the time of its purchase event.
func (c eventContent) hasOtherTime(r eventRow, defaultTime time.Time) bool {
	return ordertable.LooksDerived(r.id) && !tables.IsOrderTotal(r.event) && !r.event.OccurredAt.Equal(defaultTime) && c.at.Sub(r.event.OccurredAt).Abs() >= time.Second
}

func valueOrZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// findReusedIDs returns the IDs of the rows that loadEvents has skipped because different events have these IDs, and a warning about the rows.
func findReusedIDs(ctx context.Context, tx pgx.Tx, rows []eventRow, defaultTime time.Time) (map[[16]byte]bool, []string, error) {
	byID := make(map[[16]byte]*eventRow, len(rows))
	for i := range rows {
		byID[rows[i].id] = &rows[i]
	}
	var id [16]byte
	var c eventContent
	var first *eventRow
	skipped := map[[16]byte]bool{}
	stored, _ := tx.Query(ctx, readEventContentSQL, idsOfEvents(rows)) //nolint:rowserrcheck // ForEachRow returns the errors of Query and of the rows.
	_, err := pgx.ForEachRow(stored, []any{&id, &c.unit, &c.eventType, &c.order, &c.currency, &c.itemsTotal, &c.discounts, &c.value, &c.at}, func() error {
		if r := byID[id]; !c.matchesRow(*r) || c.hasOtherTime(*r, defaultTime) {
			if skipped[id] = true; first == nil || r.row < first.row {
				first = r
			}
		}
		return nil
	})
	if err != nil || first == nil {
		return nil, nil, err
	}
	// Callers drop repeated warnings. The event ID keeps the warnings of two batches distinct.
	example := fmt.Sprintf("event %s, %s at %s", first.id, first.event.Type, first.event.OccurredAt.UTC().Format(time.RFC3339))
	if first.event.Order != "" {
		example += fmt.Sprintf(", order %q", first.event.Order)
	}
	return skipped, []string{"skipped " + words.CountNoun(len(skipped), "event") + " whose ID is already stored with another time, amount, order or type (first: " +
		example + "); give each event and each correction its own ID"}, nil
}
