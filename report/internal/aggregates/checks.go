package aggregates

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// sizeSQL selects a run's number of exposed units, its size (exposed units plus their events), its size at the last
// check, and the current time.
const sizeSQL = `
SELECT exposed, exposed + (SELECT coalesce(sum(counted + before_exposure), 0)::bigint FROM kept_sum WHERE run_id = $1 AND property = ''),
	(SELECT size FROM kept_check WHERE run_id = $1), clock_timestamp()
FROM (SELECT coalesce(sum(exposed), 0)::bigint AS exposed FROM kept_count WHERE run_id = $1 AND property = '') units`

// refreshChecks reruns and stores a run's checks for pre-exposure bias and for interactions with other experiments. The
// checks read raw events, so they are rerun only after the run's size has changed by more than 5 %.
func refreshChecks(ctx context.Context, v eventsql.View, e experiment.Experiment, strata analysis.Strata) error {
	var exposed, size int64
	var checkedSize *int64
	var now time.Time
	if err := v.Tx.QueryRow(ctx, sizeSQL, e.Run.ID).Scan(&exposed, &size, &checkedSize, &now); err != nil {
		return fmt.Errorf("cannot determine whether the pre-exposure and interaction checks are due: %w", err)
	}
	if checkedSize != nil && 20*max(size-*checkedSize, *checkedSize-size) <= *checkedSize {
		return nil
	}
	if _, err := v.Tx.Exec(ctx, `SET LOCAL enable_nestloop = on`); err != nil { // the sample is read by key lookups
		return err
	}
	checks, err := eventsql.NewScope(v, *e.Run, content.Settings{}, now).Stratified(strata).Check(ctx, e, exposed)
	if err != nil {
		return err
	}
	_, err = v.Tx.Exec(ctx, `
INSERT INTO kept_check (run_id, size, found) VALUES ($1, $2, coalesce($3::jsonb, 'null'))
ON CONFLICT (run_id) DO UPDATE SET size = excluded.size, found = excluded.found`, e.Run.ID, size, checks)
	return err
}

// Checks returns the latest stored results of the checks, or nil if an earlier release maintains the aggregates.
func (k *Sums) Checks(ctx context.Context) (checks *content.Checks, err error) {
	if err := k.events.Tx.QueryRow(ctx, `SELECT (SELECT found FROM kept_check WHERE run_id = $1)`, k.events.Run).Scan(&checks); err != nil {
		return nil, fmt.Errorf("read the stored results of the pre-exposure and interaction checks: %w", err)
	}
	return checks, nil
}
