package report

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/frozen"
)

// The time needed to read one row for one metric, as measured by make bench-report.
const (
	timePerRow         = time.Microsecond
	timePerRowOnEngine = 15 * time.Nanosecond
)

// Preview estimates how long a report would take, and lists the properties available for a breakdown. It does not wait
// for other reports. Errors are as in ReportWith.
func (r *Reporter) Preview(ctx context.Context, key string, s Settings) (out content.Preview, err error) {
	e, err := r.loadRun(ctx, key, s.Run)
	if err != nil {
		return out, err
	}
	job, err := r.describeJob(ctx, request{Experiment: key, Report: &s})
	if err != nil {
		return out, err
	}
	state, err := r.results.State(ctx, job)
	if err != nil {
		return out, err
	}
	isFrozen, err := r.isFrozen(ctx, e)
	if err != nil {
		return out, err
	}
	var rows int64
	var attributes []string
	err = pgtx.Read(ctx, r.o.DB, func(ctx context.Context, tx pgx.Tx) (err error) {
		if err := tx.QueryRow(ctx, eventsql.RowsSQL).Scan(&rows); err != nil {
			return err
		}
		return tx.QueryRow(ctx, eventsql.PropertiesSQL()).Scan(&out.Properties, &attributes)
	})
	if err != nil {
		return out, fmt.Errorf("cannot preview the report on experiment %q: %w", key, err)
	}
	for _, name := range attributes {
		if !slices.Contains(out.Properties, name) {
			out.Properties = append(out.Properties, name)
		}
	}
	out.Kept = !s.Afresh && state.IsStored || isFrozen && frozen.FindRawSetting(s) == ""
	out.Large, out.Asked, out.Keepable, out.Progress = state.RunHasResults || isFrozen, state.Progress != nil && !out.Kept, true, state.Progress
	passes, perRow := len(analysis.MetricsOf(e))*(1+min(s.Days, 1)), timePerRow
	if s.By != "" {
		passes += 3 // a rough estimate of the work to find each unit's segment
	}
	if r.copy.Status().Problem == nil {
		perRow = timePerRowOnEngine
	}
	out.Seconds = float64(rows) * float64(passes) * perRow.Seconds()
	return out, nil
}
