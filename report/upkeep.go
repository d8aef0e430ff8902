package report

import (
	"context"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/archive"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/kept"
)

type (
	// Writer runs work that writes, again if its answer was lost.
	Writer = kept.Writer
	// Keeper keeps up the sums of runs whose reports would take too long.
	Keeper = kept.Keeper
	// Archive moves events out of the database by month, and back.
	Archive = archive.Archive
)

// RebuildSums has the kept sums of an experiment worked out anew, by the breakdowns that are asked
// for from now on. Until then its reports read the events.
func (r *Reporter) RebuildSums(ctx context.Context, key string) error {
	e, err := r.withRun(ctx, key, 0)
	if err != nil {
		return err
	}
	return kept.Rebuild(ctx, r.o.Writer, e.Run.ID)
}

// maxOutliers bounds one answer.
const maxOutliers = 1000

// Outliers lists events with too large a number. It takes its turn among the reports, and
// returns their errors.
func (r *Reporter) Outliers(ctx context.Context, q content.OutlierQuery) (out content.Outliers, err error) {
	err = r.read(ctx, func(ctx context.Context, v eventsql.View) error {
		found, err := v.Outliers(ctx, q, maxOutliers+1)
		out = content.Outliers{Events: found[:min(len(found), maxOutliers)], More: len(found) > maxOutliers}
		return err
	})
	return out, err
}
