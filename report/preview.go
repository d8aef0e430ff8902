package report

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/aggregates"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// timePerRow is the time needed to read one row for one metric, as measured by make bench-console.
const timePerRow = 3 * time.Microsecond

// Preview estimates how long a report would take, and lists the properties available for a breakdown. It does not wait
// for other reports. Errors are as in ReportWith.
func (r *Reporter) Preview(ctx context.Context, key string, s Settings) (out content.Preview, err error) {
	e, err := r.loadRun(ctx, key, s.Run)
	if err != nil {
		return out, err
	}
	var rows int64
	var attributes []string
	err = r.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		if out, err = aggregates.Preview(ctx, c, e.Run.ID, s); err != nil {
			return err
		}
		if err := c.QueryRow(ctx, eventsql.RowsSQL).Scan(&rows); err != nil {
			return err
		}
		return c.QueryRow(ctx, eventsql.PropertiesSQL).Scan(&out.Properties, &attributes)
	})
	if err != nil {
		return out, fmt.Errorf("cannot preview the report on experiment %q: %w", key, err)
	}
	for _, name := range attributes {
		if !slices.Contains(out.Properties, name) {
			out.Properties = append(out.Properties, name)
		}
	}
	passes := len(analysis.MetricsOf(e)) * (1 + s.Days)
	if s.Baseline != "" {
		passes += len(analysis.MetricsOf(e))
	}
	if s.By != "" {
		passes *= 3 // a rough factor for the extra work of a breakdown
	}
	out.Seconds = float64(rows) * float64(passes) * timePerRow.Seconds()
	return out, nil
}
