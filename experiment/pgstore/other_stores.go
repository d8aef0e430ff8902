package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// Beside is an adapter for other stores that keep their data in the same database. It lets them share the version and
// the change notifications of the experiment definitions, so that they need no polling query of their own.
type Beside struct{ Store *Store }

// Version returns this node's version of the definitions, or 0 before the first load. Erasing a unit also changes the
// version.
func (b Beside) Version() int64 {
	if snap := b.Store.snapshot.Load(); snap != nil {
		return snap.Version()
	}
	return 0
}

// Giving returns, by experiment key, the names of the parameters that the experiment sets to v, according to this node's
// definitions. It returns nil before the first load. See [experiment.Giving].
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

// InvalidateAllCaches makes every node and edge forget which assignments and exposures are stored. The caches assume that
// these rows are permanent, which is untrue after a loss of commits.
func InvalidateAllCaches(ctx context.Context, s *Store) error {
	return s.change(ctx, func(ctx context.Context, tx pgx.Tx) (bool, error) {
		_, err := tx.Exec(ctx, `UPDATE erasure_state SET epoch = (epoch + floor(random() * 1e9)::int) % 1000000001 + 1 WHERE one`)
		return false, err
	})
}
