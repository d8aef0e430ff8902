package archive

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/frozen"
	"github.com/xpd-platform/xpd/report/internal/gaps"
	"github.com/xpd-platform/xpd/report/months"
)

// A run does not count an order from before the exposure. Without the order's first total, however, a correction during the run would
// count as a new order. The run therefore needs that total. Only the events show this need, so it is found part by part.

// correctedOrdersSQL selects the runs that need order totals of one part from before the time $3, with the time of the earliest total.
// It omits the needs that run_need already has. $4 is the tolerance for events before the exposure.
const correctedOrdersSQL = `
SELECT x.run_id, min(e.occurred_at) AS since
FROM (SELECT e.unit_key, e.occurred_at, later.occurred_at AS corrected_at FROM event e` + gaps.LaterTotalsSQL + ` AND ` + inPartSQL + ` AND e.occurred_at < $3 OFFSET 0) e
CROSS JOIN LATERAL (SELECT run_id, exposed_at FROM exposure WHERE unit_key = ANY ` + gaps.MergedKeysSQL + ` OFFSET 0) x
WHERE x.exposed_at BETWEEN e.occurred_at AND e.corrected_at + $4::interval
	AND NOT EXISTS (SELECT FROM run_need n WHERE n.run_id = x.run_id AND date_trunc('month', n.orders_since, 'UTC') <= e.occurred_at)
GROUP BY x.run_id`

// recordOrderNeeds stores which runs need the order totals in a range of blocks. A new need invalidates the preparation.
func (a Archive) recordOrderNeeds(ctx context.Context, from, to string, cutoff time.Time) error {
	return pgtx.Write(ctx, throttledWriter{a.DB}, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, plannerSettingsSQL); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `INSERT INTO run_need AS stored (run_id, orders_since)`+correctedOrdersSQL+`
ON CONFLICT (run_id) DO UPDATE SET orders_since = least(stored.orders_since, excluded.orders_since), revision = stored.revision + 1`,
			from, to, cutoff, content.DefaultTolerance)
		return err
	})
}

// describeOrderNeeds converts the result of correctedOrdersSQL.
func (a Archive) describeOrderNeeds(ctx context.Context, since map[int32]time.Time) (out []months.Need, err error) {
	if len(since) == 0 {
		return nil, nil
	}
	runs, err := a.Experiments.Experiments(ctx)
	if err == nil {
		runs, err = frozen.AllRuns(ctx, a.Past, runs)
	}
	for _, e := range runs {
		if at, ok := since[e.Run.ID]; ok {
			out = append(out, (&dependentRun{exp: e, since: gaps.NeededSince(e, at)}).describe())
		}
	}
	return out, err
}
