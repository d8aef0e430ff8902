// Package drain stores the events, orders, exposures and merges that applications have queued with the functions of the schema xpd.
// docs/internals/decisions/sql-tracking.md explains the design.
package drain

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/internal/tracking"
)

// Store stores data durably, and ignores data that it already has.
type Store interface {
	Record(ctx context.Context, events []experiment.Event) ([]experiment.EventResult, error)
	RecordOrderVersions(ctx context.Context, versions []experiment.OrderVersion) (reusedIDs []string, err error)
	Expose(ctx context.Context, u experiment.Unit, requests []experiment.ExposureRequest) ([]experiment.ExposureResult, error)
	AliasAt(ctx context.Context, from, to experiment.Unit, at time.Time) error
}

// Options configures a Drainer.
type Options struct {
	Primary  tracking.Primary
	Store    Store
	Logger   *slog.Logger
	Registry prometheus.Registerer
}

// Drainer runs one worker for each database that has tracking.
type Drainer struct {
	Options

	metrics metrics
	workers task.Workers[string, string]
	isKnown atomic.Bool // the workers match the list of databases
	health  sync.Map    // the latest health of each database, by name
}

// New returns a Drainer and registers its metrics.
func New(o Options) *Drainer { return &Drainer{Options: o, metrics: newMetrics(o.Registry)} }

// Task returns the background task.
func (d *Drainer) Task() task.Task {
	return task.Task{
		Name: "tracking", Step: d.syncWorkers, Findings: d.listFindings,
		Stop: func() { d.workers.StopAll(); d.Refresh() },
	}
}

// Refresh makes the next step read the list of databases. Call Refresh after the list may have changed, because a Drainer
// without workers sends no queries.
func (d *Drainer) Refresh() { d.isKnown.Store(false) }

func (d *Drainer) syncWorkers(ctx context.Context) error {
	if d.isKnown.Swap(true) && d.workers.Len() == 0 {
		return nil
	}
	names, err := d.Primary.ListDatabases(ctx)
	if err != nil {
		d.Refresh()
		return err
	}
	d.workers.RemoveFinished()
	d.workers.StopUnless(func(name string) bool { return slices.Contains(names, name) })
	for _, name := range names {
		if _, isRunning := d.workers.Get(name); !isRunning {
			d.workers.Start(ctx, name, name, (&worker{drainer: d, queue: queue{primary: d.Primary, database: name}}).run)
		}
	}
	return nil
}
