package pgstore

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/eventfields"
)

// exportPage is the number of rows per query. It is small enough that a page is cheap to repeat after a failover and
// does not hold back vacuum for long.
const exportPage = 10_000

const exportAssignmentsSQL = `
SELECT a.unit_key, a.run_id, coalesce(u.type, ''), coalesce(u.id, ''), x.key, r.no, t.key, a.version, a.assigned_at, e.exposed_at
FROM assignment a
JOIN run r ON r.id = a.run_id
JOIN experiment x ON x.id = r.experiment_id
JOIN treatment t ON t.experiment_id = x.id AND t.no = a.treatment
LEFT JOIN unit u ON u.key = a.unit_key
LEFT JOIN exposure e ON e.unit_key = a.unit_key AND e.run_id = a.run_id
WHERE (a.unit_key, a.run_id) > ($1, $2) AND ($3 = '' OR x.key = $3)
ORDER BY a.unit_key, a.run_id
LIMIT $4`

// ExportAssignments passes the assignments of an experiment to write, page by page. An empty key exports all
// experiments. Every assignment that was stored before the call appears exactly once.
func (s *Store) ExportAssignments(ctx context.Context, key string, write func([]experiment.AssignmentRow) error) error {
	if key != "" {
		if _, err := s.Experiment(ctx, key); err != nil {
			return err
		}
	}
	type cursor struct {
		unit [16]byte
		run  int32
	}
	var last cursor
	return exportPages(ctx, s, write, func(ctx context.Context, c *pgx.Conn) (page []experiment.AssignmentRow, next func(), err error) {
		at := last
		rows, err := c.Query(ctx, exportAssignmentsSQL, last.unit, last.run, key, exportPage)
		if err != nil {
			return nil, nil, err
		}
		page, err = pgx.CollectRows(rows, func(r pgx.CollectableRow) (experiment.AssignmentRow, error) {
			var a experiment.AssignmentRow
			err := r.Scan(&at.unit, &at.run, &a.Unit.Type, &a.Unit.ID, &a.Experiment, &a.Run, &a.Treatment, &a.Version, &a.AssignedAt, &a.ExposedAt)
			return a, err
		})
		return page, func() { last = at }, err
	})
}

func exportEventsSQL() string {
	return `
SELECT e.id, coalesce(u.type, ''), coalesce(u.id, ''), e.type, e.occurred_at, e.received_at, coalesce(e.sender, 0), e.created_at, e.valid_from,
	` + tables.PlainColumnsSQL("e.") + `
FROM event e
LEFT JOIN unit u ON u.key = e.unit_key
WHERE e.id > $1 AND ($2 = '' OR e.type = $2) AND e.occurred_at >= $3 AND e.occurred_at < $4
ORDER BY e.id
LIMIT $5`
}

// ExportEvents passes the events that match f to write, page by page. Every such event that was stored before the call
// appears exactly once.
func (s *Store) ExportEvents(ctx context.Context, f experiment.EventFilter, write func([]experiment.EventRow) error) error {
	if f.To.IsZero() {
		f.To = time.Date(10_000, 1, 1, 0, 0, 0, 0, time.UTC) // later than any valid event
	}
	var last [16]byte
	return exportPages(ctx, s, write, func(ctx context.Context, c *pgx.Conn) (page []experiment.EventRow, next func(), err error) {
		at := last
		rows, err := c.Query(ctx, exportEventsSQL(), last, f.Type, f.From, f.To, exportPage)
		if err != nil {
			return nil, nil, err
		}
		page, err = pgx.CollectRows(rows, func(r pgx.CollectableRow) (experiment.EventRow, error) {
			var e experiment.EventRow
			err := r.Scan(eventfields.AppendPlainTargets([]any{
				&at, &e.Unit.Type, &e.Unit.ID, &e.Type, &e.OccurredAt, &e.ReceivedAt, &e.Sender,
				(*zeronull.Timestamptz)(&e.CreatedAt), (*zeronull.Timestamptz)(&e.ChangedAt),
			}, &e.Event)...)
			e.ID = at
			return e, err
		})
		return page, func() { last = at }, err
	})
}

// longReader is a DB that can run long reads somewhere other than on the primary.
type longReader interface {
	// ReadLong is like DB.Read. tables is a comma-separated list of the tables that fn reads.
	ReadLong(ctx context.Context, tables string, fn func(ctx context.Context, c *pgx.Conn) error) error
}

// readLong runs fn through ReadLong if db is a longReader, and otherwise as an ordinary read on the primary.
func readLong(ctx context.Context, db DB, fn func(ctx context.Context, c *pgx.Conn) error) error {
	if long, ok := db.(longReader); ok {
		return long.ReadLong(ctx, "assignment, event, exposure, unit", fn)
	}
	return db.Read(ctx, fn)
}

// exportPages reads and writes pages until a page is not full. read returns a page and a function that advances the
// cursor. The cursor advances only after the read has succeeded, because read may be retried.
func exportPages[Row any](
	ctx context.Context, s *Store, write func([]Row) error, read func(context.Context, *pgx.Conn) ([]Row, func(), error),
) error {
	for {
		var page []Row
		var next func()
		err := readLong(ctx, s.db, func(ctx context.Context, c *pgx.Conn) (err error) {
			page, next, err = read(ctx, c)
			return err
		})
		if err != nil {
			return fmt.Errorf("read rows to export: %w", err)
		}
		next()
		if err := write(page); err != nil {
			return err
		}
		if len(page) < exportPage {
			return nil
		}
	}
}
