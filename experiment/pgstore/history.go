package pgstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// maxHistory limits the number of events that UnitHistory returns.
const maxHistory = 1000

// maxFullHistory limits the number of events that WholeHistory returns. No real user has that many events.
const maxFullHistory = 100_000

// assignmentsOfSQL lists all assignments of one unit, newest first, including those of experiments that ended long ago.
const assignmentsOfSQL = `
SELECT x.key, t.key, r.no, a.version, a.assigned_at, e.exposed_at, a.attributes
FROM assignment a
JOIN run r ON r.id = a.run_id
JOIN experiment x ON x.id = r.experiment_id
JOIN treatment t ON t.experiment_id = x.id AND t.no = a.treatment
LEFT JOIN exposure e ON e.unit_key = a.unit_key AND e.run_id = a.run_id
WHERE a.unit_key = $1
ORDER BY a.assigned_at DESC, x.key, r.no`

func eventsOfSQL() string {
	return `
SELECT id, type, occurred_at, coalesce(sender, 0), received_at, created_at, valid_from, ` + ordertable.IndexedSQL + `, ` + tables.PlainColumnsSQL("") + `
FROM event e
WHERE unit_key = $1
ORDER BY occurred_at DESC, id
LIMIT $2`
}

const exclusionOfSQL = `SELECT reason FROM exclusion WHERE unit_key = $1`

// UnitHistory returns the assignments and recent events of u and of its aliases. An unknown unit has an empty history.
func (s *Store) UnitHistory(ctx context.Context, u experiment.Unit) (experiment.History, error) {
	return readHistory(ctx, s.db, u, maxHistory)
}

// WholeHistory is UnitHistory with all events instead of the recent events, up to a limit of 100,000.
func (s *Store) WholeHistory(ctx context.Context, u experiment.Unit) (experiment.History, error) {
	return readHistory(ctx, s.db, u, maxFullHistory)
}

// mergedIDsSQL lists the IDs of a merged identity, with the canonical ID first. It returns no rows for a unit without aliases.
const mergedIDsSQL = `
SELECT u.type, u.id
FROM alias m
JOIN alias o ON o.person = m.person
JOIN unit u ON u.key = o.unit_key
WHERE m.unit_key = $1
ORDER BY o.unit_key <> o.person, u.id`

func readHistory(ctx context.Context, db DB, u experiment.Unit, maxEvents int) (experiment.History, error) {
	var h experiment.History
	err := db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		h = experiment.History{Unit: u, Assignments: []experiment.PastAssignment{}, Events: []experiment.Event{}}
		var b pgx.Batch
		b.Queue(tables.ByKeySQL)
		b.Queue(mergedIDsSQL, [16]byte(u.Key())).Query(func(r pgx.Rows) (err error) {
			h.IDs, err = pgx.AppendRows(h.IDs, r, pgx.RowToStructByPos[experiment.Unit]) // nil for a unit without aliases
			return err
		})
		queueHistory(&b, u, maxEvents, &h)
		queueAttributes(&b, u, &h.Attributes)
		b.Queue(missingMonthsSQL, nil, nil).QueryRow(func(r pgx.Row) error { return r.Scan(&h.MissingMonths) })
		if err := c.SendBatch(ctx, &b).Close(); err != nil || len(h.IDs) == 0 {
			return err
		}
		b = pgx.Batch{}
		b.Queue(tables.ByKeySQL)
		for _, id := range h.IDs {
			if id != u {
				queueHistory(&b, id, maxEvents, &h)
			}
		}
		return c.SendBatch(ctx, &b).Close()
	})
	if err != nil {
		return experiment.History{}, fmt.Errorf("read the history of a unit: %w", err)
	}
	if len(h.IDs) > 0 {
		slices.SortStableFunc(h.Assignments, func(a, b experiment.PastAssignment) int { return b.AssignedAt.Compare(a.AssignedAt) })
		slices.SortStableFunc(h.Events, func(a, b experiment.Event) int { return b.OccurredAt.Compare(a.OccurredAt) })
	}
	if len(h.Events) > maxEvents {
		for _, e := range h.Events[maxEvents:] {
			delete(h.Received, e.ID)
			delete(h.Imported, e.ID)
		}
		h.Events, h.MoreEvents = h.Events[:maxEvents], true
	}
	return h, nil
}

// queueHistory queues the queries that add the assignments, events and exclusion of one ID to h.
func queueHistory(b *pgx.Batch, u experiment.Unit, maxEvents int, h *experiment.History) {
	key := [16]byte(u.Key())
	b.Queue(assignmentsOfSQL, key).Query(func(r pgx.Rows) error {
		found, err := pgx.CollectRows(r, func(r pgx.CollectableRow) (experiment.PastAssignment, error) { return scanAssignment(r, u) })
		h.Assignments = append(h.Assignments, found...)
		return err
	})
	b.Queue(eventsOfSQL(), key, maxEvents+1).Query(func(r pgx.Rows) error {
		found, err := pgx.CollectRows(r, func(r pgx.CollectableRow) (experiment.Event, error) { return scanEvent(r, u, h) })
		h.Events = append(h.Events, found...)
		return err
	})
	b.Queue(exclusionOfSQL, key).Query(func(r pgx.Rows) error {
		_, err := pgx.ForEachRow(r, []any{&h.Excluded}, func() error { return nil })
		return err
	})
}

func scanAssignment(r pgx.CollectableRow, u experiment.Unit) (experiment.PastAssignment, error) {
	p := experiment.PastAssignment{Unit: u}
	var exposedAt *time.Time
	err := r.Scan(&p.Experiment, &p.Treatment, &p.Run, &p.Version, &p.AssignedAt, &exposedAt, &p.Attributes)
	p.AssignedAt = p.AssignedAt.UTC()
	if exposedAt != nil {
		utc := exposedAt.UTC()
		p.ExposedAt = &utc
	}
	return p, err
}

// scanEvent scans an event. If the event has an order ID, scanEvent also records its arrival time and its origin in h.
func scanEvent(r pgx.CollectableRow, u experiment.Unit, h *experiment.History) (experiment.Event, error) {
	e := experiment.Event{Unit: u}
	var id [16]byte
	var received time.Time
	var isImported bool
	err := r.Scan(eventfields.AppendPlainTargets([]any{
		&id, &e.Type, &e.OccurredAt, &e.Sender, &received, (*zeronull.Timestamptz)(&e.CreatedAt), (*zeronull.Timestamptz)(&e.ChangedAt), &isImported,
	}, &e)...)
	e.ID, e.OccurredAt, e.CreatedAt, e.ChangedAt = id, e.OccurredAt.UTC(), e.CreatedAt.UTC(), e.ChangedAt.UTC()
	if e.Order != "" {
		if h.Received == nil {
			h.Received = map[experiment.EventID]time.Time{}
		}
		h.Received[e.ID] = received.UTC()
	}
	if e.Order != "" && isImported {
		if h.Imported == nil {
			h.Imported = map[experiment.EventID]bool{}
		}
		h.Imported[e.ID] = true
	}
	return e, err
}
