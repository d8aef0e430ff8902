package imports

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/rowid"
)

// A row's twin is a stored event of the same user with the row's type, time and amounts, but with another event ID. An event gets another ID
// if the event came through the API, if a file is loaded with other columns, or if the source has given the row to another ID of the user.

// coarsestStep divides every date in any time zone, and every full hour. Separate events often share such a timestamp.
const coarsestStep = 15 * time.Minute

// twinProperty has the ID of the twin of a skipped row. Such a row is stored as a voided event, so that later batches know the pair.
const twinProperty = "repeats_event"

// readMomentsSQL returns the events that the units $1, or IDs that were merged with them, have in the seconds $2. The first column is a zero-based
// index into these arrays.
const readMomentsSQL = `
WITH batch AS (SELECT * FROM unnest($1::uuid[], $2::timestamptz[]) WITH ORDINALITY batch (unit_key, occurred_at, i))
SELECT i - 1, e.id, e.unit_key, e.type, e.occurred_at, e.value, e.items_total, e.discounts, coalesce(e.currency::text, ''), coalesce(e.order_id, ''),
	CASE WHEN jsonb_typeof(e.properties -> 'item') = 'string' THEN e.properties ->> 'item' ELSE '' END,
	CASE WHEN e.type LIKE '(%' THEN coalesce(e.properties ->> '` + twinProperty + `', '') ELSE '' END
FROM (
	TABLE batch
	UNION ALL
	SELECT other.unit_key, batch.occurred_at, i FROM batch
	CROSS JOIN LATERAL (
		SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = batch.unit_key AND other.unit_key <> own.unit_key OFFSET 0
	) other
	WHERE EXISTS (SELECT FROM alias)
) moment
CROSS JOIN LATERAL (
	SELECT * FROM event e
	WHERE e.unit_key = moment.unit_key AND e.occurred_at >= moment.occurred_at AND e.occurred_at < moment.occurred_at + interval '1 second' OFFSET 0
) e
ORDER BY i, e.id`

// moment is a unit and a Unix time in seconds.
type moment struct {
	unit experiment.UnitKey
	at   int64
}

func momentOf(r eventRow) moment { return moment{r.unit, r.event.OccurredAt.Unix()} }

// matchKey has the fields that a row shares with its twins.
type matchKey struct {
	moment

	eventType, currency   string
	hasValue              bool
	value                 float64
	itemsTotal, discounts int64
}

func newMatchKey(m moment, e *experiment.Event) matchKey {
	l := matchKey{moment: m, eventType: e.Type, currency: e.Currency, itemsTotal: valueOrZero(e.ItemsTotal), discounts: valueOrZero(e.Discounts)}
	if e.Value != nil && e.ItemsTotal == nil { // Files give purchases no value.
		l.hasValue, l.value = true, *e.Value
	}
	return l
}

// twin is a stored event that a row may repeat.
type twin struct {
	id          experiment.EventID
	unit        experiment.UnitKey
	at          time.Time
	order, item string

	isOwn        bool // the event has the unit that the row names
	hasContentID bool // a file without event IDs has stored the event under that unit
}

// isDerived reports whether id is a UUID of version 5, as xpd derives for the rows of files.
func isDerived(id experiment.EventID) bool { return id[6]>>4 == 5 }

// hasContentID reports whether a file without event IDs gives e its ID. That file may have lacked the columns for the order ID and the item.
func hasContentID(e *experiment.Event, item string) bool {
	row := rowid.Row{
		UnitType: e.Unit.Type, Unit: e.Unit.ID, Type: e.Type, OccurredAt: e.OccurredAt, Value: e.Value, ItemsTotal: e.ItemsTotal, Discounts: e.Discounts, Currency: e.Currency,
	}
	for _, row.Order = range slices.Compact([]string{e.Order, ""}) {
		for _, name := range slices.Compact([]string{item, ""}) {
			if row.Item = nil; name != "" {
				row.Item = &name
			}
			if experiment.EventID(row.ID()) == e.ID {
				return true
			}
		}
	}
	return false
}

func itemOf(e *experiment.Event) string {
	item, _ := e.Properties["item"].Any().(string)
	return item
}

// storedTwins describes the stored events at the moments of some rows.
type storedTwins struct {
	byKey     map[matchKey][]twin
	ofSkipped map[experiment.EventID]experiment.EventID // the twin of each row that an earlier batch has skipped
	isClaimed map[experiment.EventID]bool               // the twin stands for a row that has an event ID from its source
}

// readTwins returns the stored events at the moments of rows, apart from the events whose IDs are in batch.
func readTwins(ctx context.Context, tx pgx.Tx, rows, batch []eventRow) (twins storedTwins, err error) {
	samples := slices.SortedFunc(slices.Values(rows), func(a, b eventRow) int { // in the order of the index
		return cmp.Or(bytes.Compare(a.unit[:], b.unit[:]), a.event.OccurredAt.Compare(b.event.OccurredAt))
	})
	samples = slices.CompactFunc(samples, func(a, b eventRow) bool { return momentOf(a) == momentOf(b) })
	units, times := make([][16]byte, len(samples)), make([]time.Time, len(samples))
	for i, r := range samples {
		units[i], times[i] = r.unit, time.Unix(momentOf(r).at, 0)
	}
	isInBatch := make(map[experiment.EventID]bool, len(batch))
	for _, r := range batch {
		isInBatch[r.id] = true
	}
	twins = storedTwins{map[matchKey][]twin{}, map[experiment.EventID]experiment.EventID{}, map[experiment.EventID]bool{}}
	var i int
	var id, unit [16]byte
	var e experiment.Event
	var item, repeats string
	found, _ := tx.Query(ctx, readMomentsSQL, units, times) //nolint:rowserrcheck // ForEachRow returns the errors.
	columns := []any{&i, &id, &unit, &e.Type, &e.OccurredAt, &e.Value, &e.ItemsTotal, &e.Discounts, &e.Currency, &e.Order, &item, &repeats}
	_, err = pgx.ForEachRow(found, columns, func() error {
		r := samples[i]
		e.ID, e.Unit = id, r.event.Unit
		if twinID, isSkipped := parseTwinID(repeats); isSkipped {
			e.Type = strings.Trim(e.Type, "()")
			twins.ofSkipped[id], twins.isClaimed[twinID] = twinID, twins.isClaimed[twinID] || !hasContentID(&e, item)
		} else if !isInBatch[id] {
			t := twin{id: id, unit: unit, at: e.OccurredAt, order: e.Order, item: item, isOwn: r.unit == unit && !r.isAnonymous}
			t.hasContentID = t.isOwn && isDerived(id) && hasContentID(&e, item)
			key := newMatchKey(momentOf(r), &e)
			twins.byKey[key] = append(twins.byKey[key], t)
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

// matchLevel says whether a row and a twin are the same event.
type matchLevel int

const (
	separateEvents matchLevel = iota
	possiblySameEvent
	sameEvent
)

// compareWith returns how well the twin matches a row whose event ID has the given origin.
func (t twin) compareWith(r eventRow, origin experiment.IDOrigin) matchLevel {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	e := r.event
	isPrecise := !e.OccurredAt.Truncate(coarsestStep).Equal(e.OccurredAt)
	isSameTime := t.at.UnixMicro() == e.OccurredAt.UnixMicro()
	isRefundWithoutOrder := e.Order == "" && valueOrZero(e.ItemsTotal) < 0
	if isRefundWithoutOrder && !hasContentID(e, itemOf(e)) { // A feed with own_refunds derives the ID from the refund's number, and then drops the number.
		origin = experiment.IDsFromColumn
	}
	switch {
	case differ(t.order, e.Order), differ(t.item, itemOf(e)), !isSameTime && t.at.Nanosecond() != 0 && e.OccurredAt.Nanosecond() != 0:
		return separateEvents
	case origin == experiment.IDsFromColumn && t.isOwn && !t.hasContentID && t.order == e.Order && (isDerived(t.id) || !isDerived(r.id)):
		return separateEvents // The source has given the events different IDs.
	case isRefundWithoutOrder && t.order != "":
		return possiblySameEvent // The twin may name an unknown order, and then counts nowhere.
	case t.hasContentID && isSameTime:
		return sameEvent
	case e.Order == "" && !isSameTime && isDerived(t.id):
		return possiblySameEvent // A file with fractions of a second can have both events.
	case isOrderRefund(e) && t.order != "", isPrecise && (origin == experiment.IDsFromContent || e.Order != ""):
		return sameEvent
	}
	return possiblySameEvent
}
