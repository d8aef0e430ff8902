package report

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/archive"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/interim"
	"github.com/xpd-platform/xpd/report/internal/results"
)

type (
	// Writer runs a function on a read-write connection. It may run the function again if the outcome was lost.
	Writer = pgtx.Writer
	// Archive moves events out of the database by month, and restores them.
	Archive = archive.Archive
	// Partitioner starts new partitions of the event table, and drops empty ones.
	Partitioner = archive.Partitioner
	// Expirer deletes the events that are older than the retention setting.
	Expirer = archive.Expirer
)

// ConnectArchive returns a copy of a that computes the final results of runs in the same way as r computes reports.
func (r *Reporter) ConnectArchive(a Archive) Archive {
	a.OlderNodes = r.o.OlderNodes
	a.ReadRun = func(ctx context.Context, run int32, fill fillFunc) error {
		return (&reading{Reporter: r, run: run}).read(ctx, fill)
	}
	return a
}

// RebuildSums discards the stored results of an experiment's latest run. Unless the run is frozen, it also discards the summary
// and the interim analyses. The next report computes the analyses again.
func (r *Reporter) RebuildSums(ctx context.Context, key string) error {
	e, err := r.loadRun(ctx, key, 0)
	if err != nil || r.o.Writer == nil {
		return err
	}
	isFrozen, err := r.isFrozen(ctx, e)
	if err != nil {
		return err
	}
	return pgtx.Write(ctx, r.o.Writer, func(ctx context.Context, tx pgx.Tx) error {
		if err := results.Discard(ctx, tx, e.Run.ID); err != nil || isFrozen {
			return err
		}
		if _, err := tx.Exec(ctx, `DELETE FROM report_gist WHERE experiment_id = $1`, e.ID); err != nil {
			return err
		}
		return interim.Discard(ctx, tx, e.Run.ID)
	})
}

// maxOutliers is the maximum number of events in one response.
const maxOutliers = 1000

// Outliers lists events whose amount or value is too large. It shares the concurrency limit and the errors of
// ReportWith.
func (r *Reporter) Outliers(ctx context.Context, q content.OutlierQuery) (out content.Outliers, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.o.Timeout)
	defer cancel()
	err = (&reading{Reporter: r}).readPostgreSQL(ctx, func(ctx context.Context, v eventsql.View) error {
		found, err := v.Outliers(ctx, q, maxOutliers+1)
		out = content.Outliers{Events: found[:min(len(found), maxOutliers)], More: len(found) > maxOutliers}
		return err
	})
	return out, err
}
