package imports

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/words"
)

const (
	// completeTwinsSQL gives the events $1 the order IDs $2 and the values $3 that they lack. The events for which $4 is true get the sender server.
	completeTwinsSQL = `
UPDATE event SET order_id = coalesce(event.order_id, nullif(batch.order_id, '')), value = coalesce(event.value, batch.value),
	sender = CASE WHEN batch.is_confirmed THEN 1 ELSE event.sender END
FROM unnest($1::uuid[], $2::text[], $3::float8[], $4::boolean[]) batch (id, order_id, value, is_confirmed)
WHERE event.id = ANY ($1) AND event.id = batch.id`

	// voidRepeatedSQL gives the events $1 the types $2 and the properties $3. It returns the zero-based index and the earlier properties of each event.
	voidRepeatedSQL = `
UPDATE event SET type = batch.type, properties = batch.properties::jsonb
FROM unnest($1::uuid[], $2::text[], $3::text[]) WITH ORDINALITY batch (id, type, properties, i)
CROSS JOIN LATERAL (SELECT properties FROM event WHERE id = batch.id OFFSET 0) earlier
WHERE event.id = ANY ($1) AND event.id = batch.id
RETURNING i - 1, earlier.properties`
)

// repetition is a row that has a twin.
type repetition struct {
	eventRow

	twin      twin
	match     matchLevel
	isKnown   bool // an earlier batch has skipped the row
	isCounted bool // an earlier batch has stored the row, before the twin arrived or the user's IDs were merged
}

// findRepetitions pairs the batch's rows that isSelected accepts with their twins. Each twin stands for one row, and for none if the
// batch also has the twin's own row. The rows with values choose first, because fewer twins fit them, and then the rows that are closest to a twin.
func (b eventBatch) findRepetitions(ctx context.Context, tx pgx.Tx, isSelected func(*experiment.Event) bool) (found []repetition, twins storedTwins, err error) {
	rows := slices.DeleteFunc(slices.Clone(b.rows), func(r eventRow) bool { return !isSelected(r.event) })
	if len(rows) == 0 || b.file.IDs == experiment.IDsFromSender {
		return nil, twins, nil
	}
	if twins, err = b.readTwins(ctx, tx, rows); err != nil {
		return nil, twins, err
	}
	if rows = slices.DeleteFunc(rows, func(r eventRow) bool { return len(twins.listTwins(r)) == 0 }); len(rows) == 0 {
		return nil, twins, nil
	}
	isStored, err := findStoredKeys(ctx, tx, `SELECT id FROM event WHERE id = ANY ($1::uuid[])`, idsOfEvents(rows))
	isTaken := map[experiment.EventID]bool{}
	slices.SortStableFunc(rows, func(a, b eventRow) int {
		hasValue := func(r eventRow) int { return map[bool]int{true: 1}[valueOf(r.event) != nil] }
		return cmp.Or(hasValue(b)-hasValue(a), cmp.Compare(twins.distanceFrom(a), twins.distanceFrom(b)))
	})
	for _, r := range rows {
		alike := twins.listTwins(r)
		if i := slices.IndexFunc(alike, func(t twin) bool { return t.id == twins.ofSkipped[r.id] }); i >= 0 {
			found = append(found, repetition{eventRow: r, twin: alike[i], match: sameEvent, isKnown: true})
			continue
		}
		best := b.chooseTwin(r, twins, isTaken)
		best.isCounted = twins.isCounted[r.id]
		canBeVoided := best.isCounted && best.match == sameEvent && len(twins.claims[r.id]) == 0
		if canBeVoided || !isStored[r.id] && best.match != separateEvents {
			found, isTaken[best.twin.id] = append(found, best), true
		}
	}
	return found, twins, err
}

// chooseTwin returns the most certain match, and among equal matches the first that has the row's order ID or value. A total needs no twin if its order
// has the total already.
func (b eventBatch) chooseTwin(r eventRow, twins storedTwins, isTaken map[experiment.EventID]bool) (best repetition) {
	for _, t := range twins.listTwins(r) {
		hasOrder := t.order != "" && t.order == r.event.Order
		if hasOrder && tables.IsOrderTotal(r.event) {
			return repetition{}
		}
		k := min(t.compareWith(r, b.file.IDs), twins.limitMatch(t, r, b.file.IDs))
		isCloser := hasOrder && best.twin.order == "" || valueOf(r.event) != nil && t.value != nil && best.twin.value == nil
		if (k > best.match || k == best.match && isCloser) && !isTaken[t.id] {
			best = repetition{eventRow: r, twin: t, match: k}
		}
	}
	return best
}

// skipRepeatedRows removes the rows that xpd has under another event ID from the batch. It returns these rows as voided events, unless an
// earlier batch has stored the rows. The twin of a skipped row gets the fields and properties that only the row has.
func skipRepeatedRows(ctx context.Context, tx pgx.Tx, b *eventBatch) (voided []eventRow, notes []string, err error) {
	found, twins, err := b.findRepetitions(ctx, tx, func(e *experiment.Event) bool { return !tables.IsOrderTotal(e) })
	if err == nil {
		notes, err = completeTwins(ctx, tx, found)
	}
	if err == nil {
		err = voidCountedRows(ctx, tx, found)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("compare rows with the stored events: %w", err)
	}
	if notes = append(notes, b.warnOfCorrectedRows(twins, found)...); len(found) == 0 {
		return nil, notes, nil
	}
	var asTwins []eventRow
	isSkipped := map[experiment.EventID]bool{}
	for _, r := range found {
		if r.match != sameEvent {
			continue
		}
		if isSkipped[r.id] = true; !r.isKnown && !r.isCounted {
			voided = append(voided, r.voidRow())
		}
		if r.twin.order == "" || isOrderRefund(r.event) { // A row without an order ID must not change the versions of an order.
			asTwins = append(asTwins, r.asTwin(r.twin))
		}
	}
	added, err := addProperties(ctx, tx, asTwins)
	b.rows = slices.DeleteFunc(slices.Clone(b.rows), func(r eventRow) bool { return isSkipped[r.id] })
	skipped := describeTwins("skipped", found, func(r repetition) bool { return r.match == sameEvent && !r.isCounted }, "")
	removed := describeTwins("voided", found, func(r repetition) bool { return r.isCounted }, "; these events counted twice until now")
	return voided, slices.Concat(skipped, removed, warnOfTwins(found), notes, added), err
}

// voidCountedRows voids the stored events of the repetitions that count twice. Their rows get the properties that only those events had.
func voidCountedRows(ctx context.Context, tx pgx.Tx, found []repetition) error {
	var counted []*repetition
	var ids [][16]byte
	var types, properties []string
	for i, r := range found {
		if r.isCounted {
			voided := r.voidRow().event
			counted, ids, types, properties = append(counted, &found[i]), append(ids, r.id), append(types, voided.Type), append(properties, tables.EncodeProperties(voided.Properties))
		}
	}
	if len(counted) == 0 {
		return nil
	}
	var i int
	var earlier map[string]experiment.Value
	rows, _ := tx.Query(ctx, voidRepeatedSQL, ids, types, properties) //nolint:rowserrcheck // ForEachRow returns the errors.
	_, err := pgx.ForEachRow(rows, []any{&i, &earlier}, func() error {
		e := *counted[i].event
		e.Properties = map[string]experiment.Value{}
		maps.Copy(e.Properties, counted[i].event.Properties)
		maps.Copy(e.Properties, earlier)
		counted[i].event, earlier = &e, nil
		return nil
	})
	return err
}

// asTwin returns the row with the keys of a twin.
func (r eventRow) asTwin(t twin) eventRow { return eventRow{id: t.id, unit: t.unit, event: r.event} }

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

// completeTwins gives each row's order ID and value to a twin that is the same event and lacks them, and returns notes on these twins. A
// browser's event becomes as trustworthy as the skipped row that the event stands for.
func completeTwins(ctx context.Context, tx pgx.Tx, found []repetition) (notes []string, err error) {
	var ids [][16]byte
	var orders []string
	var values []*float64
	var confirmed []bool
	var named, valued int
	for _, r := range found {
		getsOrder, getsValue := r.twin.order == "" && r.event.Order != "", r.twin.value == nil && valueOf(r.event) != nil
		isConfirmed := r.twin.isFromBrowser && !tables.IsOrderTotal(r.event)
		if r.match != sameEvent || !getsOrder && !getsValue && !isConfirmed {
			continue
		}
		ids, orders, values, confirmed = append(ids, r.twin.id), append(orders, r.event.Order), append(values, valueOf(r.event)), append(confirmed, isConfirmed)
		if getsOrder {
			named++
		} else if getsValue {
			valued++
		}
	}
	if named > 0 {
		notes = append(notes, "added order IDs to "+words.CountNoun(named, "stored purchase"))
	}
	if valued > 0 {
		notes = append(notes, "added values to "+words.CountNoun(valued, "stored event"))
	}
	if len(ids) > 0 {
		_, err = tx.Exec(ctx, completeTwinsSQL, ids, orders, values, confirmed)
	}
	return notes, err
}

// warnOfCorrectedRows returns a warning if rows without IDs differ from stored rows only in their numbers, so that both count.
func (b eventBatch) warnOfCorrectedRows(twins storedTwins, found []repetition) []string {
	hasTwin := map[experiment.EventID]bool{}
	for _, r := range found {
		hasTwin[r.id] = true
	}
	var rows int
	for _, r := range b.rows {
		if b.file.IDs == experiment.IDsFromContent && r.event.Order == "" && !hasTwin[r.id] && twins.mayCorrectRow(r) {
			rows++
		}
	}
	if rows == 0 {
		return nil
	}
	return []string{"stored " + words.CountNoun(rows, "event") + " with the user, the type and the time of an earlier row, but other amounts or another value; " +
		"both events count, so void the earlier events if the rows correct them"}
}

func warnOfTwins(found []repetition) []string {
	return describeTwins("stored", found, func(r repetition) bool { return r.match == possiblySameEvent },
		"; unless the rows are separate events, these events count twice: void them, "+
			"and load a source with the same columns and the original user IDs every time")
}

func describeTwins(verb string, found []repetition, isMeant func(repetition) bool, advice string) []string {
	found = slices.DeleteFunc(slices.Clone(found), func(r repetition) bool { return !isMeant(r) })
	if len(found) == 0 {
		return nil
	}
	first := slices.MinFunc(found, func(a, b repetition) int { return a.row - b.row })
	return []string{fmt.Sprintf("%s %s that xpd already has under another event ID or user ID (first: event %s, %s at %s)%s",
		verb, words.CountNoun(len(found), "event"), first.id, first.event.Type, first.event.OccurredAt.UTC().Format(time.RFC3339), advice)}
}
