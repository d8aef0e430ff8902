package pgstore

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// ImportEvents stores a batch of valid events in one transaction, by COPY instead
// of the group commit, which is made for many small requests. Events whose id is
// already stored, or occurs before in the batch, are Present; none is rejected.
func (s *Store) ImportEvents(ctx context.Context, events []experiment.Event) (experiment.ImportResult, error) {
	rows, units := sortEvents(events)
	var inserted int64
	err := s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
			var b pgx.Batch
			b.Queue(byKeySQL)
			b.Queue(insertUnitsSQL, units.keys, units.types, units.ids)
			b.Queue(proveSQL) // all of the events may be there already
			err := tx.SendBatch(ctx, &b).Close()
			if err == nil {
				inserted, err = loadEvents(ctx, tx, new(allNewGuess), experiment.ImportPart{}, rows, s.now())
			}
			return err
		})
	})
	if err != nil {
		return experiment.ImportResult{}, fmt.Errorf("import events: %w", err)
	}
	return experiment.ImportResult{Inserted: int(inserted), Present: len(events) - int(inserted)}, nil
}

// LoadEvents stores a part of a large import of valid events, as ImportEvents does a batch.
func (s *Store) LoadEvents(ctx context.Context, part experiment.ImportPart, events []experiment.Event) (experiment.ImportResult, error) {
	select {
	case s.loads <- struct{}{}:
		defer func() { <-s.loads }()
	default:
		return experiment.ImportResult{}, fmt.Errorf("load events: %w", experiment.ErrOverloaded)
	}
	rows, columns := sortEvents(events)
	units, err := s.storeUnits(ctx, part, func(context.Context, *pgx.Conn) (unitColumns, error) { return columns, nil })
	if err != nil {
		return experiment.ImportResult{}, fmt.Errorf("load events: %w", err)
	}
	result, err := s.storeOnce(ctx, part, units, func(ctx context.Context, tx pgx.Tx) (experiment.ImportResult, error) {
		inserted, err := loadEvents(ctx, tx, &s.newEvents, part, rows, s.now())
		return experiment.ImportResult{Inserted: int(inserted), Present: len(events) - int(inserted)}, err
	})
	if err != nil {
		return experiment.ImportResult{}, fmt.Errorf("load events: %w", err)
	}
	return result, nil
}

// sortEvents returns each event and each unit once, in the order in which every transaction
// writes them.
func sortEvents(events []experiment.Event) ([]eventRow, unitColumns) {
	rows := make([]eventRow, len(events))
	for i := range events {
		rows[i] = eventRow{events[i].ID, events[i].Unit.Key(), &events[i], i, 0}
	}
	delayImported(rows)
	slices.SortFunc(rows, func(a, b eventRow) int { return bytes.Compare(a.unit[:], b.unit[:]) })
	columns := unitsOf(rows)
	slices.SortFunc(rows, func(a, b eventRow) int { return cmp.Or(bytes.Compare(a.id[:], b.id[:]), cmp.Compare(a.row, b.row)) })
	rows = slices.CompactFunc(rows, func(a, b eventRow) bool { return a.id == b.id }) // the first counts
	return rows, columns
}

// eventRow is an event with what it is sorted by.
type eventRow struct {
	id    experiment.EventID
	unit  experiment.UnitKey
	event *experiment.Event
	row   int
	delay time.Duration // see arrivals
}

// unitsOf returns each unit of rows, which are sorted by them, once.
func unitsOf(rows []eventRow) unitColumns {
	var u unitColumns
	for i, r := range rows {
		if i == 0 || rows[i-1].unit != r.unit {
			u.keys, u.types, u.ids = append(u.keys, r.unit), append(u.types, r.event.Unit.Type), append(u.ids, r.event.Unit.ID)
		}
	}
	return u
}

const (
	loadEventTableSQL = `CREATE TEMPORARY TABLE import_event (LIKE event) ON COMMIT DROP`

	loadEventsSQL = `
INSERT INTO event (` + loadedColumns + `)
SELECT ` + loadedColumns + `
FROM import_event
ON CONFLICT DO NOTHING`

	loadedColumns = `id, unit_key, type, occurred_at, received_at, value, items_total, discounts, currency, order_id, properties, sender`
)

func idsOfEvents(rows []eventRow) [][16]byte {
	ids := make([][16]byte, len(rows))
	for i, r := range rows {
		ids[i] = r.id
	}
	return ids
}

// loadEvents returns how many of rows it stored. As in Record, they replace what pages sent.
func loadEvents(ctx context.Context, tx pgx.Tx, guess *allNewGuess, part experiment.ImportPart, rows []eventRow, now time.Time) (int64, error) {
	inserted, err := insertNewEvents(ctx, tx, guess, part, rows, now)
	if err != nil || int(inserted) == len(rows) {
		return inserted, err
	}
	replaced, err := replaceImported(ctx, tx, rows, now)
	return inserted + replaced, err
}

// insertNewEvents returns how many of rows were not stored before.
func insertNewEvents(ctx context.Context, tx pgx.Tx, guess *allNewGuess, part experiment.ImportPart, rows []eventRow, now time.Time) (int64, error) {
	fresh := rows
	look := func() (map[[16]byte]bool, error) {
		return found(ctx, tx, `SELECT id FROM event WHERE id = ANY ($1::uuid[])`, idsOfEvents(rows))
	}
	write := func(stored map[[16]byte]bool) func(conn *pgx.Conn) error {
		if len(stored) > 0 {
			fresh = slices.DeleteFunc(slices.Clone(rows), func(r eventRow) bool { return stored[r.id] })
		}
		return func(conn *pgx.Conn) error {
			return copyEvents(fresh, now).copyTo(ctx, conn, "event ("+loadedColumns+")")
		}
	}
	done, err := guess.copyNew(ctx, tx, part, look, write)
	if done || err != nil {
		return int64(len(fresh)), err
	}
	if _, err := tx.Exec(ctx, loadEventTableSQL); err != nil {
		return 0, fmt.Errorf("make a table for the part: %w", err)
	}
	if err := copyEvents(fresh, now).copyTo(ctx, tx.Conn(), "import_event ("+loadedColumns+")"); err != nil {
		return 0, err
	}
	tag, err := tx.Exec(ctx, loadEventsSQL)
	if err != nil {
		return 0, fmt.Errorf("insert events: %w", err)
	}
	return tag.RowsAffected(), nil
}

func copyEvents(rows []eventRow, now time.Time) *copyText {
	out := newCopyText(len(rows) * 128)
	for _, r := range rows {
		e := r.event
		out.begin(12)
		out.bytes(e.ID[:])
		out.bytes(r.unit[:])
		out.text(e.Type)
		out.time(e.OccurredAt)
		out.time(now.Add(r.delay))
		out.optionalFloat(e.Value)
		out.optionalInt(e.ItemsTotal)
		out.optionalInt(e.Discounts)
		out.optionalText(e.Currency)
		out.optionalText(e.Order)
		out.optionalJSON(propertiesText(e.Properties))
		out.int16(int16(senderOf(e)))
	}
	return out
}

// unitsAtOnce bounds how long a caller waits that stores one of the units elsewhere.
const unitsAtOnce = 5000

// partUnits are the units of a part, which are in a server that was started then.
type partUnits struct {
	unitColumns

	started time.Time
}

// storeUnits stores the units of a part before the transaction that needs them, while another
// part is being stored, and in short ones, since a caller that stores the same unit waits for
// their end. They are durable with that transaction, which comes later in the log: as long as the
// server is the same.
func (s *Store) storeUnits(
	ctx context.Context, part experiment.ImportPart, of func(ctx context.Context, c *pgx.Conn) (unitColumns, error),
) (partUnits, error) {
	var stored partUnits
	err := s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		u, err := of(ctx, c)
		if err != nil {
			return err
		}
		var started time.Time
		if err := c.QueryRow(ctx, `SELECT pg_postmaster_start_time()`).Scan(&started); err != nil {
			return fmt.Errorf("ask which server it is: %w", err)
		}
		stored = partUnits{u, started}
		return s.copyNewUnits(paced(ctx, s.db), c, part, u)
	})
	return stored, err
}

// ensure stores the units again if another server, or the same one after a crash, may have lost
// them.
func (u partUnits) ensure(ctx context.Context, tx pgx.Tx, started time.Time) error {
	if started.Equal(u.started) {
		return nil
	}
	if _, err := tx.Exec(ctx, insertUnitsSQL, u.keys, u.types, u.ids); err != nil {
		return fmt.Errorf("insert units: %w", err)
	}
	return nil
}

func (s *Store) copyNewUnits(ctx context.Context, c *pgx.Conn, part experiment.ImportPart, u unitColumns) error {
	var stored map[[16]byte]bool
	if !s.newUnits.holds(part) {
		// Without byKeySQL every part would read the whole table, which grows with each.
		err := pgx.BeginFunc(ctx, c, func(tx pgx.Tx) (err error) {
			if _, err := tx.Exec(ctx, byKeySQL); err != nil {
				return fmt.Errorf("set up the planner: %w", err)
			}
			stored, err = found(ctx, tx, `SELECT key FROM unit WHERE key = ANY ($1::uuid[])`, u.keys)
			return err
		})
		if err != nil {
			return err
		}
		s.newUnits.learn(part, len(stored) == 0)
	}
	for from := 0; from < len(u.keys); from += unitsAtOnce {
		to := min(from+unitsAtOnce, len(u.keys))
		some := unitColumns{u.keys[from:to], u.types[from:to], u.ids[from:to]}
		err := copyUnits(ctx, c, some, stored)
		if hasCode(err, pgerrcode.UniqueViolation) {
			s.newUnits.learn(part, false)
			_, err = c.Exec(ctx, insertUnitsSQL, some.keys, some.types, some.ids)
		}
		if err != nil {
			return fmt.Errorf("insert units: %w", err)
		}
	}
	return nil
}

// copyUnits copies those of u that are not stored, in a transaction of its own.
func copyUnits(ctx context.Context, c *pgx.Conn, u unitColumns, stored map[[16]byte]bool) error {
	out, n := newCopyText(len(u.keys)*64), 0
	for i, key := range u.keys {
		if stored[key] || i > 0 && key == u.keys[i-1] {
			continue
		}
		n++
		out.begin(3)
		out.bytes(key[:])
		out.text(u.types[i])
		out.text(u.ids[i])
	}
	if n == 0 {
		return nil
	}
	return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL synchronous_commit = off`); err != nil {
			return err
		}
		return out.copyTo(ctx, c, "unit (key, type, id)")
	})
}

// sortRows puts rows into the order in which every transaction writes them.
func sortRows(rows []loadRow) {
	slices.SortFunc(rows, func(a, b loadRow) int { return cmp.Or(bytes.Compare(a.key[:], b.key[:]), cmp.Compare(a.row, b.row)) })
}
