package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/imports"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/throttle"
)

type (
	// Feeding stores the valid rows of feeds (scheduled imports), in transactions that also record the feed's progress.
	Feeding = imports.Feeds
	// Around is a callback that wraps the storing of one part of a feed's file. It runs in the part's transaction, and calls
	// store unless an earlier attempt has committed. It must write something, so that the commit waits for the standbys.
	Around = imports.Around
	// EventFile describes the file that a batch of events comes from.
	EventFile = imports.EventFile
)

// Feeding returns the writer for the rows of feeds.
func (s *Store) Feeding() Feeding { return s.imports.Feeds() }

// ImportAssignments stores a batch of assignments that another system made. It rejects a unit that has another
// treatment or is in another running or paused experiment of the layer. This node serves the imported rows when
// ImportAssignments returns, and the other nodes once they have reloaded the definitions.
//
// If a batch is sent again, the result counts its rows as Present (already stored). ImportAssignments returns an
// *experiment.InvalidError if the experiment has no run that can take the rows, and experiment.ErrOverloaded if too many
// batches are waiting.
func (s *Store) ImportAssignments(ctx context.Context, in experiment.AssignmentImport) (experiment.ImportResult, error) {
	return runImport(ctx, func(ctx context.Context) (experiment.ImportResult, error) {
		return s.imports.ImportAssignments(ctx, in)
	})
}

// LoadAssignments stores one part of a large import, where possible without blocking enrollment. Nodes drop their
// cached units every ten seconds and after the last part. Until then, they may report that a unit is not enrolled.
func (s *Store) LoadAssignments(ctx context.Context, part experiment.ImportPart, in experiment.AssignmentImport) (experiment.ImportResult, error) {
	return runImport(ctx, func(ctx context.Context) (experiment.ImportResult, error) {
		return s.imports.LoadAssignments(ctx, part, in)
	})
}

// ImportEvents stores a batch of valid events in one transaction. An event counts as Present if its ID is already
// stored or occurs earlier in the batch.
func (s *Store) ImportEvents(ctx context.Context, events []experiment.Event) (experiment.ImportResult, error) {
	return runImport(ctx, func(ctx context.Context) (experiment.ImportResult, error) { return s.imports.ImportEvents(ctx, events) })
}

// LoadEvents stores one part of a large import of valid events.
func (s *Store) LoadEvents(ctx context.Context, part experiment.ImportPart, events []experiment.Event) (experiment.ImportResult, error) {
	return runImport(ctx, func(ctx context.Context) (experiment.ImportResult, error) {
		return s.imports.LoadEvents(ctx, part, events)
	})
}

// RecordOrders stores valid versions of orders, which must have creation stamps. Reports then show the total and the buyer of each
// order's latest version, even if versions arrive repeatedly or out of order.
func (s *Store) RecordOrders(ctx context.Context, versions []experiment.OrderVersion) error {
	_, err := s.RecordOrderVersions(ctx, versions)
	return err
}

// RecordOrderVersions is like RecordOrders, and also returns the order IDs that several orders seem to have.
func (s *Store) RecordOrderVersions(ctx context.Context, versions []experiment.OrderVersion) (reusedIDs []string, err error) {
	return s.imports.RecordOrders(ctx, versions)
}

// OrderKey identifies a unit's order.
type OrderKey = tables.OrderKey

// RestoreOrders calls restore, which puts events of the given orders back into the database. It then moves these events to the buyers
// that the orders have now. restore must use tx, and need not wait for erasures.
func RestoreOrders(ctx context.Context, tx pgx.Tx, orders []OrderKey, restore func() error) error {
	if err := imports.LockOrders(ctx, tx); err != nil {
		return err
	}
	if err := restore(); err != nil {
		return err
	}
	return imports.ReuniteRestoredOrders(ctx, tx, orders)
}

// runImport runs store as a background job, which yields to requests.
func runImport(ctx context.Context, store func(context.Context) (experiment.ImportResult, error)) (result experiment.ImportResult, err error) {
	err = throttle.Run(ctx, "import", func(ctx context.Context) (err error) {
		result, err = store(ctx)
		return err
	})
	return result, err
}
