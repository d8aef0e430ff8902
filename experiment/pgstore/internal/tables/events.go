package tables

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// EventColumnsSQL lists the columns that all writers of events set. Only the events API also sets created_at and id_origin.
func EventColumnsSQL() string {
	return `id, unit_key, type, occurred_at, received_at, sender, ` + PlainColumnsSQL("")
}

// eventValuesSQL selects the columns of EventColumnsSQL and created_at from a table e with the rows of Events.Args.
func eventValuesSQL() string {
	return `e.id, e.unit_key, e.type, e.occurred_at, e.received_at, e.sender, ` + plainValuesSQL() + `, e.created_at`
}

// unnestSQL returns a table e with the rows of Events.Args. The optional column valid_from takes one more argument.
func unnestSQL(hasValidFrom bool) string {
	parameters := `$1::uuid[], $2::uuid[], $3::text[], $4::timestamptz[], $5::timestamptz[], $6::int2[], $7::timestamptz[], $8::int2[], ` +
		plainParametersSQL(numFixedArgs+1)
	columns := `id, unit_key, type, occurred_at, received_at, sender, created_at, id_origin, ` + PlainColumnsSQL("")
	if hasValidFrom {
		parameters += fmt.Sprintf(`, $%d::timestamptz[]`, numFixedArgs+len(eventfields.Plain())+1)
		columns += `, valid_from`
	}
	return `unnest(` + parameters + `) AS e (` + columns + `)`
}

// numFixedArgs is the number of arguments in Events.Args that precede the plain fields.
const numFixedArgs = 8

// unerasedEventsSQL returns a table e with the rows of Events.Args, except for the events that occurred or were created before their
// unit's erasure.
func unerasedEventsSQL() string {
	return `(
	SELECT * FROM ` + unnestSQL(false) + `
	WHERE least(occurred_at, created_at) >= ` + LatestErasureSQL + ` OR least(occurred_at, created_at) >= erased_at(unit_key)
) e`
}

// IfNewEventSQL ends an insert into event_intake, the current partition, from rows with the alias e. The condition skips the IDs
// that earlier partitions have, and the partition's primary key decides between concurrent writers. OFFSET forces one index
// lookup per row.
const IfNewEventSQL = `
WHERE NOT EXISTS (SELECT FROM event WHERE id = e.id OFFSET 0)
ON CONFLICT DO NOTHING`

// InsertEventUnitsSQL is InsertUnitsSQL for Events.UnitArgs. It skips a unit if all of the unit's events precede its erasure.
const InsertEventUnitsSQL = `
INSERT INTO unit (key, type, id)
SELECT key, type, id FROM unnest($1::uuid[], $2::text[], $3::text[], $4::timestamptz[]) AS u (key, type, id, latest)
WHERE u.latest >= ` + LatestErasureSQL + ` OR u.latest >= erased_at(key)
ON CONFLICT DO NOTHING`

//nolint:gochecknoglobals // These statements are built once from the list of fields.
var (
	// InsertEventsSQL takes Events.Args and returns the IDs of the inserted events.
	InsertEventsSQL = `
INSERT INTO event_intake (` + EventColumnsSQL() + `, created_at, id_origin)
SELECT ` + eventValuesSQL() + `, e.id_origin
FROM ` + unerasedEventsSQL() + IfNewEventSQL + `
RETURNING id`

	// InsertVersionsSQL takes Events.Args and the column valid_from.
	InsertVersionsSQL = `
INSERT INTO event_intake (` + EventColumnsSQL() + `, created_at, valid_from)
SELECT ` + eventValuesSQL() + `, e.valid_from FROM ` + unnestSQL(true)

	// ReplaceEventsSQL takes Events.Args and replaces the stored events that came from a less trusted sender, which has a
	// higher number. It keeps events whose sender is unknown, and voided events, whose type is in parentheses.
	ReplaceEventsSQL = `
UPDATE event old
SET (unit_key, type, occurred_at, received_at, sender, created_at, ` + PlainColumnsSQL("") + `) =
	(e.unit_key, e.type, e.occurred_at, e.received_at, e.sender, e.created_at, ` + plainValuesSQL() + `)
FROM ` + unerasedEventsSQL() + `
WHERE old.id = e.id AND old.sender > e.sender AND old.type NOT LIKE '(%'`

	// KeepEarliestEventsSQL takes Events.Args and replaces the stored events that the same kind of sender created later for the
	// same unit. The first event with an ID thus wins even if it arrives last. The arrival time stays, so that the event remains in
	// reports as of an earlier time.
	KeepEarliestEventsSQL = `
UPDATE event old
SET (type, occurred_at, created_at, ` + PlainColumnsSQL("") + `) = (e.type, e.occurred_at, e.created_at, ` + plainValuesSQL() + `)
FROM ` + unerasedEventsSQL() + `
WHERE old.id = e.id AND old.sender = e.sender AND old.unit_key = e.unit_key AND old.type NOT LIKE '(%'
	AND e.created_at < coalesce(old.created_at, old.received_at)`
)

// MarkFromSQL marks the events that its transaction inserts as derived from an application's transactions.
const MarkFromSQL = `SELECT set_config('xpd.from_sql', 'on', true)`

// SenderOf returns the sender of e. An event without a sender counts as sent by a server.
func SenderOf(e *experiment.Event) experiment.Sender {
	return cmp.Or(e.Sender, experiment.SenderServer)
}

// EventBatch contains events that arrived together.
type EventBatch struct {
	Events     []experiment.Event
	ReceivedAt time.Time
	IsImported bool // The events are the rows of files, which a recovery stores again.
}

// Events has one array for each column of the table event, sorted by ID and without duplicate IDs.
type Events struct {
	IDs, units         [][16]byte
	types              []string
	occurred, Received []time.Time
	senders            []int16
	created            []zeronull.Timestamptz
	origins            []zeronull.Int2
	plain              []plainColumn // see findColumn

	distinctUnits Units
	latest        map[experiment.UnitKey]time.Time // for each unit, the latest time that unerasedEventsSQL compares with an erasure
}

// UnitArgs returns the arguments of InsertEventUnitsSQL.
func (c *Events) UnitArgs() []any {
	u := c.distinctUnits
	latest := make([]time.Time, len(u.Keys))
	for i, key := range u.Keys {
		latest[i] = c.latest[key]
	}
	return []any{u.Keys, u.Types, u.IDs, latest}
}

// Args returns the arguments of InsertEventsSQL, ReplaceEventsSQL and KeepEarliestEventsSQL.
func (c *Events) Args() []any {
	args := []any{c.IDs, c.units, c.types, c.occurred, c.Received, c.senders, c.created, c.origins}
	for i, f := range eventfields.Plain() {
		args = append(args, c.findColumn(i).toArray(f))
	}
	return args
}

// findColumn returns the column of the plain field with the index i.
func (c *Events) findColumn(i int) *plainColumn {
	if c.plain == nil {
		c.plain = make([]plainColumn, len(eventfields.Plain()))
	}
	return &c.plain[i]
}

// Sender returns the sender of the event with the given ID, which must be in c.
func (c *Events) Sender(id [16]byte) experiment.Sender {
	i, _ := slices.BinarySearchFunc(c.IDs, id, func(a, b [16]byte) int { return bytes.Compare(a[:], b[:]) })
	return experiment.Sender(c.senders[i])
}

// NewEvents returns the events of the batches. If several events have the same ID, NewEvents
// keeps the event that the most trusted sender created first.
func NewEvents(batches []EventBatch) Events {
	type received struct {
		experiment.Event
		at         time.Time
		isImported bool
	}
	var events []received
	units := map[experiment.UnitKey]experiment.Unit{}
	for _, r := range batches {
		arrived := Arrivals{}
		for _, e := range r.Events {
			events = append(events, received{e, r.ReceivedAt.Add(arrived.NextDelay(&e)), r.IsImported})
		}
	}
	slices.SortStableFunc(events, func(a, b received) int {
		return cmp.Or(bytes.Compare(a.ID[:], b.ID[:]), cmp.Compare(SenderOf(&a.Event), SenderOf(&b.Event)), compareStamps(a.CreatedAt, b.CreatedAt))
	})
	events = slices.CompactFunc(events, func(a, b received) bool { return a.ID == b.ID })
	c := Events{latest: map[experiment.UnitKey]time.Time{}}
	for i := range events {
		e := &events[i]
		key := e.Unit.Key()
		units[key] = e.Unit
		if at := slices.MinFunc([]time.Time{e.CreatedAt, e.OccurredAt}, compareStamps); at.After(c.latest[key]) {
			c.latest[key] = at
		}
		if e.isImported {
			c.AppendDerived(&e.Event, key, e.at)
		} else {
			c.Append(&e.Event, key, e.at)
		}
	}
	c.distinctUnits = NewUnits(units)
	return c
}

// Append adds an event from the API, of the unit with the given key, to the columns of Args. It neither sorts the events nor adds the unit.
func (c *Events) Append(e *experiment.Event, key experiment.UnitKey, receivedAt time.Time) {
	c.AppendDerived(e, key, receivedAt)
	if ordertable.LooksDerived(e.ID) {
		c.origins[len(c.origins)-1] = ordertable.IDFromApplication
	}
}

// AppendDerived is Append for an event whose ID xpd has derived.
func (c *Events) AppendDerived(e *experiment.Event, key experiment.UnitKey, receivedAt time.Time) {
	c.origins = append(c.origins, 0)
	c.senders = append(c.senders, int16(SenderOf(e)))
	c.IDs = append(c.IDs, e.ID)
	c.units = append(c.units, key)
	c.types = append(c.types, e.Type)
	c.occurred = append(c.occurred, e.OccurredAt)
	c.Received = append(c.Received, receivedAt)
	c.created = append(c.created, zeronull.Timestamptz(e.CreatedAt))
	for i, f := range eventfields.Plain() {
		c.findColumn(i).append(f, e)
	}
}

// compareStamps orders the creation stamps of events that arrive together. An event without a stamp counts as created on arrival, and so is last.
func compareStamps(a, b time.Time) int {
	if a.IsZero() || b.IsZero() {
		return b.Compare(a)
	}
	return a.Compare(b)
}
