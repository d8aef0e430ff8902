package pgstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/leases"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// change applies fn as a change of the definitions that cannot affect a flag's values; see changeOrRequest for other changes. fn
// returns done = true if the definitions need no new version, for example because an earlier attempt has committed. See applyChange.
func (s *Store) change(ctx context.Context, fn tables.ChangeFunc) error {
	return s.applyChange(ctx, tables.Change{Apply: fn})
}

// applyChange runs a change under the exclusive definitions lock and notifies all nodes. This node serves the new
// definitions before applyChange returns. A dry run is rolled back. If the change affects a layer that SDKs have leased
// for local evaluation, applyChange waits until the SDKs release the layer, and returns an *experiment.LeasedError if
// that wait times out.
func (s *Store) applyChange(ctx context.Context, ch tables.Change) error {
	if s.set != nil {
		return s.set.applyChange(ctx, ch)
	}
	return leases.RecallAndRetry(ctx, s.db, ch.WaitForLeases, func() error { return s.tryChange(ctx, ch) })
}

// errDryRun rolls back the transaction of a dry run.
var errDryRun = errors.New("dry run")

// tryChange commits the change unless an SDK lease blocks it, and then loads the new definitions on this node.
func (s *Store) tryChange(ctx context.Context, ch tables.Change) error {
	if err := s.changing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.changing.Release(1)
	note := experiment.NoteOf(ctx)
	return s.commitChange(ctx, func(ctx context.Context, tx pgx.Tx) (int64, error) { return s.writeChange(ctx, tx, ch, note) })
}

// commitChange runs write in a transaction, and waits until this node has loaded the version of the definitions that write returns.
func (s *Store) commitChange(ctx context.Context, write func(context.Context, pgx.Tx) (version int64, err error)) error {
	var version int64
	err := s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		err := pgx.BeginFunc(ctx, c, func(tx pgx.Tx) (err error) {
			version, err = write(ctx, tx)
			return err
		})
		if errors.Is(err, errDryRun) {
			return nil
		}
		return err
	})
	if err != nil || experiment.NoteOf(ctx).DryRun {
		return err
	}
	_, err = s.awaitVersion(ctx, version)
	return err
}

// writeChange is the transaction of a change. It returns the resulting version of the definitions. It returns errDryRun
// for a dry run, and the error of leases.Fence if an SDK lease holds a layer that the change affects.
func (s *Store) writeChange(ctx context.Context, tx pgx.Tx, ch tables.Change, note experiment.Note) (int64, error) {
	if ch.ImportInto == "" && !note.DryRun {
		if _, err := tx.Exec(ctx, announceChangeSQL); err != nil {
			return 0, err
		}
	}
	if err := lockExclusive(ctx, tx); err != nil {
		return 0, err
	}
	ctx, err := tables.SkipLostNumbers(ctx, tx, s.rewindMark())
	if err != nil {
		return 0, err
	}
	before, err := s.readLeasedSnapshot(ctx, tx)
	if err != nil {
		return 0, err
	}
	done, err := s.passGate(ctx, tx, ch, note)
	if err != nil {
		return 0, err
	}
	if note.DryRun {
		return 0, errDryRun
	}
	version, err := finishChange(ctx, tx, done)
	if err != nil || before == nil {
		return version, err
	}
	after, err := s.readSnapshot(ctx, tx, version)
	if err != nil {
		return 0, err
	}
	return version, leases.Fence(ctx, tx, before, after, ch.ImportInto)
}

// readLeasedSnapshot returns the current definitions, or nil if SDK leases are not in use.
func (s *Store) readLeasedSnapshot(ctx context.Context, tx pgx.Tx) (*experiment.Snapshot, error) {
	var version int64
	var leased bool
	if err := tx.QueryRow(ctx, `SELECT version, `+leases.InUseSQL+` FROM definitions`).Scan(&version, &leased); err != nil || !leased {
		return nil, err
	}
	if snap := s.snapshot.Load(); snap != nil && snap.Version() == version {
		return snap, nil
	}
	return s.readSnapshot(ctx, tx, version)
}

// readSnapshot builds a snapshot of the definitions as tx sees them, and labels the snapshot with the given version.
func (s *Store) readSnapshot(ctx context.Context, tx pgx.Tx, version int64) (*experiment.Snapshot, error) {
	d, err := readDefinitions(ctx, tx)
	if err != nil {
		return nil, err
	}
	d.Version = version
	return s.compiler.snapshot(d)
}

// lockExclusive waits until no part of a bulk import is being stored, and takes the exclusive definitions lock.
func lockExclusive(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, tables.LockChangesSQL); err != nil {
		return fmt.Errorf("wait for a running import: %w", err)
	}
	_, err := tx.Exec(ctx, "SELECT lock_definitions()")
	return err
}

// finishChange increments the version of the definitions and returns the new version. If done is set, the change needs
// no new version. finishChange then returns the current version, and makes the commit wait for the standbys, which may
// not yet have the rows that an earlier attempt committed.
func finishChange(ctx context.Context, tx pgx.Tx, done bool) (version int64, err error) {
	if !done {
		err = tx.QueryRow(ctx, "SELECT bump_definitions()").Scan(&version)
		return version, err
	}
	if _, err := tx.Exec(ctx, tables.AwaitStandbysSQL); err != nil {
		return 0, err
	}
	err = tx.QueryRow(ctx, versionSQL).Scan(&version)
	return version, err
}
