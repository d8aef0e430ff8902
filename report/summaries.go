package report

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/results"
)

// storeSummarySQL stores the summary of the run $2 if that run is the latest. It does not wait for a standby, because a summary can
// be recomputed.
const storeSummarySQL = `
INSERT INTO report_gist (experiment_id, at, gist, inputs)
SELECT id, $3, $4, $5 FROM experiment, set_config('synchronous_commit', 'local', true) WHERE key = $1 AND run_id = $2
ON CONFLICT (experiment_id) DO UPDATE SET at = excluded.at, gist = excluded.gist, inputs = excluded.inputs WHERE report_gist.at <= excluded.at`

// Gist returns the one-line summary of the report of an experiment's latest run. It also stores the summary for Gists. Errors are
// as in ReportWith.
func (r *Reporter) Gist(ctx context.Context, key string) (content.Gist, error) {
	e, err := r.loadRun(ctx, key, 0)
	if err != nil {
		return content.Gist{}, err
	}
	result, origin, err := r.getReport(ctx, key, Settings{Run: e.Run.No, Outlook: true}, results.Wait{})
	if err != nil {
		return content.Gist{}, err
	}
	g, err := r.storeSummary(ctx, e, result, origin.Inputs)
	r.addSourceTrouble(ctx, r.listSourceProblems(ctx), e, &g)
	return g, err
}

// storeSummary summarizes the standard report of e, and stores the summary with the report's inputs. It changes the report's names.
func (r *Reporter) storeSummary(ctx context.Context, e experiment.Experiment, result Report, seen []inputs.Input) (content.Gist, error) {
	content.NamesOf(e.Definition).Put(&result)
	g := result.Gist()
	if r.o.Writer == nil {
		return g, nil
	}
	newness := g.At // A summary of older data must not replace a summary of newer data.
	if result.MovedOut {
		newness = g.GeneratedAt // A final result replaces every report on raw events.
	}
	err := r.o.Writer.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, storeSummarySQL, e.Key, e.Run.ID, newness, g, seen)
		return err
	})
	if err != nil {
		return g, fmt.Errorf("cannot store the report summary of experiment %q: %w", e.Key, err)
	}
	return g, nil
}

// updateSummary is storeSummary for a report that has just been computed, and leaves the report unchanged. A failure leaves the
// earlier summary, which states its age.
func (r *Reporter) updateSummary(ctx context.Context, e experiment.Experiment, result any, seen []inputs.Input) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var clone Report
	if text, err := json.Marshal(result); err == nil && json.Unmarshal(text, &clone) == nil {
		_, _ = r.storeSummary(ctx, e, clone, seen)
	}
}

// Gists returns the latest stored summary of each experiment that has one. It computes no reports.
func (r *Reporter) Gists(ctx context.Context) (out content.Gists, err error) {
	err = r.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		rows, err := c.Query(ctx, `SELECT gist, changed_at FROM report_gist, missed_changes(inputs) ORDER BY experiment_id`)
		if err == nil {
			out.Gists, err = pgx.CollectRows(rows, scanSummary)
		}
		return err
	})
	if err == nil {
		err = r.addSourceTroubles(ctx, out.Gists)
	}
	if err != nil {
		return out, fmt.Errorf("list the report summaries: %w", err)
	}
	return out, nil
}

func scanSummary(row pgx.CollectableRow) (g content.Gist, err error) {
	var changedAt *time.Time
	if err = row.Scan(&g, &changedAt); changedAt != nil {
		g.NewerDataAt = changedAt.UTC()
	}
	return g, err
}

// isStandardReport reports whether the canonical settings s give the report that a summary describes. A recomputation ignores the stored
// interim analyses, so it gives that report only if there are none.
func (r *Reporter) isStandardReport(ctx context.Context, e experiment.Experiment, isFrozen bool, s Settings) (isStandard bool) {
	if s != (Settings{Run: s.Run, Afresh: s.Afresh}) || s.Afresh && isFrozen {
		return false
	}
	if !s.Afresh {
		return true
	}
	_ = r.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error { // After an error, the summary stays as it is.
		return c.QueryRow(ctx, `SELECT NOT EXISTS (SELECT FROM interim_analysis WHERE run_id = $1)`, e.Run.ID).Scan(&isStandard)
	})
	return isStandard
}
