// Package leases manages SDK leases, which allow an SDK to evaluate the experiments of a layer locally.
//
// A renewal grants the layers that have a filter. The filter lists fingerprints (prefixes of unit keys, "prints" in SQL) of the
// units that the SDK cannot evaluate from the definitions alone. A change that affects a layer must first recall the layer:
// renewals stop granting the layer, and the change waits until no lease holds it.
package leases

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/flagusage"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// Store contains the functions of pgstore.Store that a Manager needs.
type Store struct {
	// Definitions returns the current snapshot.
	Definitions func(ctx context.Context) (*experiment.Snapshot, error)
	// Refresh reloads the snapshot if it still has the outdated version.
	Refresh func(ctx context.Context, outdated int64) (*experiment.Snapshot, error)
	// AwaitVersion returns a snapshot that includes the change that created the given version.
	AwaitVersion func(ctx context.Context, version int64) (*experiment.Snapshot, error)
	// CheckNodes returns an *experiment.InvalidError while any node runs a version without SDK leases.
	CheckNodes func(ctx context.Context, q tables.Querier) error
	// WriteDecisions stores the assignments that SDKs made locally.
	WriteDecisions func(ctx context.Context, decisions []experiment.Decided) (experiment.Written, error)
	// FlagUsage receives the feature flags that SDKs have evaluated locally.
	FlagUsage *flagusage.Tracker
}

// Manager grants, renews and ends SDK leases.
type Manager struct {
	db    pgtx.DB
	store Store
	now   func() time.Time
	log   *slog.Logger

	tokens        leaseTokens
	filterMissing chan struct{} // wakes maintainFilters
}

// NewManager returns a Manager. The caller must also start [Run], which builds the filters without which no layer is granted.
func NewManager(db pgtx.DB, store Store, now func() time.Time, log *slog.Logger) *Manager {
	return &Manager{
		db: db, store: store, now: now, log: log,
		tokens: leaseTokens{renewals: map[[16]byte]*watchedRenewal{}}, filterMissing: make(chan struct{}, 1),
	}
}

// Run maintains the filters and ends the leases of revoked tokens, until ctx ends.
func Run(ctx context.Context, m *Manager) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return panics.Restart(ctx, "the maintenance of unit filters", m.maintainFilters) })
	g.Go(func() error { return panics.Restart(ctx, "the check of SDK leases", m.watchTokens) })
	return g.Wait()
}

// Write stores the assignments that SDKs made locally, even if their leases have ended.
func (m *Manager) Write(ctx context.Context, decisions []experiment.Decided) (experiment.Written, error) {
	return m.store.WriteDecisions(ctx, decisions)
}

// leasesSQL returns the unexpired leases, with the columns of leaseRow. The column holds lists the layers that a lease covers.
const leasesSQL = `
SELECT id::text, name, extract(epoch FROM length)::float8, renewed_at, ends_at, holds,
	holds && ARRAY(SELECT layer FROM lease_recall r WHERE r.ends_at > clock_timestamp()), ends_at - clock_timestamp()
FROM lease
WHERE ends_at > clock_timestamp()`

type leaseRow struct {
	experiment.Lease

	Left time.Duration // the time until the lease expires
}

func leasesOfRows(rows []leaseRow) []experiment.Lease {
	out := make([]experiment.Lease, len(rows))
	for i, r := range rows {
		out[i] = r.Lease
		out[i].RenewedAt, out[i].EndsAt = r.RenewedAt.UTC(), r.EndsAt.UTC()
	}
	return out
}

// Leases returns the active leases, sorted by name.
func (m *Manager) Leases(ctx context.Context) ([]experiment.Lease, error) {
	var found []leaseRow
	err := m.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		// After a failover, a change of the definitions extends the leases before it waits for them. Extend them here too, or
		// the list could omit a lease that looks expired but blocks such a change.
		if _, err := c.Exec(ctx, adoptLeasesSQL); err != nil {
			return err
		}
		rows, err := c.Query(ctx, leasesSQL+` ORDER BY name, id`)
		if err == nil {
			found, err = pgx.CollectRows(rows, pgx.RowToStructByPos[leaseRow])
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list SDK leases: %w", err)
	}
	return leasesOfRows(found), nil
}

// End ends the lease of an SDK that an operator knows to be dead. It returns experiment.ErrNotFound for an
// unknown ID.
func (m *Manager) End(ctx context.Context, id [16]byte) error {
	return m.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		tag, err := c.Exec(ctx, `UPDATE lease SET holds = '{}', ends_at = least(ends_at, clock_timestamp()) WHERE id = $1`, id)
		if err == nil && tag.RowsAffected() == 0 {
			return experiment.ErrNotFound
		}
		return err
	})
}
