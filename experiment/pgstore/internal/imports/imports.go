// Package imports loads assignments, events and attributes in bulk, for the import API and for feeds (scheduled imports).
//
// A batch is stored in one transaction. A large import consists of numbered parts. Each part is stored
// exactly once, with COPY, and its result is stored too, so that a retry returns the same result.
package imports

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/semaphore"

	"github.com/xpd-platform/xpd/experiment/pgstore/internal/received"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

const (
	maxBatches = 16 // the maximum number of assignment batches that are waiting or being stored
	maxParts   = 4  // the maximum number of parts in memory

	// invalidateEvery limits how often an import invalidates the unit caches. Each invalidation also delays
	// new units until all nodes have reloaded the definitions.
	invalidateEvery = 10 * time.Second
)

// Importer stores the imports that one node receives.
type Importer struct {
	db     pgtx.DB
	now    func() time.Time
	change func(context.Context, tables.Change) error
	names  *received.Store

	batches, parts *semaphore.Weighted // enforce maxBatches and maxParts
	assigning      *semaphore.Weighted // held while a batch or part of assignments is stored
	cooldown       cooldown            // between two batches of assignments

	cachesStale   atomic.Bool // the unit caches may lack loaded assignments
	invalidatedAt time.Time   // when an import last invalidated the unit caches; guarded by assigning

	// These fields predict whether all rows of an import's next part are new, which saves a lookup.
	newUnits, newAssignments, newEvents allNewGuess
}

// New returns an Importer. The function change applies a change of the experiment definitions, under their exclusive lock.
// The Importer marks the imported event types and attribute names in names.
func New(db pgtx.DB, now func() time.Time, change func(context.Context, tables.Change) error, names *received.Store) *Importer {
	return &Importer{
		db: db, now: now, change: change, names: names,
		batches: semaphore.NewWeighted(maxBatches), parts: semaphore.NewWeighted(maxParts), assigning: semaphore.NewWeighted(1),
	}
}

// invalidateCaches makes all nodes drop their cached units if the caches may be stale. The caller holds
// imp.assigning.
func (imp *Importer) invalidateCaches(ctx context.Context) error {
	if !imp.cachesStale.Swap(false) {
		return nil
	}
	imp.invalidatedAt = imp.now()
	err := imp.change(ctx, tables.Change{Apply: func(context.Context, pgx.Tx) (done bool, err error) { return false, nil }})
	if err != nil {
		imp.cachesStale.Store(true)
	}
	return err
}

// InvalidateStaleCaches invalidates the unit caches after an import whose last part never arrived. Call it
// periodically. While a part is being stored, that part invalidates the caches instead.
func (imp *Importer) InvalidateStaleCaches(ctx context.Context) error {
	if !imp.cachesStale.Load() || !imp.assigning.TryAcquire(1) {
		return nil
	}
	defer imp.assigning.Release(1)
	if imp.now().Sub(imp.invalidatedAt) < invalidateEvery {
		return nil
	}
	return imp.invalidateCaches(ctx)
}
