package imports

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// readSpansSQL returns the events of the types $4, voided or not, that the units $1 or their merged IDs have from the times $2 until before the
// times $3. The first column is a zero-based index into these arrays.
const readSpansSQL = `
WITH batch AS (SELECT * FROM unnest($1::uuid[], $2::timestamptz[], $3::timestamptz[]) WITH ORDINALITY batch (unit_key, since, until, i))
SELECT i - 1, e.id, e.unit_key, e.type, e.occurred_at, e.value, e.items_total, e.discounts, coalesce(e.currency::text, ''), coalesce(e.order_id, ''),
	CASE WHEN jsonb_typeof(e.properties -> 'item') = 'string' THEN e.properties ->> 'item' ELSE '' END,
	CASE WHEN e.type LIKE '(%' THEN coalesce(e.properties ->> '` + twinProperty + `', '') ELSE '' END,
	e.received_at, e.created_at, coalesce(e.sender, 1) > 1, ` + fromFileSQL + `,
	CASE WHEN e.order_id IS NULL THEN false ELSE ` + ordertable.FromTableSQL + ` END
FROM (
	TABLE batch
	UNION ALL
	SELECT other.unit_key, since, until, i FROM batch
	CROSS JOIN LATERAL (
		SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = batch.unit_key AND other.unit_key <> own.unit_key OFFSET 0
	) other
	WHERE EXISTS (SELECT FROM alias)
) span
CROSS JOIN LATERAL (
	SELECT * FROM event e WHERE e.unit_key = span.unit_key AND e.occurred_at >= since AND e.occurred_at < until AND btrim(e.type, '()') = ANY ($4) OFFSET 0
) e
ORDER BY i, e.id`

// span is a period in which some rows of one unit can have twins.
type span struct {
	row          eventRow // one of these rows
	since, until time.Time
}

// spanOf returns the second of a row, with margins if the row belongs to an order. A refund's margins also cover the skipped rows that have
// taken the refund's twins.
func spanOf(r eventRow) span {
	var before, after time.Duration
	if isOrderRefund(r.event) {
		before, after = 2*sameDayWithin, 2*sameDayWithin
	} else if r.event.Order != "" {
		before, after = experiment.ClockSkew, sameDayWithin+experiment.ClockSkew
	}
	second := r.event.OccurredAt.Truncate(time.Second)
	return span{r, second.Add(-before), second.Add(time.Second + after)}
}

// listSpans returns the spans of rows in the order of the index. It joins overlapping spans, so that no event is read twice.
func listSpans(rows []eventRow) []span {
	spans := make([]span, len(rows))
	for i, r := range rows {
		spans[i] = spanOf(r)
	}
	slices.SortFunc(spans, func(a, b span) int {
		return cmp.Or(bytes.Compare(a.row.unit[:], b.row.unit[:]), a.since.Compare(b.since))
	})
	joined := spans[:0]
	for _, s := range spans {
		if n := len(joined) - 1; n < 0 || joined[n].row.unit != s.row.unit || joined[n].until.Before(s.since) {
			joined = append(joined, s)
		} else if s.until.After(joined[n].until) {
			joined[n].until = s.until
		}
	}
	return joined
}

// readTwins returns the stored events in the spans of some of the batch's rows.
func (b eventBatch) readTwins(ctx context.Context, tx pgx.Tx, rows []eventRow) (storedTwins, error) {
	spans := listSpans(rows)
	units, since, until := make([][16]byte, len(spans)), make([]time.Time, len(spans)), make([]time.Time, len(spans))
	for i, s := range spans {
		units[i], since[i], until[i] = s.row.unit, s.since, s.until
	}
	types := map[string]bool{}
	for _, r := range rows {
		types[r.event.Type] = true
	}
	isInBatch := make(map[experiment.EventID]bool, len(b.rows))
	for _, r := range b.rows {
		isInBatch[r.id] = true
	}
	twins := newStoredTwins()
	var i int
	var t twin
	var e experiment.Event
	var repeats string
	found, _ := tx.Query(ctx, readSpansSQL, units, since, until, slices.Collect(maps.Keys(types))) //nolint:rowserrcheck // ForEachRow returns the errors.
	_, err := pgx.ForEachRow(found, []any{
		&i, (*[16]byte)(&t.id), (*[16]byte)(&t.unit), &e.Type, &e.OccurredAt, &e.Value, &e.ItemsTotal, &e.Discounts, &e.Currency, &e.Order, &t.item, &repeats,
		&t.receivedAt, (*zeronull.Timestamptz)(&t.createdAt), &t.isFromBrowser, &t.hasDerivedID, &t.isVersion,
	}, func() error {
		r := spans[i].row
		e.ID, e.Unit = t.id, r.event.Unit
		if twinID, isSkipped := parseTwinID(repeats); isSkipped {
			e.Type = strings.Trim(e.Type, "()")
			twins.ofSkipped[t.id] = twinID
			twins.claims[twinID] = append(twins.claims[twinID], skippedRow{e.OccurredAt, !hasContentID(&e, t.item)})
		} else if isInBatch[t.id] {
			twins.isCounted[t.id] = !strings.HasPrefix(e.Type, "(") && t.hasDerivedID && t.createdAt.IsZero()
		} else {
			t.fields, t.at, t.order, t.value = fieldsOf(&e), e.OccurredAt, e.Order, valueOf(&e)
			t.isOwn = r.unit == t.unit && !r.isAnonymous
			t.hasContentID = t.isOwn && t.hasDerivedID && hasContentID(&e, t.item)
			twins.add(r.unit, t)
		}
		return nil
	})
	return twins, err
}

func parseTwinID(text string) (experiment.EventID, bool) {
	if text == "" {
		return experiment.EventID{}, false
	}
	id, err := experiment.ParseEventID(text)
	return id, err == nil
}
