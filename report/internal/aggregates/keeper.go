package aggregates

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// Writer runs a function on a read-write connection. It may run the function again if the outcome of an attempt is
// unknown.
type Writer interface {
	Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error
}

// Keeper maintains the incremental aggregates of runs whose reports would otherwise be too slow. After any change to a
// unit, it recomputes the unit's totals and applies the difference to the aggregates. The result therefore does not
// depend on the order of changes, on duplicates, or on interruptions.
type Keeper struct {
	DB          Writer
	Experiments interface {
		Experiments(ctx context.Context) ([]experiment.Experiment, error)
	}
	Past   VersionHistory // provides earlier versions of experiments; if nil, a run's aggregates are dropped when the next run starts
	Here   func() bool    // reports whether this node is the primary; only Run needs it
	Every  time.Duration  // the interval between two updates
	Logger *slog.Logger
	Now    func() time.Time // decides when interim analyses are due; nil means time.Now
}

// Task returns the background task that maintains the incremental aggregates.
func (k Keeper) Task() task.Task {
	return task.Task{Name: "aggregates", Interval: k.Every, Throttled: true, Step: k.Step}
}

// Run runs the task by itself until ctx ends.
func (k Keeper) Run(ctx context.Context) error { return task.Run(ctx, k.Task(), k.Here, k.Logger) }

// Step brings all aggregates up to date. After a large import this takes many transactions. Between them, Step reloads
// the list of requested runs, so that a newly requested run does not have to wait.
func (k Keeper) Step(ctx context.Context) error {
	for sizer := newBatchSizer(); ; {
		runs, current, err := k.prepareRuns(ctx)
		if err != nil || runs == nil {
			return err
		}
		batchSize, began := sizer.size(throttle.IsLimited(ctx)), time.Now()
		more, err := k.catchUp(ctx, runs, current, batchSize)
		if err != nil {
			return fmt.Errorf("cannot update the incremental aggregates with recent changes: %w", err)
		}
		if !more {
			return nil
		}
		sizer.recordBatch(batchSize, time.Since(began))
		if now := time.Now(); sizer.isWindowOver(now) {
			queued, err := countQueued(ctx, k.DB)
			if err != nil {
				return fmt.Errorf("cannot count the changes that wait for the incremental aggregates: %w", err)
			}
			sizer.startWindow(now, queued)
		}
		if err := throttle.Yield(ctx); err != nil {
			return err
		}
	}
}

// prepareRuns returns the runs to maintain, and the current experiments by run ID. It first stores the final aggregates
// of the runs that are archived or superseded, and rebuilds outdated aggregates.
func (k Keeper) prepareRuns(ctx context.Context) (runs map[int32]trackedRun, current map[int32]experiment.Experiment, err error) {
	if runs, err = k.listRuns(ctx); err != nil || len(runs) == 0 {
		return nil, nil, err
	}
	experiments, err := k.Experiments.Experiments(ctx)
	if err != nil {
		return nil, nil, err
	}
	current = map[int32]experiment.Experiment{}
	for _, e := range experiments {
		if e.Run != nil && e.State != experiment.StateArchived {
			current[e.Run.ID] = e
		}
	}
	for _, run := range slices.Sorted(maps.Keys(runs)) {
		e, ok := current[run]
		if !ok {
			if err := k.retireRun(ctx, run, experiments); err != nil {
				return nil, nil, fmt.Errorf("cannot store the final aggregates of an archived or superseded run: %w", err)
			}
			delete(runs, run)
		} else if runs[run], err = k.rebuildIfOutdated(ctx, e, runs[run]); err != nil {
			return nil, nil, fmt.Errorf("cannot build the incremental aggregates of experiment %q: %w", e.Key, err)
		}
	}
	return runs, current, nil
}

// rebuildIfOutdated stores a run's due interim analyses, and rebuilds its aggregates if their stored spec differs from
// the spec that is needed now. A spec describes the metrics and the breakdown for which aggregates were computed. The result is
// run with its current spec and strata.
func (k Keeper) rebuildIfOutdated(ctx context.Context, e experiment.Experiment, run trackedRun) (trackedRun, error) {
	stored, err := parseSpec(run.spec)
	if err != nil {
		return run, err
	}
	run.Look = stored.legacyAnalysis(e)
	var want string
	err = k.inLockedTx(ctx, func(ctx context.Context, _ pgx.Tx, state txState) error {
		weights, err := state.Weights(ctx, e.ID)
		if err != nil {
			return err
		}
		run.Strata = analysis.StrataOf(e, weights)
		if want, err = newSpec(e, run.breakdown).encode(); err != nil {
			return err
		}
		return k.storeDueAnalyses(ctx, newAggregator(e, run.breakdown, state.View).events, e, run.spec == want)
	})
	if err != nil || run.spec == want {
		return run, err
	}
	if err := k.buildAggregates(ctx, e, run.breakdown, want); err != nil {
		return run, err
	}
	k.Logger.InfoContext(ctx, "built the incremental aggregates of an experiment", "experiment", e.Key)
	run.spec = want
	return run, nil
}

// storeDueAnalyses stores the due interim analyses of a run with a group sequential test. hasCounts is true if the
// aggregates already have the run's unit counts.
func (k Keeper) storeDueAnalyses(ctx context.Context, events eventsql.Scope, e experiment.Experiment, hasCounts bool) error {
	known, err := readInterimAnalyses(ctx, events.Tx, e)
	if err != nil || e.PlannedUnits == 0 {
		return err
	}
	now := time.Now()
	if k.Now != nil {
		now = k.Now()
	}
	if hasCounts {
		counts, err := (&Sums{events: events}).Counts(ctx)
		if err != nil || !isAnalysisDue(e, known, counts, now) {
			return err
		}
	}
	return refreshInterimAnalyses(ctx, events, e, known, now)
}

// trackedRun is a run with incremental aggregates: their stored spec, and the breakdown that is requested.
type trackedRun struct {
	spec      string // the encoded aggregateSpec; empty until the aggregates have been built
	breakdown        // the dimensions, such as event properties, by which the aggregates are grouped
}

// runsSQL lists the runs whose aggregates are not frozen, with the encoded aggregateSpec (the column scope) and the requested
// properties and days of the breakdown.
const runsSQL = `
SELECT run_id, scope, coalesce(array_agg(DISTINCT property) FILTER (WHERE property <> ''), '{}'), coalesce(max(days), 0)
FROM kept_run
LEFT JOIN kept_breakdown USING (run_id)
WHERE NOT frozen
GROUP BY run_id`

func (k Keeper) listRuns(ctx context.Context) (map[int32]trackedRun, error) {
	var runs map[int32]trackedRun
	err := k.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		runs = map[int32]trackedRun{}
		rows, err := c.Query(ctx, runsSQL)
		if err != nil {
			return err
		}
		type runRow struct {
			Run   int32
			Scope string
			By    []string
			Days  int
		}
		listed, err := pgx.CollectRows(rows, pgx.RowToStructByPos[runRow])
		for _, f := range listed {
			runs[f.Run] = trackedRun{f.Scope, breakdown{By: f.By, Days: f.Days}}
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the runs with incremental aggregates: %w", err)
	}
	return runs, nil
}

// beginSQL takes the lock that serializes all changes to the aggregates. Commits do not wait for a standby, because
// aggregates can be recomputed.
const beginSQL = `
SELECT pg_advisory_xact_lock(` + dblock.Aggregates + `), set_config('synchronous_commit', 'local', true), set_config('work_mem', '64MB', true),
	set_config('plan_cache_mode', 'force_custom_plan', true)`

// txState is the state that a transaction reads after it has taken the lock.
type txState struct {
	eventsql.View

	frozen []int32 // IDs of the runs whose aggregates are final (see Freeze); a run may have been frozen since the runs were listed
}

// lockAndReadState takes the aggregates lock in tx, applies the settings of beginSQL, and returns the state under that lock.
func lockAndReadState(ctx context.Context, tx pgx.Tx) (state txState, err error) {
	state.Tx = tx
	if _, err := tx.Exec(ctx, beginSQL); err != nil {
		return state, err
	}
	err = tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM alias), ARRAY(SELECT run_id FROM kept_run WHERE frozen)`).Scan(&state.Aliased, &state.frozen)
	return state, err
}

// inLockedTx runs fn in a new transaction that holds the aggregates lock.
func (k Keeper) inLockedTx(ctx context.Context, fn func(ctx context.Context, tx pgx.Tx, state txState) error) error {
	return pgtx.Write(ctx, k.DB, func(ctx context.Context, tx pgx.Tx) error {
		state, err := lockAndReadState(ctx, tx)
		if err != nil {
			return err
		}
		return fn(ctx, tx, state)
	})
}

// retireRun freezes the aggregates of a run that is archived or superseded, so that they need no more maintenance. It
// drops the aggregates of a run that it cannot find.
func (k Keeper) retireRun(ctx context.Context, run int32, experiments []experiment.Experiment) error {
	runs, err := AllRuns(ctx, k.Past, experiments)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(runs, func(e experiment.Experiment) bool { return e.Run.ID == run }); i >= 0 {
		return Freeze(ctx, k.DB, runs[i], runs[i].Run.StartedAt)
	}
	return k.dropRun(ctx, run)
}

// dropRun deletes a run's aggregates and its registration, unless the aggregates are frozen.
func (k Keeper) dropRun(ctx context.Context, run int32) error {
	return k.inLockedTx(ctx, func(ctx context.Context, tx pgx.Tx, state txState) error {
		if slices.Contains(state.frozen, run) {
			return nil
		}
		return deleteAggregates(ctx, tx, run, "kept_run", "kept_breakdown")
	})
}

// deleteAggregates deletes the aggregates of a run, and the run's rows in extraTables.
func deleteAggregates(ctx context.Context, tx pgx.Tx, run int32, extraTables ...string) error {
	for _, table := range append(extraTables, "kept_unit", "kept_total", "kept_count", "kept_sum", "kept_check") {
		if _, err := tx.Exec(ctx, `DELETE FROM `+table+` WHERE run_id = $1`, run); err != nil {
			return err
		}
	}
	return nil
}

// buildAggregates computes all aggregates of a run from raw events, and stores encodedSpec as their description.
func (k Keeper) buildAggregates(ctx context.Context, e experiment.Experiment, dimensions breakdown, encodedSpec string) error {
	if err := k.waitForOpenTransactions(ctx); err != nil {
		return err
	}
	return k.inLockedTx(ctx, func(ctx context.Context, tx pgx.Tx, state txState) error {
		if slices.Contains(state.frozen, e.Run.ID) {
			return nil
		}
		var through time.Time
		if err := tx.QueryRow(ctx, `SELECT clock_timestamp()`).Scan(&through); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, discardTouchedSQL, e.Run.ID); err != nil {
			return err
		}
		if err := newAggregator(e, dimensions, state.View).rebuildAll(ctx); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `ANALYZE kept_unit, kept_total`); err != nil { // autovacuum would do this only up to a minute later
			return err
		}
		if err := refreshChecks(ctx, state.View, e, dimensions.Strata); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `UPDATE kept_run SET scope = $2, through = $3 WHERE run_id = $1`, e.Run.ID, encodedSpec, through)
		return err
	})
}

// waitForOpenTransactions waits for the transactions that are in progress to end. They may have started before the run
// was registered, in which case their writes are not recorded in the table "touched", which queues the changed units.
func (k Keeper) waitForOpenTransactions(ctx context.Context) error {
	var nextXID string
	return poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (ended bool, err error) {
		err = k.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
			if nextXID == "" {
				return c.QueryRow(ctx, `SELECT pg_snapshot_xmax(pg_current_snapshot())::text`).Scan(&nextXID)
			}
			return c.QueryRow(ctx, `SELECT pg_snapshot_xmin(pg_current_snapshot()) >= $1::text::xid8`, nextXID).Scan(&ended)
		})
		return ended, err
	})
}

// catchUp updates the aggregates for one batch of units whose data changed. It reports whether more changes are waiting.
// current has the experiment of each run. After the last batch, catchUp also refreshes the checks and calls markCaughtUp.
func (k Keeper) catchUp(ctx context.Context, runs map[int32]trackedRun, current map[int32]experiment.Experiment, batchSize int) (more bool, err error) {
	err = k.inLockedTxAtOffset(ctx, func(ctx context.Context, tx pgx.Tx, state txState) error {
		var through time.Time
		if err := tx.QueryRow(ctx, `SELECT now()`).Scan(&through); err != nil {
			return err
		}
		if err := checkRunsUnchanged(ctx, tx, runs); err != nil {
			return err
		}
		touched, n, err := takeTouched(ctx, tx, batchSize)
		if err != nil {
			return err
		}
		more = n >= batchSize
		for _, run := range slices.Sorted(maps.Keys(runs)) {
			if slices.Contains(state.frozen, run) {
				continue
			}
			err := newAggregator(current[run], runs[run].breakdown, state.View).update(ctx, touched)
			if err == nil && n > 0 && !more {
				err = refreshChecks(ctx, state.View, current[run], runs[run].Strata)
			}
			if err != nil {
				return fmt.Errorf("experiment %q: %w", current[run].Key, err)
			}
		}
		if more {
			return nil
		}
		return markCaughtUp(ctx, tx, through, state)
	})
	return more, err
}

// markCaughtUp records that the aggregates include everything that was committed before through.
func markCaughtUp(ctx context.Context, tx pgx.Tx, through time.Time, state txState) error {
	if _, err := tx.Exec(ctx, `UPDATE kept_run SET through = $1 WHERE scope <> '' AND NOT frozen`, through); err != nil {
		return err
	}
	return storeOffset(ctx, tx, through, state.Offset)
}

// checkRunsUnchanged fails if another node has built aggregates that are not in runs. Those aggregates would miss the
// changes that this transaction removes from the touched table.
func checkRunsUnchanged(ctx context.Context, tx pgx.Tx, runs map[int32]trackedRun) error {
	ids, scopes := make([]int32, 0, len(runs)), make([]string, 0, len(runs))
	for id, l := range runs {
		ids, scopes = append(ids, id), append(scopes, l.spec)
	}
	var hasUnlistedRun bool
	err := tx.QueryRow(ctx, `
SELECT EXISTS (SELECT run_id, scope FROM kept_run WHERE scope <> '' AND NOT frozen EXCEPT SELECT * FROM unnest($1::integer[], $2::text[]))`,
		ids, scopes).Scan(&hasUnlistedRun)
	if err == nil && hasUnlistedRun {
		err = errors.New("another node has built incremental aggregates since this node listed the runs")
	}
	return err
}
