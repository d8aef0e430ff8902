package imports

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/rowid"
)

// A row's twin is a stored event of the same user with the row's type, time and amounts, but with another event ID. An event gets another ID
// if the event came through the API, if a file is loaded with other columns, or if the source has given the row to another ID of the user.

// coarsestStep divides every date in any time zone, and every full hour. Separate events often share such a timestamp.
const coarsestStep = 15 * time.Minute

// readMomentsSQL returns the events that the units $1, or IDs that were merged with them, have at the times $2. The first column is a zero-based
// index into these arrays.
const readMomentsSQL = `
SELECT i - 1, e.id, e.unit_key, e.type, e.value, e.items_total, e.discounts, coalesce(e.currency::text, ''), coalesce(e.order_id, ''),
	CASE WHEN jsonb_typeof(e.properties -> 'item') = 'string' THEN e.properties ->> 'item' ELSE '' END
FROM (
	SELECT * FROM unnest($1::uuid[], $2::timestamptz[]) WITH ORDINALITY batch (unit_key, occurred_at, i)
	UNION ALL
	SELECT other.unit_key, batch.occurred_at, i FROM unnest($1::uuid[], $2::timestamptz[]) WITH ORDINALITY batch (unit_key, occurred_at, i)
	CROSS JOIN LATERAL (
		SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = batch.unit_key AND other.unit_key <> own.unit_key OFFSET 0
	) other
	WHERE batch.unit_key = ANY ($3::uuid[])
) moment
CROSS JOIN LATERAL (SELECT * FROM event e WHERE e.unit_key = moment.unit_key AND e.occurred_at = moment.occurred_at OFFSET 0) e
ORDER BY i, e.id`

// moment is a unit and a time, in microseconds.
type moment struct {
	unit experiment.UnitKey
	at   int64
}

func momentOf(r eventRow) moment { return moment{r.unit, r.event.OccurredAt.UnixMicro()} }

// likeness has the fields that a row shares with its twins.
type likeness struct {
	moment

	eventType, currency   string
	hasValue              bool
	value                 float64
	itemsTotal, discounts int64
}

func newLikeness(m moment, e *experiment.Event) likeness {
	l := likeness{moment: m, eventType: e.Type, currency: e.Currency, itemsTotal: valueOrZero(e.ItemsTotal), discounts: valueOrZero(e.Discounts)}
	if e.Value != nil {
		l.hasValue, l.value = true, *e.Value
	}
	return l
}

// twin is a stored event that a row may repeat.
type twin struct {
	id          experiment.EventID
	unit        experiment.UnitKey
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

// readTwins returns the stored events at the moments of rows, apart from the events whose IDs are in batch.
func readTwins(ctx context.Context, tx pgx.Tx, rows, batch []eventRow) (map[likeness][]twin, error) {
	var samples []eventRow // one row for each moment
	var units [][16]byte
	var times []time.Time
	isListed := make(map[moment]bool, len(rows))
	for _, r := range rows {
		if m := momentOf(r); !isListed[m] {
			isListed[m], samples, units, times = true, append(samples, r), append(units, r.unit), append(times, r.event.OccurredAt)
		}
	}
	var merged [][16]byte
	if err := tx.QueryRow(ctx, `SELECT ARRAY(SELECT unit_key FROM alias WHERE unit_key = ANY ($1::uuid[]))`, units).Scan(&merged); err != nil {
		return nil, err
	}
	isInBatch := make(map[experiment.EventID]bool, len(batch))
	for _, r := range batch {
		isInBatch[r.id] = true
	}
	twins := map[likeness][]twin{}
	var i int
	var id, unit [16]byte
	var e experiment.Event
	var item string
	found, _ := tx.Query(ctx, readMomentsSQL, units, times, merged) //nolint:rowserrcheck // ForEachRow returns the errors.
	_, err := pgx.ForEachRow(found, []any{&i, &id, &unit, &e.Type, &e.Value, &e.ItemsTotal, &e.Discounts, &e.Currency, &e.Order, &item}, func() error {
		if r := samples[i]; !isInBatch[id] {
			e.ID, e.Unit, e.OccurredAt = id, r.event.Unit, r.event.OccurredAt
			t := twin{id: id, unit: unit, order: e.Order, item: item, isOwn: r.unit == unit && !r.isAnonymous}
			t.hasContentID = t.isOwn && isDerived(id) && hasContentID(&e, item)
			key := newLikeness(momentOf(r), &e)
			twins[key] = append(twins[key], t)
		}
		return nil
	})
	return twins, err
}

// kinship says whether a row and a twin are the same event.
type kinship int

const (
	separateEvents kinship = iota
	possiblySameEvent
	sameEvent
)

// compareWith returns the kinship of the twin with a row whose event ID has the given origin.
func (t twin) compareWith(r eventRow, origin experiment.IDOrigin) kinship {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	e := r.event
	isPrecise := !e.OccurredAt.Truncate(coarsestStep).Equal(e.OccurredAt)
	switch {
	case differ(t.order, e.Order), differ(t.item, itemOf(e)):
		return separateEvents
	case t.hasContentID:
		return sameEvent
	case origin == experiment.IDsFromColumn && t.isOwn && t.order == e.Order && (isDerived(t.id) || !isDerived(r.id)):
		return separateEvents // The source has given the events different IDs.
	case isOrderRefund(e) && t.order != "", isPrecise && (origin == experiment.IDsFromContent || e.Order != ""):
		return sameEvent
	}
	return possiblySameEvent
}
