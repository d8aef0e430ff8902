package pgstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/flagstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/leases"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// yieldAfter is the time after which a set starts again if a single change is waiting, because that change may be a kill switch.
const yieldAfter = time.Second

// errYield rolls back a set that has to start again.
var errYield = errors.New("another change is waiting")

// ChangeSet is a transaction in which several changes of the definitions take effect together. Its Store reads and changes only
// definitions, and only within the transaction.
type ChangeSet struct {
	Store *Store

	tx         pgx.Tx
	caller     context.Context //nolint:containedctx // the transaction's own context never ends
	before     experiment.Definitions
	yieldFrom  time.Time
	hasChanged bool
}

// ChangeTogether calls fn to make the changes of one set, and commits all of them or none. A dry run commits none. fn can run again, even
// after a commit, and can outlast a call that fails.
//
// Other changes wait for the set. Enrollment waits only for the commit, because the set takes the definitions lock last.
func (s *Store) ChangeTogether(ctx context.Context, fn func(context.Context, *ChangeSet) error) error {
	if err := s.changingSet.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.changingSet.Release(1)
	for {
		err := leases.RecallAndRetry(ctx, s.db, false, func() error {
			return s.commitChange(ctx, func(txCtx context.Context, tx pgx.Tx) (int64, error) {
				return s.writeSet(txCtx, &ChangeSet{tx: tx, caller: ctx}, fn)
			})
		})
		if !errors.Is(err, errYield) {
			return err
		}
	}
}

// writeSet is writeChange for a set.
func (s *Store) writeSet(ctx context.Context, set *ChangeSet, fn func(context.Context, *ChangeSet) error) (_ int64, err error) {
	if _, err := set.tx.Exec(ctx, tables.LockChangesSQL); err != nil {
		return 0, fmt.Errorf("wait for a running import: %w", err)
	}
	set.yieldFrom = time.Now().Add(yieldAfter)
	var version int64
	if err := set.tx.QueryRow(ctx, versionSQL).Scan(&version); err != nil {
		return 0, err
	}
	if set.before, err = s.readCurrentDefinitions(ctx, set.tx); err != nil {
		return 0, err
	}
	set.before.Version = version
	set.Store = &Store{now: s.now, log: s.log, compiler: s.compiler, mayApprove: s.mayApprove, rewindMark: s.rewindMark, set: set}
	set.Store.connectDefinitions(pgtx.Joined{Tx: set.tx})
	if err := fn(flagstore.WithDecodeCache(ctx), set); err != nil {
		return 0, err
	}
	switch {
	case experiment.NoteOf(ctx).DryRun:
		return 0, errDryRun
	case set.caller.Err() != nil:
		return 0, set.caller.Err()
	case !set.hasChanged:
		return finishChange(ctx, set.tx, true)
	}
	return s.finishSet(ctx, set)
}

// finishSet takes the definitions lock, and returns the new version of the definitions.
func (s *Store) finishSet(ctx context.Context, set *ChangeSet) (version int64, err error) {
	if err := lockExclusive(ctx, set.tx); err != nil {
		return 0, err
	}
	var isLeased bool
	if err := set.tx.QueryRow(ctx, `SELECT version, `+leases.InUseSQL+` FROM definitions`).Scan(&version, &isLeased); err != nil {
		return 0, err
	}
	if version != set.before.Version { // A node of release 0.1 takes only the definitions lock.
		return 0, errYield
	}
	if version, err = finishChange(ctx, set.tx, false); err != nil || !isLeased {
		return version, err
	}
	before, err := s.compiler.snapshot(set.before)
	if err != nil {
		return 0, err
	}
	after, err := s.readSnapshot(ctx, set.tx, version)
	if err != nil {
		return 0, err
	}
	return version, leases.Fence(ctx, set.tx, before, after, "")
}

// announceChangeSQL makes isChangeWaitingSQL true until the transaction ends.
const announceChangeSQL = `SELECT pg_advisory_xact_lock_shared(` + dblock.Edits + `)`

const isChangeWaitingSQL = `
SELECT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 1
	AND (classid::bigint << 32 | objid::bigint) = ` + dblock.Edits + `
	AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))`

// applyChange makes one change of the set. A change that fails leaves the transaction as it was.
func (set *ChangeSet) applyChange(ctx context.Context, ch tables.Change) error {
	if err := set.caller.Err(); err != nil {
		return err
	}
	if time.Now().After(set.yieldFrom) {
		var isWaiting bool
		if err := set.tx.QueryRow(ctx, isChangeWaitingSQL).Scan(&isWaiting); err != nil || isWaiting {
			return errorOr(err, errYield)
		}
	}
	return pgx.BeginFunc(ctx, set.tx, func(tx pgx.Tx) error {
		ctx, err := tables.SkipLostNumbers(ctx, tx, set.Store.rewindMark())
		if err != nil {
			return err
		}
		done, err := set.Store.passGate(ctx, tx, ch, experiment.NoteOf(ctx))
		set.hasChanged = set.hasChanged || !done
		return err
	})
}

// Attempt calls fn, and undoes the changes of fn unless fn returns true.
func (set *ChangeSet) Attempt(ctx context.Context, fn func() (keep bool, err error)) error {
	savepoint, err := set.tx.Begin(ctx)
	if err != nil {
		return err
	}
	if keep, err := fn(); err != nil || !keep {
		return errors.Join(err, savepoint.Rollback(ctx))
	}
	return savepoint.Commit(ctx)
}

// Assess returns how the changes so far affect the values of flags.
func (set *ChangeSet) Assess(ctx context.Context) (_ []experiment.FlagImpact, err error) {
	if !set.hasChanged {
		return nil, nil
	}
	c := impact.Change{Before: set.before, Now: set.Store.timestamp()}
	if c.After, err = set.Store.readCompilableDefinitions(ctx, set.tx); err != nil {
		return nil, err
	}
	if c.Tested, err = tables.ReadTested(ctx, set.tx, c.Now); err != nil {
		return nil, err
	}
	return impact.Assess(c).Flags, nil
}
