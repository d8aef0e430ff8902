package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// Beside lets what is kept beside experiments hear of changes as they do, without a query of its own.
type Beside struct{ Store *Store }

// Version is that of the definitions, as this node knows them; 0: not yet. It changes when a unit is erased, too.
func (b Beside) Version() int64 {
	if snap := b.Store.snapshot.Load(); snap != nil {
		return snap.Version()
	}
	return 0
}

// Giving is [experiment.Giving] of the definitions that this node knows.
func (b Beside) Giving(v experiment.Value) map[string][]string {
	if snap := b.Store.snapshot.Load(); snap != nil {
		return experiment.Giving(snap, v)
	}
	return nil
}

// Change runs fn, which may run again, in a transaction that gives the definitions a new version.
func (b Beside) Change(ctx context.Context, fn func(context.Context, pgx.Tx) error) error {
	return b.Store.change(ctx, func(ctx context.Context, tx pgx.Tx) (bool, error) { return false, fn(ctx, tx) })
}
