package tracking

import (
	"context"
	_ "embed" // for the OpenAPI document
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/internal/tracking/wire"
)

//go:embed openapi.gen.json
var openAPI []byte

const (
	requestTimeout  = 25 * time.Second
	databaseTimeout = 4 * time.Second // less than the time for which DROP DATABASE waits
	parallelReads   = 4
)

// Table returns the route that reports the state of the queues.
func Table(primary Primary, guard *access.Guard, logger *slog.Logger) route.Table {
	return route.Table{
		OpenAPI: openAPI, Guard: guard, Logger: logger, Timeout: requestTimeout,
		Routes: []route.Route{{
			Pattern: "GET /v1/tracking", ID: "getTracking", Summary: "List the databases with SQL tracking, with their backlogs and rejected rows",
			Access: route.Roles(access.RoleDBA, access.RoleExperimenter), Handler: route.NoBody(primary.readStatus),
		}},
	}
}

func (p Primary) readStatus(r *route.Request) (wire.TrackingStatus, error) {
	names, err := p.ListDatabases(r.Context())
	status := wire.TrackingStatus{Databases: make([]wire.TrackedDatabase, len(names))}
	var g errgroup.Group
	g.SetLimit(parallelReads)
	for i, name := range names {
		g.Go(func() error {
			var err error
			if status.Databases[i], err = p.measureDatabase(r.Context(), name); err != nil {
				status.Databases[i] = wire.TrackedDatabase{Name: name, Problem: err.Error()}
			}
			return nil
		})
	}
	_ = g.Wait() // The errors are in the status.
	return status, err
}

func (p Primary) measureDatabase(ctx context.Context, name string) (wire.TrackedDatabase, error) {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	conn, err := p.Connect(ctx, name)
	if err != nil {
		return wire.TrackedDatabase{}, err
	}
	defer conn.Close(ctx)
	return Measure(ctx, conn)
}
