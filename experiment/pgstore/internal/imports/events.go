package imports

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// ImportEvents stores a batch of valid events in one transaction, with COPY.
func (imp *Importer) ImportEvents(ctx context.Context, events []experiment.Event) (experiment.ImportResult, error) {
	rows, units := sortEvents(events)
	hasVersions := slices.ContainsFunc(events, func(e experiment.Event) bool { return EventFile{}.isVersion(&e) })
	store := outdatingResults(events, func(ctx context.Context, tx pgx.Tx) (experiment.ImportResult, error) {
		if hasVersions {
			return eventBatch{guess: new(allNewGuess), events: events, rows: rows}.store(ctx, tx, imp.now())
		}
		inserted, err := loadEvents(ctx, tx, new(allNewGuess), experiment.ImportPart{}, rows, imp.now())
		return experiment.ImportResult{Inserted: int(inserted), Present: len(events) - int(inserted)}, err
	})
	var result experiment.ImportResult
	err := pgtx.Write(ctx, imp.db, func(ctx context.Context, tx pgx.Tx) error {
		var b pgx.Batch
		b.Queue(tables.ByKeySQL)
		if hasVersions {
			b.Queue(lockImportsSQL) // eventBatch.store needs the lock, and stores the units itself.
		} else {
			b.Queue(tables.InsertUnitsSQL, units.Keys, units.Types, units.IDs)
		}
		b.Queue(tables.AwaitStandbysSQL) // all events may already be stored
		err := tx.SendBatch(ctx, &b).Close()
		if err == nil {
			result, err = store(ctx, tx)
		}
		return err
	})
	if err != nil {
		return experiment.ImportResult{}, fmt.Errorf("import events: %w", err)
	}
	imp.names.MarkEvents(events)
	return result, nil
}

// LoadEvents stores one part of a large import of valid events.
func (imp *Importer) LoadEvents(ctx context.Context, part experiment.ImportPart, events []experiment.Event) (experiment.ImportResult, error) {
	if !imp.parts.TryAcquire(1) {
		return experiment.ImportResult{}, fmt.Errorf("load events: %w", experiment.ErrOverloaded)
	}
	defer imp.parts.Release(1)
	rows, columns := sortEvents(events)
	units, err := imp.storeUnits(ctx, part, func(context.Context, *pgx.Conn) (tables.Units, error) { return columns, nil })
	if err != nil {
		return experiment.ImportResult{}, fmt.Errorf("load events: %w", err)
	}
	result, err := imp.storeOnce(ctx, part, units, outdatingResults(events, func(ctx context.Context, tx pgx.Tx) (experiment.ImportResult, error) {
		return eventBatch{EventFile{IDs: part.IDs}, part, &imp.newEvents, events, rows, true}.store(allowYields(ctx), tx, imp.now())
	}))
	if err != nil {
		return experiment.ImportResult{}, fmt.Errorf("load events: %w", err)
	}
	imp.names.MarkEvents(events)
	return result, nil
}

// sortEvents returns each event and each unit once, sorted by event ID and by unit key. Every transaction writes in that
// order, which prevents deadlocks.
func sortEvents(events []experiment.Event) ([]eventRow, tables.Units) {
	rows := make([]eventRow, len(events))
	for i := range events {
		rows[i] = eventRow{id: events[i].ID, unit: events[i].Unit.Key(), event: &events[i], row: i}
	}
	setArrivalDelays(rows)
	slices.SortFunc(rows, func(a, b eventRow) int { return bytes.Compare(a.unit[:], b.unit[:]) })
	columns := unitsOf(rows)
	slices.SortFunc(rows, compareEventRows)
	rows = slices.CompactFunc(rows, func(a, b eventRow) bool { return a.id == b.id }) // keeps the first event with each ID
	return rows, columns
}

func compareEventRows(a, b eventRow) int {
	return cmp.Or(bytes.Compare(a.id[:], b.id[:]), cmp.Compare(a.row, b.row))
}

// mergeRows returns the sorted rows together with more rows, in the same order.
func mergeRows(sorted, more []eventRow) []eventRow {
	if len(more) == 0 {
		return sorted
	}
	return slices.SortedFunc(slices.Values(slices.Concat(sorted, more)), compareEventRows)
}

// eventRow is an event with its sort keys.
type eventRow struct {
	id    experiment.EventID
	unit  experiment.UnitKey
	event *experiment.Event
	row   int           // the position of the event in the batch
	delay time.Duration // added to the arrival time, so that several totals of one purchase order keep their sequence

	isAnonymous bool // the event refunds the order of an erased buyer, and unit is that order's key
}

// unitsOf returns the distinct units of rows, which must be sorted by unit.
func unitsOf(rows []eventRow) tables.Units {
	var u tables.Units
	for i, r := range rows {
		if i == 0 || rows[i-1].unit != r.unit {
			u.Append(r.unit, r.event.Unit.Type, r.event.Unit.ID)
		}
	}
	return u
}

const loadEventTableSQL = `CREATE TEMPORARY TABLE import_event (LIKE event) ON COMMIT DROP`

func loadEventsSQL() string {
	return `
INSERT INTO event_intake (` + tables.EventColumnsSQL() + `)
SELECT ` + tables.EventColumnsSQL() + `
FROM import_event e` + tables.IfNewEventSQL
}

// lockCurrentPartition returns the quoted name of the table that receives new events, and keeps it current until tx ends.
func lockCurrentPartition(ctx context.Context, tx pgx.Tx) (name string, err error) {
	var b pgx.Batch
	b.Queue(`SELECT FROM event_intake LIMIT 0`)
	b.Queue(`SELECT rel::text FROM event_partition WHERE is_current`).QueryRow(func(r pgx.Row) error { return r.Scan(&name) })
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return "", fmt.Errorf("find the current event partition: %w", err)
	}
	return name, nil
}

// idsOfEvents returns the event IDs of rows.
func idsOfEvents(rows []eventRow) [][16]byte {
	ids := make([][16]byte, len(rows))
	for i, r := range rows {
		ids[i] = r.id
	}
	return ids
}

// loadEvents stores rows and returns how many it inserted or replaced. As in the events API, the rows replace events from
// browsers that have the same IDs. guess predicts whether all rows are new, which saves the lookup of stored events.
func loadEvents(ctx context.Context, tx pgx.Tx, guess *allNewGuess, part experiment.ImportPart, rows []eventRow, now time.Time) (int64, error) {
	inserted, err := insertNewEvents(ctx, tx, guess, part, rows, now)
	if err != nil || int(inserted) == len(rows) {
		return inserted, err
	}
	replaced, err := replaceImported(ctx, tx, rows, now)
	return inserted + replaced, err
}

// insertNewEvents inserts the rows that are not stored yet and returns their number.
func insertNewEvents(ctx context.Context, tx pgx.Tx, guess *allNewGuess, part experiment.ImportPart, rows []eventRow, now time.Time) (int64, error) {
	partition, err := lockCurrentPartition(ctx, tx)
	if err != nil {
		return 0, err
	}
	if partition != "event" {
		guess = new(allNewGuess) // COPY cannot detect an ID that an earlier partition has, so the lookup must not be skipped.
	}
	newRows := rows
	findStored := func() (map[[16]byte]bool, error) {
		return findStoredKeys(ctx, tx, `SELECT id FROM event WHERE id = ANY ($1::uuid[])`, idsOfEvents(rows))
	}
	write := func(stored map[[16]byte]bool) func(conn *pgx.Conn) error {
		if len(stored) > 0 {
			newRows = slices.DeleteFunc(slices.Clone(rows), func(r eventRow) bool { return stored[r.id] })
		}
		return func(conn *pgx.Conn) error {
			return encodeEvents(newRows, now).copyTo(ctx, conn, partition+" ("+tables.EventColumnsSQL()+")")
		}
	}
	copied, err := guess.copyNew(ctx, tx, part, findStored, write)
	if copied || err != nil {
		return int64(len(newRows)), err
	}
	if _, err := tx.Exec(ctx, loadEventTableSQL); err != nil {
		return 0, fmt.Errorf("cannot create the temporary table import_event: %w", err)
	}
	if err := encodeEvents(newRows, now).copyTo(ctx, tx.Conn(), "import_event ("+tables.EventColumnsSQL()+")"); err != nil {
		return 0, err
	}
	tag, err := tx.Exec(ctx, loadEventsSQL())
	if err != nil {
		return 0, fmt.Errorf("insert events: %w", err)
	}
	return tag.RowsAffected(), nil
}

// encodeEvents writes the columns of tables.EventColumnsSQL.
func encodeEvents(rows []eventRow, now time.Time) *copyBuffer {
	out := newCopyBuffer(len(rows) * 128) // an estimate of the encoded size of a row, in bytes
	for _, r := range rows {
		e := r.event
		out.beginRow(uint16(6 + len(eventfields.Plain()))) //nolint:gosec // There are few fields.
		out.bytes(e.ID[:])
		out.bytes(r.unit[:])
		out.text(e.Type)
		out.time(e.OccurredAt)
		out.time(now.Add(r.delay))
		out.int16(int16(tables.SenderOf(e)))
		for _, f := range eventfields.Plain() {
			out.plainField(f.In(e))
		}
	}
	return out
}

// setArrivalDelays sets the delay of rows, which must be in the sequence of the file. A purchase order can have several totals,
// and the last to arrive wins. A file may list the newest row first, so its sequence only breaks ties between equal timestamps.
func setArrivalDelays(rows []eventRow) {
	var totals []*eventRow
	for i := range rows {
		if tables.IsOrderTotal(rows[i].event) {
			totals = append(totals, &rows[i])
		}
	}
	slices.SortStableFunc(totals, func(a, b *eventRow) int { return a.event.OccurredAt.Compare(b.event.OccurredAt) })
	arrived := tables.Arrivals{}
	for _, r := range totals {
		r.delay = arrived.NextDelay(r.event)
	}
}

// replaceImportedSQL replaces stored events from browsers with imported events that differ in type or time. An equal event
// may be an exported copy of the browser's event, which is no more trustworthy than the original.
func replaceImportedSQL() string {
	return tables.ReplaceEventsSQL + ` AND (old.type <> e.type OR abs(extract(epoch FROM old.occurred_at - e.occurred_at)) >= 1)`
}

// replaceImported replaces events from browsers with the imported events, and returns how many it replaced. It
// first checks for such events, because a file that is imported again rarely has any.
func replaceImported(ctx context.Context, tx pgx.Tx, rows []eventRow, now time.Time) (int64, error) {
	fromBrowsers, err := findStoredKeys(ctx, tx, `SELECT id FROM event WHERE id = ANY ($1::uuid[]) AND sender > $2`, idsOfEvents(rows), int16(experiment.SenderServer))
	if err != nil || len(fromBrowsers) == 0 {
		return 0, err
	}
	r := tables.EventBatch{ReceivedAt: now}
	for _, row := range rows {
		if fromBrowsers[row.id] {
			r.Events = append(r.Events, *row.event)
		}
	}
	columns := tables.NewEvents([]tables.EventBatch{r})
	tag, err := tx.Exec(ctx, replaceImportedSQL(), columns.Args()...)
	if err != nil {
		return 0, fmt.Errorf("cannot replace events that browsers sent: %w", err)
	}
	return tag.RowsAffected(), nil
}
