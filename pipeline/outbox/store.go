package outbox

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/pipeline"
)

// DB is a Writer that can also run read-only work on the primary.
type DB interface {
	Writer
	Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error
}

// Store stores the definitions and the progress of sinks. Any node may use it.
type Store struct{ DB DB }

// sink is a row of the sink table. Position is the last delivered position. Changes up to SkipTo were dropped from the
// backlog, except for deletions. A position is the sequence number of a change. The numbering restarts in a new generation if
// changes may have been lost. An offset (pipeline.Place) is a generation and a position.
type sink struct {
	Name       string
	Definition pipeline.Sink
	Position   int64
	SkipTo     int64
	State      sinkState
}

// sinkState is the part of a sink's state that SQL queries do not need. It is stored as JSON, so fields may be added
// but not renamed.
type sinkState struct {
	Paused  bool       `json:"paused,omitempty"`
	Planned *batchPlan `json:"planned,omitempty"`  // the batch that may be in flight
	Copy    *backfill  `json:"copy,omitempty"`     // the backfill in progress, or nil
	Lacks   bool       `json:"lacks,omitempty"`    // the sink is missing rows that only a full backfill can supply
	WholeAt int64      `json:"whole_at,omitempty"` // the position at which the last backfill ended
	Told    bool       `json:"told,omitempty"`     // the sink has received its offset since the last backfill and the last resume
	Fed     bool       `json:"fed,omitempty"`      // the sink has accepted a batch of this generation

	ExactFrom int64    `json:"exact_from,omitempty"` // the position from which the sink has had all rows
	Stale     []string `json:"stale,omitempty"`      // tables that the sink once received but no longer receives

	Error        string     `json:"error,omitempty"`
	FailingSince *time.Time `json:"failing_since,omitempty"`
	OverflowedAt *time.Time `json:"overflowed_at,omitempty"` // when the backlog was dropped for exceeding its limit
	EmptiedAt    *time.Time `json:"emptied_at,omitempty"`    // when xpd found that the destination had lost its data
	Warning      string     `json:"warning,omitempty"`
}

// isCompleteAt reports whether the sink matches xpd's data once it has received the changes up to a position.
func (s *sink) isCompleteAt(position int64) bool {
	return s.State.Copy == nil && !s.State.Lacks && position >= max(s.State.WholeAt, s.SkipTo)
}

// startBackfill starts a backfill of all rows, or of the rows stored since from.
func (s *sink) startBackfill(from *time.Time) {
	s.State.Copy, s.State.Told = &backfill{Begun: time.Now().UnixMicro(), From: from}, false
}

// reset starts a full backfill for a sink whose destination has no data.
func (s *sink) reset() {
	s.startBackfill(nil)
	s.State.Lacks, s.State.Fed, s.State.Stale = true, false, nil
}

// markEmptied records that the destination was found to have lost its data, and starts a full backfill.
func (s *sink) markEmptied() {
	s.reset()
	s.State.EmptiedAt = new(time.Now().UTC())
}

const sinksSQL = `SELECT name, definition, position, skip_to, state FROM sink `

func readSinks(ctx context.Context, tx pgx.Tx, clauses string, args ...any) ([]sink, error) {
	rows, err := tx.Query(ctx, sinksSQL+clauses, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[sink])
}

func (s *sink) save(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `
INSERT INTO sink (name, definition, position, skip_to, state) VALUES ($1, $2, $3, $4, $5)
ON CONFLICT (name) DO UPDATE SET (definition, position, skip_to, state) = (excluded.definition, excluded.position, excluded.skip_to, excluded.state)`,
		s.Name, s.Definition, s.Position, s.SkipTo, s.State)
	return err
}

// updateSink locks a sink's row, runs fn on it, and saves the result. A transaction that also locks the row of the
// stream table must lock that row first.
func (st Store) updateSink(ctx context.Context, name string, fn func(context.Context, pgx.Tx, *sink) error) error {
	return transact(ctx, st.DB, func(ctx context.Context, tx pgx.Tx) error {
		found, err := readSinks(ctx, tx, `WHERE name = $1 FOR UPDATE`, name)
		if err != nil {
			return err
		}
		if len(found) == 0 {
			return pipeline.ErrNoSink
		}
		if err := fn(ctx, tx, &found[0]); err != nil {
			return err
		}
		return found[0].save(ctx, tx)
	})
}

// lockAll locks and returns all sinks. The locks also block adding and removing sinks, and assigning positions.
func lockAll(ctx context.Context, tx pgx.Tx) ([]sink, error) {
	if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock(`+dblock.Sinks+`); SELECT FROM stream FOR UPDATE`); err != nil {
		return nil, err
	}
	return readSinks(ctx, tx, `ORDER BY name FOR UPDATE`)
}

// Add adds a sink, whose definition must come from Sink.Checked. The sink receives the existing rows, or the rows
// stored since from, and then all changes. With replace, an existing sink of that name is redefined, and keeps its
// offset if its address is unchanged. Adding an identical sink again changes nothing.
func (st Store) Add(ctx context.Context, def pipeline.Sink, from *time.Time, replace bool) error {
	return transact(ctx, st.DB, func(ctx context.Context, tx pgx.Tx) error {
		sinks, err := lockAll(ctx, tx)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(sinks, func(s sink) bool { return s.Name != def.Name && s.Definition.SameAddress(def) }) {
			return pipeline.ErrSameAsTo
		}
		if i := slices.IndexFunc(sinks, func(s sink) bool { return s.Name == def.Name }); i >= 0 {
			return redefine(ctx, tx, sinks[i], def, replace)
		}
		if len(sinks) >= pipeline.MaxSinks {
			return pipeline.ErrTooMany
		}
		if len(sinks) == 0 {
			// Outbox rows that were in flight when the last sink was removed may be outdated.
			if _, err := tx.Exec(ctx, `
DELETE FROM outbox; INSERT INTO feeding DEFAULT VALUES; INSERT INTO stream (generation) VALUES (floor(extract(epoch FROM now())))`); err != nil {
				return err
			}
		}
		s := sink{Name: def.Name, Definition: def, State: sinkState{Lacks: true}}
		s.startBackfill(from)
		if err := tx.QueryRow(ctx, `SELECT position FROM stream`).Scan(&s.Position); err != nil {
			return err
		}
		return s.save(ctx, tx)
	})
}

// redefine gives an existing sink the definition def. Unless replace is true, it returns pipeline.ErrExists if def differs.
// A new address or an added table starts a full backfill. Adding a table that the destination received before and then
// stopped receiving fails with pipeline.ErrStale.
func redefine(ctx context.Context, tx pgx.Tx, s sink, def pipeline.Sink, replace bool) error {
	if len(def.Tables) == 0 {
		def.Tables = nil
	}
	if !replace && !reflect.DeepEqual(s.Definition, def) {
		return pipeline.ErrExists
	}
	if !def.SameAddress(s.Definition) {
		s.reset()
	}
	for _, t := range pipeline.Tables() {
		switch wasExported, isExported := s.Definition.Wants(t.Name), def.Wants(t.Name); {
		case isExported && slices.Contains(s.State.Stale, t.Name):
			return pipeline.ErrStale
		case isExported && !wasExported:
			s.startBackfill(nil)
			s.State.Lacks = true
		case wasExported && !isExported && s.State.Fed:
			s.State.Stale = append(s.State.Stale, t.Name)
		}
	}
	if !sameDefinition(s.Definition, def) {
		s.Definition, s.State.Planned = def, nil
	}
	return s.save(ctx, tx)
}

// Remove removes a sink if it exists. The data in its destination are not deleted.
func (st Store) Remove(ctx context.Context, name string) error {
	return transact(ctx, st.DB, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := lockAll(ctx, tx); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `DELETE FROM sink WHERE name = $1`, name); err != nil {
			return err
		}
		const ifLast = ` WHERE NOT EXISTS (SELECT FROM sink);`
		_, err := tx.Exec(ctx, `DELETE FROM feeding`+ifLast+`DELETE FROM stream`+ifLast+`DELETE FROM outbox`+ifLast)
		return err
	})
}

// Pause pauses delivery to a sink if paused is true, and resumes it otherwise. A resumed sink gets a batch even if nothing
// has changed, which also checks that the sink still has its data.
func (st Store) Pause(ctx context.Context, name string, paused bool) error {
	return st.updateSink(ctx, name, func(_ context.Context, _ pgx.Tx, s *sink) error {
		s.State.Paused, s.State.Error, s.State.FailingSince, s.State.Told = paused, "", nil, s.State.Told && paused
		if s.State.Planned != nil && !paused {
			s.State.Planned.Resumed = true
		}
		return nil
	})
}

// Replay starts a backfill that sends the current rows to a sink again: all rows, or the rows stored since from.
func (st Store) Replay(ctx context.Context, name string, from *time.Time) error {
	return st.updateSink(ctx, name, func(_ context.Context, _ pgx.Tx, s *sink) error {
		s.startBackfill(from)
		s.State.OverflowedAt, s.State.EmptiedAt = nil, nil // an operator has responded to these problems
		return nil
	})
}

// lagSQL selects the rows, bytes and age of the backlog after position $1. The backlog includes the changes that have no
// position yet (unplaced). The age is in seconds.
const lagSQL = `
SELECT s.position - $1 + unplaced.n, coalesce(s.bytes - next.bytes_before, 0) + unplaced.size,
	coalesce(extract(epoch FROM clock_timestamp() - coalesce(next.at, unplaced.at)), 0)::float8
FROM stream s
CROSS JOIN (SELECT coalesce(sum(n), 0) AS n, coalesce(sum(size), 0) AS size, min(at) AS at FROM ` + unnumberedSQL + `) unplaced
LEFT JOIN LATERAL (SELECT bytes_before, at FROM outbox WHERE position > $1 ORDER BY position LIMIT 1) next ON true`

// List returns the status of all sinks.
func (st Store) List(ctx context.Context) (pipeline.Sinks, error) {
	s, err := st.readSnapshot(ctx)
	return s.Sinks, err
}

// snapshot is a consistent view of the stream and all sinks.
type snapshot struct {
	pipeline.Sinks

	term          Term // the last tenure of a primary in which the positions were validated
	hasUnnumbered bool // some committed changes have no position yet
	horizon       pruneHorizon
}

// pruneHorizon has the positions up to which no sink needs the outbox: one for all changes, and one for changes other
// than deletions. Deletions are kept when a backlog is dropped, because a backfill cannot replace them.
type pruneHorizon struct{ generation, all, exceptDeletions int64 }

func (st Store) readSnapshot(ctx context.Context) (out snapshot, err error) {
	err = st.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		out = snapshot{Sinks: pipeline.Sinks{Sinks: []pipeline.Status{}}}
		var hasSinks bool
		if err := c.QueryRow(ctx, `SELECT EXISTS (SELECT FROM feeding)`).Scan(&hasSinks); err != nil || !hasSinks {
			return err
		}
		return pgx.BeginTxFunc(ctx, c, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
			return out.read(ctx, tx)
		})
	})
	if err != nil {
		return snapshot{}, fmt.Errorf("list the sinks: %w", err)
	}
	return out, nil
}

// read fills out from the tables stream and sink. It leaves out unchanged if no sink exists.
func (out *snapshot) read(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, `SET LOCAL enable_seqscan = off; SET LOCAL jit = off`); err != nil {
		return err
	}
	var head pipeline.Place
	err := tx.QueryRow(ctx, `
SELECT generation, position, epoch, timeline, EXISTS (SELECT FROM `+unnumberedSQL+`) FROM stream`).
		Scan(&head.Generation, &head.Position, &out.term.Epoch, &out.term.Timeline, &out.hasUnnumbered)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	} else if err != nil {
		return err
	}
	out.Place, out.horizon = &head, pruneHorizon{head.Generation, head.Position, head.Position}
	sinks, err := readSinks(ctx, tx, `ORDER BY name`)
	for _, s := range sinks {
		out.horizon.all, out.horizon.exceptDeletions = min(out.horizon.all, s.Position), min(out.horizon.exceptDeletions, max(s.Position, s.SkipTo))
		status := pipeline.Status{
			Sink: s.Definition, Paused: s.State.Paused, Place: pipeline.Place{Generation: head.Generation, Position: s.Position},
			Whole: s.isCompleteAt(s.Position) && s.State.Told, Error: s.State.Error, FailingSince: s.State.FailingSince, OverflowedAt: s.State.OverflowedAt,
			EmptiedAt: s.State.EmptiedAt, Warning: s.State.Warning,
		}
		if !s.State.Lacks {
			status.ExactFrom = &s.State.ExactFrom
		}
		if c := s.State.Copy; c != nil {
			status.Copying, status.Copied = c.progress(s.Definition)
		} else if !s.State.Told || s.Position < s.State.WholeAt {
			status.Copying, status.Copied = lastRows, 1
		}
		if err := tx.QueryRow(ctx, lagSQL, max(s.Position, s.SkipTo)).Scan(&status.LagRows, &status.Backlog, &status.LagSeconds); err != nil {
			return err
		}
		if dropped := s.SkipTo - s.Position; dropped > 0 && s.State.OverflowedAt != nil {
			status.LagRows, status.LagSeconds = status.LagRows+dropped, max(status.LagSeconds, time.Since(*s.State.OverflowedAt).Seconds())
		}
		out.Sinks.Sinks = append(out.Sinks.Sinks, status)
	}
	return err
}
