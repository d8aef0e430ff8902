package daemon

import (
	"context"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/drain"
	clusterapi "github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/internal/tracking"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

func (d *daemon) trackingPrimary() tracking.Primary {
	return tracking.Primary{DB: d.database, Config: d.database.primaryConfig}
}

// refreshingPostgres notifies the drainer after pgctl apply, which can add the first database with tracking.
type refreshingPostgres struct {
	clusterapi.LocalPostgres

	drainer *drain.Drainer
}

func (p refreshingPostgres) ReconcileObjects(ctx context.Context, run spec.Run) spec.Plan {
	defer p.drainer.Refresh()
	return p.LocalPostgres.ReconcileObjects(ctx, run)
}
