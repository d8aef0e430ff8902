package archive

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/frozen"
)

func (a Archive) readRun(ctx context.Context, run int32, fill func(context.Context, eventsql.View) error) error {
	if a.ReadRun != nil {
		return a.ReadRun(ctx, run, fill)
	}
	return pgtx.ReadSnapshot(ctx, a.DB, func(ctx context.Context, tx pgx.Tx) error {
		v, err := eventsql.NewView(ctx, tx)
		if err != nil {
			return err
		}
		return fill(ctx, v)
	})
}

// freeze stores the final result of a run, after which the run's standard report no longer needs raw events.
func (a Archive) freeze(ctx context.Context, run dependentRun) error {
	var result *frozen.Result
	err := a.readRun(ctx, run.exp.Run.ID, func(ctx context.Context, v eventsql.View) (err error) {
		if err := a.rejectOlderNodes(ctx, v.Tx); err != nil {
			return err
		}
		result, err = frozen.Compute(ctx, v, run.exp, run.began)
		return err
	})
	if err != nil || result == nil {
		return err
	}
	return pgtx.Write(ctx, a.DB, func(ctx context.Context, tx pgx.Tx) error { return result.Store(ctx, tx, run.exp) })
}

// rejectOlderNodes fails during an upgrade, because an older node would report on the remaining events as if they were complete.
func (a Archive) rejectOlderNodes(ctx context.Context, tx pgx.Tx) error {
	if isUpgrading, err := frozen.HasAggregates(ctx, tx); err != nil || !isUpgrading || a.OlderNodes == nil {
		return err
	}
	if older := a.OlderNodes(); len(older) > 0 {
		return analysis.Invalid("months", "an older version of xpd may run on %s, and could not read the final results: upgrade and start every node first",
			strings.Join(older, ", "))
	}
	return nil
}

// storeAlarm stores the run's pre-exposure bias alarm, if there is one, so that the alarm survives the archiving of the
// events that caused it.
func (a Archive) storeAlarm(ctx context.Context, e experiment.Experiment) error {
	var checks *content.Checks
	err := a.readRun(ctx, e.Run.ID, func(ctx context.Context, v eventsql.View) error {
		weights, err := v.Weights(ctx, e.ID)
		if err != nil {
			return err
		}
		s := eventsql.NewScope(v, *e.Run, content.Settings{}, a.Now()).Stratified(analysis.StrataOf(e, weights))
		counts, err := s.Counts(ctx)
		if err == nil {
			checks, err = s.Check(ctx, e, analysis.CountExposed(counts))
		}
		return err
	})
	if err != nil || checks == nil {
		return err
	}
	return a.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, `INSERT INTO unlike_run SELECT $1, $2 WHERE $3 ON CONFLICT DO NOTHING`, e.Run.ID, checks.Before.P.Value, checks.Before.Alarm)
		return err
	})
}
