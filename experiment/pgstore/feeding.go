package pgstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// Feeding stores the valid rows of feeds as imports do, in transactions that also register them.
type Feeding struct{ s *Store }

// FeedingOf returns that of a store.
func FeedingOf(s *Store) Feeding { return Feeding{s} }

// Around runs in the transaction of a part, and calls store unless an earlier try has. It must
// write something, so that its commit waits for the standbys.
type Around = func(ctx context.Context, tx pgx.Tx, store func() (experiment.ImportResult, error)) error

func (f Feeding) transact(ctx context.Context, around Around, store func(context.Context, pgx.Tx) (experiment.ImportResult, error)) error {
	return f.s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
			for _, sql := range []string{byKeySQL, lockImportsSQL} {
				if _, err := tx.Exec(ctx, sql); err != nil {
					return fmt.Errorf("wait for imports: %w", err)
				}
			}
			return around(ctx, tx, func() (experiment.ImportResult, error) { return store(ctx, tx) })
		})
	})
}

// Events stores those that are not there yet.
func (f Feeding) Events(ctx context.Context, events []experiment.Event, around Around) error {
	rows, units := sortEvents(events)
	return f.transact(ctx, around, func(ctx context.Context, tx pgx.Tx) (experiment.ImportResult, error) {
		if _, err := tx.Exec(ctx, insertUnitsSQL, units.keys, units.types, units.ids); err != nil {
			return experiment.ImportResult{}, fmt.Errorf("insert units: %w", err)
		}
		inserted, err := loadEvents(ctx, tx, new(allNewGuess), experiment.ImportPart{}, rows, f.s.now())
		return experiment.ImportResult{Inserted: int(inserted), Present: len(events) - int(inserted)}, err
	})
}

// Assignments is ImportAssignments.
func (f Feeding) Assignments(ctx context.Context, in experiment.AssignmentImport, around Around) error {
	s := f.s
	if err := s.imported.wait(ctx); err != nil {
		return err
	}
	start := s.now()
	defer func() { s.imported.begin(s.now().Sub(start)) }()
	return changing{s: s, imports: in.Experiment, patient: true, fn: func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		im := assignmentImport{AssignmentImport: in, rows: sortByUnit(in), now: s.now()}
		err = around(ctx, tx, func() (experiment.ImportResult, error) {
			err := im.run(ctx, tx)
			return im.result(), err
		})
		return im.inserted == 0 || !im.target.State.Live(), err
	}}.run(ctx)
}
