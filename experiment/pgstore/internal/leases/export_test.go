package leases

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

func (m *Manager) BuildFilters(ctx context.Context) error { return m.buildFilters(ctx) }

func (m *Manager) CleanUp(ctx context.Context) error { return m.cleanUp(ctx) }

// IsHeld reports whether a lease holds the layer. Its recall ends immediately.
func IsHeld(ctx context.Context, pool *pgxpool.Pool, layer string) (bool, error) {
	var holders []leaseRow
	var b pgx.Batch
	queueRecall(&b, []string{layer}, 0, &holders)
	err := pool.SendBatch(ctx, &b).Close()
	return len(holders) > 0, err
}
