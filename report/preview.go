package report

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/kept"
)

// eachRow is what it takes to read one for one metric, as make bench-console measures it.
const eachRow = 3 * time.Microsecond

// Preview says at once how long a report would take, and what it can be broken down by. It waits
// for no other report, and returns the errors of ReportWith.
func (r *Reporter) Preview(ctx context.Context, key string, s Settings) (out content.Preview, err error) {
	e, err := r.withRun(ctx, key, s.Run)
	if err != nil {
		return out, err
	}
	var rows int64
	var fed []string
	err = r.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		if out, err = kept.Preview(ctx, c, e.Run.ID, s); err != nil {
			return err
		}
		if err := c.QueryRow(ctx, eventsql.RowsSQL).Scan(&rows); err != nil {
			return err
		}
		return c.QueryRow(ctx, eventsql.PropertiesSQL).Scan(&out.Properties, &fed)
	})
	if err != nil {
		return out, fmt.Errorf("preview the report on experiment %q: %w", key, err)
	}
	for _, name := range fed {
		if !slices.Contains(out.Properties, name) {
			out.Properties = append(out.Properties, name)
		}
	}
	passes := len(analysis.MetricsOf(e)) * (1 + s.Days)
	if s.By != "" {
		passes *= 3
	}
	out.Seconds = float64(rows) * float64(passes) * eachRow.Seconds()
	return out, nil
}
