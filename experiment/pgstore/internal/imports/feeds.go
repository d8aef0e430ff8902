package imports

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// Feeds stores the valid rows of feeds, which are scheduled imports. Each transaction also records the feed's progress, through an Around.
type Feeds struct{ imp *Importer }

// Feeds returns the writer for the rows of feeds.
func (imp *Importer) Feeds() Feeds { return Feeds{imp} }

// Around is a callback that wraps the storing of one part of a feed's file. It runs in the part's transaction, and calls
// store unless an earlier attempt has committed. It must write something, so that the commit waits for the standbys.
type Around = func(ctx context.Context, tx pgx.Tx, store func() (experiment.ImportResult, error)) error

// transact passes store to around, in a transaction that holds the cluster-wide import lock.
func (f Feeds) transact(ctx context.Context, around Around, store storeFunc) error {
	return pgtx.Write(ctx, f.imp.db, func(ctx context.Context, tx pgx.Tx) error {
		for _, sql := range []string{tables.ByKeySQL, lockImportsSQL} {
			if _, err := tx.Exec(ctx, sql); err != nil {
				return fmt.Errorf("wait for other imports: %w", err)
			}
		}
		return around(ctx, tx, func() (experiment.ImportResult, error) { return store(ctx, tx) })
	})
}

// Events stores the events that are new.
func (f Feeds) Events(ctx context.Context, events []experiment.Event, around Around) error {
	return f.StoreFileEvents(ctx, EventFile{}, events, around)
}

// StoreFileEvents stores the events that are new. If the file has another total or buyer for a stored purchase order,
// StoreFileEvents corrects that order.
func (f Feeds) StoreFileEvents(ctx context.Context, file EventFile, events []experiment.Event, around Around) error {
	f.imp.names.MarkEvents(events)
	rows, _ := sortEvents(events)
	return f.transact(ctx, around, outdatingResults(events, func(ctx context.Context, tx pgx.Tx) (experiment.ImportResult, error) {
		if file.IsQuery {
			if _, err := tx.Exec(ctx, tables.MarkFromSQL); err != nil {
				return experiment.ImportResult{}, err
			}
		}
		return eventBatch{file: file, guess: new(allNewGuess), events: events, rows: rows}.store(ctx, tx, f.imp.now())
	}))
}

// Assignments stores assignments as Importer.ImportAssignments does, but waits for SDK leases until ctx ends.
func (f Feeds) Assignments(ctx context.Context, in experiment.AssignmentImport, around Around) error {
	imp := f.imp
	if err := imp.cooldown.wait(ctx); err != nil {
		return err
	}
	start := imp.now()
	defer func() { imp.cooldown.begin(imp.now().Sub(start)) }()
	return imp.change(ctx, tables.Change{ImportInto: in.Experiment, WaitForLeases: true, Apply: func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		im := assignmentImport{AssignmentImport: in, rows: sortByUnit(in), now: imp.now()}
		err = around(ctx, tx, func() (experiment.ImportResult, error) {
			err := im.run(ctx, tx)
			return im.result(), err
		})
		return im.inserted == 0 || !im.target.State.Live(), err
	}})
}
