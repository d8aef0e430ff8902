package report

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/report/content"
)

// storeSummarySQL does not wait for a standby, because a summary can be recomputed.
const storeSummarySQL = `
INSERT INTO report_gist (experiment_id, at, gist)
SELECT id, $2, $3 FROM experiment, set_config('synchronous_commit', 'local', true) WHERE key = $1
ON CONFLICT (experiment_id) DO UPDATE SET at = excluded.at, gist = excluded.gist WHERE report_gist.at <= excluded.at`

// Gist computes the report of an experiment's latest run, and returns its one-line summary. It also stores the summary
// for Gists. Errors are as in ReportWith.
func (r *Reporter) Gist(ctx context.Context, key string) (content.Gist, error) {
	e, err := r.loadRun(ctx, key, 0)
	if err != nil {
		return content.Gist{}, err
	}
	result, err := r.ReportWith(ctx, key, Settings{Outlook: true})
	if err != nil {
		return content.Gist{}, err
	}
	content.NamesOf(e.Definition).Put(&result)
	g := result.Gist()
	if r.o.Writer == nil {
		return g, nil
	}
	err = r.o.Writer.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, storeSummarySQL, key, g.At, g)
		return err
	})
	if err != nil {
		return g, fmt.Errorf("cannot store the report summary of experiment %q: %w", key, err)
	}
	return g, nil
}

// Gists returns the latest stored summary of each experiment that has one. It computes no reports.
func (r *Reporter) Gists(ctx context.Context) (out content.Gists, err error) {
	err = r.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		rows, err := c.Query(ctx, `SELECT gist FROM report_gist ORDER BY experiment_id`)
		if err == nil {
			out.Gists, err = pgx.CollectRows(rows, pgx.RowTo[content.Gist])
		}
		return err
	})
	if err != nil {
		return out, fmt.Errorf("list the report summaries: %w", err)
	}
	return out, nil
}
