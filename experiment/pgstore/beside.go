package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// Beside lets other stores share the version and change notifications of the definitions, so that they need no polling
// query of their own.
type Beside struct{ Store *Store }

// Version returns this node's version of the definitions, or 0 before the first load. Erasing a unit also changes the
// version.
func (b Beside) Version() int64 {
	if snap := b.Store.snapshot.Load(); snap != nil {
		return snap.Version()
	}
	return 0
}

// Giving calls [experiment.Giving] with this node's definitions.
func (b Beside) Giving(v experiment.Value) map[string][]string {
	if snap := b.Store.snapshot.Load(); snap != nil {
		return experiment.Giving(snap, v)
	}
	return nil
}

// Change runs fn in a transaction that increments the version of the definitions. fn may be retried.
func (b Beside) Change(ctx context.Context, fn func(context.Context, pgx.Tx) error) error {
	return b.Store.change(ctx, func(ctx context.Context, tx pgx.Tx) (bool, error) { return false, fn(ctx, tx) })
}
