package imports

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// A row without a time gets the time of its import, so no timestamp can show whether a later row is the same event or a new event. An import
// skips such a row if its ID is stored, and otherwise stores the row. Both decisions can be wrong, and get a warning.

// readTimelessSQL returns some events of the units $1 with the types $2 that files without times have stored before the time $3. The first
// column is a zero-based index into the arrays.
const readTimelessSQL = `
SELECT i - 1, e.id, e.occurred_at, e.value, e.items_total, e.discounts, coalesce(e.currency::text, ''), coalesce(e.order_id, ''),
	CASE WHEN jsonb_typeof(e.properties -> 'item') = 'string' THEN e.properties ->> 'item' ELSE '' END
FROM unnest($1::uuid[], $2::text[]) WITH ORDINALITY batch (unit_key, type, i)
CROSS JOIN LATERAL (
	SELECT * FROM event e
	WHERE e.unit_key = batch.unit_key AND e.type = batch.type AND ` + fromFileSQL + ` AND e.created_at IS NULL AND e.received_at < $3
		AND e.received_at BETWEEN e.occurred_at AND e.occurred_at + interval '1 minute'
	LIMIT 100
) e`

// columnSet says which optional columns the file of a row without a time had.
type columnSet struct{ hasSourceID, hasOrder, hasItem, hasValue bool }

func columnSetOf(e experiment.Event, item string) columnSet {
	e.OccurredAt = time.Time{}
	return columnSet{!hasContentID(&e, item), e.Order != "", item != "", e.Value != nil}
}

type unitAndType struct {
	unit      experiment.UnitKey
	eventType string
}

// timelessEvent is a stored event that had no time.
type timelessEvent struct {
	twin

	columns columnSet
}

func readTimelessEvents(ctx context.Context, tx pgx.Tx, rows []eventRow, now time.Time) (map[unitAndType][]timelessEvent, error) {
	stored := map[unitAndType][]timelessEvent{}
	var samples []eventRow
	var units [][16]byte
	var types []string
	for _, r := range rows {
		if key := (unitAndType{r.unit, r.event.Type}); stored[key] == nil {
			stored[key], samples, units, types = []timelessEvent{}, append(samples, r), append(units, r.unit), append(types, r.event.Type)
		}
	}
	var i int
	var e experiment.Event
	var item string
	found, _ := tx.Query(ctx, readTimelessSQL, units, types, now) //nolint:rowserrcheck // ForEachRow returns the errors.
	_, err := pgx.ForEachRow(found, []any{&i, (*[16]byte)(&e.ID), &e.OccurredAt, &e.Value, &e.ItemsTotal, &e.Discounts, &e.Currency, &e.Order, &item}, func() error {
		e.Unit, e.Type = samples[i].event.Unit, types[i]
		key, t := unitAndType{units[i], types[i]}, twin{id: e.ID, fields: fieldsOf(&e), at: e.OccurredAt, order: e.Order, item: item, value: valueOf(&e)}
		stored[key] = append(stored[key], timelessEvent{t, columnSetOf(e, item)})
		return nil
	})
	return stored, err
}

// warnOfTimelessRows returns warnings on the rows without a time that resemble stored events. The batch must not be stored yet.
func (b eventBatch) warnOfTimelessRows(ctx context.Context, tx pgx.Tx, now time.Time) (warnings []string, err error) {
	rows := slices.DeleteFunc(slices.Clone(b.rows), func(r eventRow) bool { return !r.event.OccurredAt.Equal(b.part.DefaultTime) })
	if len(rows) == 0 || b.file.IDs == experiment.IDsFromSender {
		return nil, nil
	}
	stored, err := readTimelessEvents(ctx, tx, rows, now)
	if err != nil {
		return nil, fmt.Errorf("compare rows without a time with the stored events: %w", err)
	}
	var skipped []time.Time
	var repeated, changed int
	for _, r := range rows {
		alike := stored[unitAndType{r.unit, r.event.Type}]
		if len(alike) == 0 {
			continue
		}
		columns := columnSetOf(*r.event, itemOf(r.event))
		if i := slices.IndexFunc(alike, func(t timelessEvent) bool { return t.id == r.id }); i >= 0 {
			if !columns.hasSourceID && !columns.hasOrder {
				skipped = append(skipped, alike[i].at)
			}
		} else if slices.ContainsFunc(alike, func(t timelessEvent) bool { return t.mayRepeat(r.event, columns) }) {
			repeated++
		} else if slices.ContainsFunc(alike, func(t timelessEvent) bool { return t.mayUpdate(r.event, columns) }) {
			changed++
		}
	}
	if changed > 0 {
		warnings = append(warnings, "stored "+words.CountNoun(changed, "event")+" without a time, although an earlier file without times has other amounts or values for the "+
			"same users; both events count, so void the earlier events if the rows are updated totals")
	}
	if len(skipped) > 0 {
		warnings = append(warnings, fmt.Sprintf("skipped %s without a time, because the same users have had equal events since %s; if the rows are new events, "+
			"reports lack them: give the rows a time, for example with --occurred-at, and load them again",
			words.CountNoun(len(skipped), "event"), slices.MinFunc(skipped, time.Time.Compare).UTC().Format(time.RFC3339)))
	}
	if repeated > 0 {
		warnings = append(warnings, "stored "+words.CountNoun(repeated, "event")+" without a time, although a file with other columns has stored equal events "+
			"of the same users; unless the rows are new events, these events count twice: void them, and load a source with the same columns every time")
	}
	return warnings, nil
}

// mayUpdate reports whether a row could be a later total of the stored event, from another import of a file with one row per user.
func (t timelessEvent) mayUpdate(e *experiment.Event, columns columnSet) bool {
	return t.columns == columns && !columns.hasSourceID && !columns.hasOrder && t.item == itemOf(e) && t.at.UnixMicro() != e.OccurredAt.UnixMicro()
}

// mayRepeat reports whether a row could be the stored event, loaded with other columns.
func (t timelessEvent) mayRepeat(e *experiment.Event, columns columnSet) bool {
	isSameOrder := t.order != "" && t.order == e.Order && t.fields.itemsTotal >= 0
	return t.columns != columns && t.fields == fieldsOf(e) && !isSameOrder && !t.hasOtherDetails(e)
}
