package imports

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/words"
)

// nameOrdersSQL gives the order IDs $2 to the purchases $1.
const nameOrdersSQL = `
UPDATE event SET order_id = batch.order_id FROM unnest($1::uuid[], $2::text[]) batch (id, order_id)
WHERE event.id = ANY ($1) AND event.id = batch.id AND event.order_id IS NULL`

// repetition is a new row that has a twin.
type repetition struct {
	eventRow

	twin    twin
	match   matchLevel
	isKnown bool // an earlier batch has skipped the row
}

// findRepetitions pairs the batch's new rows that isSelected accepts with their twins. Each twin stands for one row, and for none if the
// batch also has the twin's own row.
func (b eventBatch) findRepetitions(ctx context.Context, tx pgx.Tx, isSelected func(*experiment.Event) bool) ([]repetition, error) {
	rows := slices.DeleteFunc(slices.Clone(b.rows), func(r eventRow) bool { return !isSelected(r.event) })
	if len(rows) == 0 || b.file.IDs == experiment.IDsFromSender {
		return nil, nil
	}
	twins, err := readTwins(ctx, tx, rows, b.rows)
	if err != nil || len(twins.byKey) == 0 {
		return nil, err
	}
	rows = slices.DeleteFunc(rows, func(r eventRow) bool { return twins.byKey[newMatchKey(momentOf(r), r.event)] == nil })
	isTaken, err := findStoredKeys(ctx, tx, `SELECT id FROM event WHERE id = ANY ($1::uuid[])`, idsOfEvents(rows))
	if err != nil {
		return nil, err
	}
	for id, isClaimed := range twins.isClaimed {
		isTaken[id] = isTaken[id] || isClaimed && b.file.IDs == experiment.IDsFromColumn
	}
	var found []repetition
	for _, r := range rows {
		alike := twins.byKey[newMatchKey(momentOf(r), r.event)]
		if isTaken[r.id] {
			if i := slices.IndexFunc(alike, func(t twin) bool { return t.id == twins.ofSkipped[r.id] }); i >= 0 {
				found = append(found, repetition{r, alike[i], sameEvent, true})
			}
		} else if best := b.chooseTwin(r, alike, isTaken); best.match != separateEvents {
			found, isTaken[best.twin.id] = append(found, best), true
		}
	}
	return found, nil
}

// chooseTwin prefers a twin that has the row's order ID, and then the most certain match.
func (b eventBatch) chooseTwin(r eventRow, twins []twin, isTaken map[[16]byte]bool) (best repetition) {
	for _, t := range twins {
		hasOrder := t.order != "" && t.order == r.event.Order
		if hasOrder && tables.IsOrderTotal(r.event) { // The order ID identifies a total.
			if isDerived(t.id) {
				return repetition{}
			}
			return repetition{eventRow: r, twin: t, match: sameEvent}
		}
		if k := t.compareWith(r, b.file.IDs); (k > best.match || k == best.match && hasOrder) && !isTaken[t.id] {
			best = repetition{eventRow: r, twin: t, match: k}
		}
	}
	return best
}

// nameRepeatedOrders gives the order IDs of the batch's totals to their twins, so that each order counts once. The twins also get the
// new properties of plain rows, because a report with an earlier cutoff reads only the twins. It returns notes on the twins.
func (b eventBatch) nameRepeatedOrders(ctx context.Context, tx pgx.Tx) (notes []string, err error) {
	found, err := b.findRepetitions(ctx, tx, tables.IsOrderTotal)
	if err == nil {
		notes, err = nameOrders(ctx, tx, found)
	}
	if err != nil {
		return nil, fmt.Errorf("compare orders with the stored purchases: %w", err)
	}
	var asTwins []eventRow
	for _, r := range found {
		if r.match == sameEvent && !b.file.isVersion(r.event) {
			asTwins = append(asTwins, r.asTwin())
		}
	}
	added, err := addProperties(ctx, tx, asTwins)
	return slices.Concat(notes, warnOfTwins(found), added), err
}

// skipRepeatedRows removes the rows that xpd has under another event ID from the batch. It returns these rows as voided events, unless an
// earlier batch has stored those events. The twin of a skipped row gets the row's order ID and new properties.
func skipRepeatedRows(ctx context.Context, tx pgx.Tx, b *eventBatch) (voided []eventRow, notes []string, err error) {
	found, err := b.findRepetitions(ctx, tx, func(e *experiment.Event) bool { return !tables.IsOrderTotal(e) })
	if err == nil {
		notes, err = nameOrders(ctx, tx, found)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("compare rows with the stored events: %w", err)
	} else if len(found) == 0 {
		return nil, nil, nil
	}
	var asTwins []eventRow
	isSkipped := map[experiment.EventID]bool{}
	for _, r := range found {
		if r.match != sameEvent {
			continue
		}
		if isSkipped[r.id] = true; !r.isKnown {
			voided = append(voided, r.voidRow())
		}
		if r.twin.order == "" || isOrderRefund(r.event) { // A row without an order ID must not change the versions of an order.
			asTwins = append(asTwins, r.asTwin())
		}
	}
	added, err := addProperties(ctx, tx, asTwins)
	b.rows = slices.DeleteFunc(slices.Clone(b.rows), func(r eventRow) bool { return isSkipped[r.id] })
	return voided, slices.Concat(describeTwins("skipped", found, sameEvent, ""), warnOfTwins(found), notes, added), err
}

// asTwin returns the row with the keys of its twin.
func (r repetition) asTwin() eventRow {
	return eventRow{id: r.twin.id, unit: r.twin.unit, event: r.event}
}

// voidRow returns the row as a voided event that names its twin.
func (r repetition) voidRow() eventRow {
	e, row := *r.event, r.eventRow
	e.Type, e.Properties = "("+e.Type+")", map[string]experiment.Value{twinProperty: experiment.StringValue(r.twin.id.String())}
	if item, ok := r.event.Properties["item"]; ok {
		e.Properties["item"] = item
	}
	row.event = &e
	return row
}

// nameOrders gives each row's order ID to a twin that is the same event and lacks the ID, and returns a note on these twins.
func nameOrders(ctx context.Context, tx pgx.Tx, found []repetition) (notes []string, err error) {
	var ids [][16]byte
	var orders []string
	for _, r := range found {
		if r.match == sameEvent && r.twin.order == "" && r.event.Order != "" {
			ids, orders = append(ids, r.twin.id), append(orders, r.event.Order)
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	_, err = tx.Exec(ctx, nameOrdersSQL, ids, orders)
	return []string{"added order IDs to " + words.CountNoun(len(ids), "stored purchase")}, err
}

func warnOfTwins(found []repetition) []string {
	return describeTwins("stored", found, possiblySameEvent, "; unless the rows are separate events, these events count twice: void them, "+
		"and load a source with the same columns and the original user IDs every time")
}

func describeTwins(verb string, found []repetition, k matchLevel, advice string) []string {
	found = slices.DeleteFunc(slices.Clone(found), func(r repetition) bool { return r.match != k })
	if len(found) == 0 {
		return nil
	}
	first := slices.MinFunc(found, func(a, b repetition) int { return a.row - b.row })
	return []string{fmt.Sprintf("%s %s that xpd already has under another event ID or user ID (first: event %s, %s at %s)%s",
		verb, words.CountNoun(len(found), "event"), first.id, first.event.Type, first.event.OccurredAt.UTC().Format(time.RFC3339), advice)}
}

// warnOfTimelessRows returns a warning if an earlier batch has stored rows that have neither a time nor an event ID. Such a row cannot be
// distinguished from a new event of the same kind, so an import skips the row.
func warnOfTimelessRows(ctx context.Context, tx pgx.Tx, rows []eventRow, now time.Time) ([]string, error) {
	rows = slices.DeleteFunc(slices.Clone(rows), func(r eventRow) bool {
		timeless := *r.event
		timeless.OccurredAt = time.Time{}
		return timeless.Order != "" || !hasContentID(&timeless, itemOf(r.event))
	})
	if len(rows) == 0 {
		return nil, nil
	}
	var count int
	var first *time.Time
	err := tx.QueryRow(ctx, `SELECT count(*), min(occurred_at) FROM event WHERE id = ANY ($1::uuid[]) AND received_at < $2`, idsOfEvents(rows), now).Scan(&count, &first)
	if err != nil || count == 0 {
		return nil, err
	}
	return []string{fmt.Sprintf("skipped %s without a time, because the same users have had equal events since %s; if the rows are new events, "+
		"reports lack them: give the rows a time, for example with --occurred-at, and load them again",
		words.CountNoun(count, "event"), first.UTC().Format(time.RFC3339))}, nil
}
