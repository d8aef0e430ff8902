package report

import (
	"context"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/aggregates"
	"github.com/xpd-platform/xpd/report/internal/archive"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

type (
	// Writer runs a function on a read-write connection. It may run the function again if the outcome was lost.
	Writer = aggregates.Writer
	// Keeper maintains the incremental aggregates of runs whose reports would otherwise be too slow.
	Keeper = aggregates.Keeper
	// Archive moves events out of the database by month, and restores them.
	Archive = archive.Archive
	// Partitioner starts new partitions of the event table, and drops empty ones.
	Partitioner = archive.Partitioner
	// Expirer deletes the events that are older than the retention setting.
	Expirer = archive.Expirer
)

// RebuildSums requests a rebuild of an experiment's incremental aggregates. Existing breakdowns are dropped until they
// are requested again. Until the rebuild finishes, reports read raw events.
func (r *Reporter) RebuildSums(ctx context.Context, key string) error {
	e, err := r.loadRun(ctx, key, 0)
	if err != nil {
		return err
	}
	return aggregates.Rebuild(ctx, r.o.Writer, e.Run.ID)
}

// maxOutliers is the maximum number of events in one response.
const maxOutliers = 1000

// Outliers lists events whose amount or value is too large. It shares the concurrency limit and the errors of
// ReportWith.
func (r *Reporter) Outliers(ctx context.Context, q content.OutlierQuery) (out content.Outliers, err error) {
	err = r.read(ctx, func(ctx context.Context, v eventsql.View) error {
		found, err := v.Outliers(ctx, q, maxOutliers+1)
		out = content.Outliers{Events: found[:min(len(found), maxOutliers)], More: len(found) > maxOutliers}
		return err
	})
	return out, err
}
