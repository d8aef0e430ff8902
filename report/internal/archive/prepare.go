package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/frozen"
	"github.com/xpd-platform/xpd/report/internal/gaps"
	"github.com/xpd-platform/xpd/report/months"
)

// dependentRun is a run whose report needs raw events from the time since on.
type dependentRun struct {
	exp   experiment.Experiment
	began time.Time // the run's start, or its first assignment or corrected order if that is earlier
	since time.Time // the time of the earliest events that the report needs

	isPrepared bool // An earlier call of the current preparation has stored the final result.
}

func (run *dependentRun) name() string {
	if run.exp.Run.Superseded {
		return fmt.Sprintf("%s (run %d)", run.exp.Key, run.exp.Run.No)
	}
	return run.exp.Key
}

func (run *dependentRun) describe() months.Need {
	return months.Need{Experiment: run.name(), Since: run.since.UTC(), Until: run.exp.Run.StoppedAt.UTC(), Do: run.requiredAction()}
}

// requiredAction returns what a user must do before the run's events can be archived, or "" if the run has stopped.
// Callers put the experiment's name in front of the text.
func (run *dependentRun) requiredAction() string {
	if !run.exp.Run.StoppedAt.IsZero() {
		return ""
	}
	return fmt.Sprintf("is %s: stop the experiment, or archive only the months before %s", run.exp.State, months.Name(run.since))
}

const earliestDataSQL = `
SELECT run_id, least(first, orders_since) FROM (SELECT run_id, min(assigned_at) AS first FROM assignment GROUP BY run_id) a LEFT JOIN run_need USING (run_id)`

// startOfRun returns when e's run began. first has the result of earliestDataSQL, because imported assignments and
// corrected orders may precede the run's start.
func startOfRun(e experiment.Experiment, first map[int32]time.Time) time.Time {
	if at, ok := first[e.Run.ID]; ok && at.Before(e.Run.StartedAt) {
		return at
	}
	return e.Run.StartedAt
}

// findDependentRuns returns the runs that still need events between from and cutoff, ordered by experiment key.
// preExposureOnly has the runs for which only the check for pre-exposure bias needs such events.
func (a Archive) findDependentRuns(ctx context.Context, from, cutoff time.Time) (out, preExposureOnly []dependentRun, err error) {
	experiments, err := a.Experiments.Experiments(ctx)
	if err != nil {
		return nil, nil, err
	}
	if experiments, err = frozen.AllRuns(ctx, a.Past, experiments); err != nil {
		return nil, nil, err
	}
	err = a.read(ctx, func(ctx context.Context, tx pgx.Tx) error {
		out, preExposureOnly = nil, nil
		first, err := collectRunTimes(tx.Query(ctx, earliestDataSQL))
		if err != nil {
			return err
		}
		v, err := eventsql.NewView(ctx, tx)
		if err != nil {
			return err
		}
		for _, e := range experiments {
			run := dependentRun{exp: e, began: startOfRun(e, first)}
			run.since = gaps.NeededSince(e, run.began)
			if !run.since.Before(cutoff) && run.began.AddDate(0, 0, -content.BeforeDays).Before(cutoff) {
				preExposureOnly = append(preExposureOnly, run)
			}
			if isNeeded, err := run.checkNeed(ctx, v, from, cutoff); err != nil {
				return err
			} else if isNeeded {
				out = append(out, run)
			}
		}
		return nil
	})
	if err != nil {
		return nil, nil, fmt.Errorf("cannot find the experiments that still need the events: %w", err)
	}
	return out, preExposureOnly, nil
}

// isRecentSQL reports whether the time $1 is within the current preparation, which began after the previous preparation had finished.
const isRecentSQL = `SELECT $1 > greatest(max(opened), now() - interval '1 hour') FROM moved_month`

// checkNeed reports whether the run's report still depends on the events between from and cutoff. It also sets run.isPrepared.
func (run *dependentRun) checkNeed(ctx context.Context, v eventsql.View, from, cutoff time.Time) (bool, error) {
	if stop := run.exp.Run.StoppedAt; stop.Before(from) || stop.IsZero() {
		return stop.IsZero() && run.since.Before(cutoff), nil
	}
	final, err := frozen.Load(ctx, v, run.exp)
	if err != nil || final == nil {
		return run.since.Before(cutoff), err
	}
	// A removal would put an outdated final result in force again, even if the current metrics no longer need the events.
	if !run.since.Before(cutoff) && !final.Since.Before(cutoff) {
		return false, nil
	}
	missing, err := gaps.ReadForRun(ctx, v.Tx, *run.exp.Run)
	if err != nil || final.IsInForce(run.exp, missing) {
		return false, err
	}
	revision, err := frozen.ReadRevision(ctx, v.Tx, run.exp)
	if err == nil && final.Revision == revision {
		err = v.Tx.QueryRow(ctx, isRecentSQL, final.Through).Scan(&run.isPrepared)
	}
	return true, err
}

// collectRunTimes reads a run ID and a time from each row, and returns the times by run ID.
func collectRunTimes(rows pgx.Rows, err error) (map[int32]time.Time, error) {
	if err != nil {
		return nil, err
	}
	out := map[int32]time.Time{}
	var run int32
	var at time.Time
	_, err = pgx.ForEachRow(rows, []any{&run, &at}, func() error {
		out[run] = at
		return nil
	})
	return out, err
}

// revisionSQL increases with every change that can make a run need other events or another final result.
const revisionSQL = `((SELECT coalesce(sum(version), 0) FROM experiment) + (SELECT coalesce(sum(revision), 0) FROM run_need))::bigint`

// prepareAll calls Prepare until no run is left.
func (a Archive) prepareAll(ctx context.Context, names []string) error {
	for {
		if result, err := a.Prepare(ctx, names); err != nil || result.Left == 0 {
			return err
		}
	}
}

// Prepare saves the final results of stopped runs that need the events of the named months, for as many runs as fit
// into its time budget. Once no run is left, it allows Remove for those months. If a run that has not stopped needs the
// events, Prepare returns an *experiment.InvalidError.
func (a Archive) Prepare(ctx context.Context, names []string) (months.Prepared, error) {
	started := a.Now()
	cutoff, err := a.endOfMonths(names)
	if err != nil {
		return months.Prepared{}, err
	}
	var revision int64
	if err := a.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT `+revisionSQL).Scan(&revision)
	}); err != nil {
		return months.Prepared{}, fmt.Errorf("read the revision of the experiments: %w", err)
	}
	from, _ := months.Parse(slices.Min(names)) // endOfMonths has validated the names.
	runs, preExposureOnly, err := a.findDependentRuns(ctx, from, cutoff)
	if err != nil {
		return months.Prepared{}, err
	}
	runs = slices.DeleteFunc(runs, func(run dependentRun) bool { return run.isPrepared })
	for _, run := range runs {
		if action := run.requiredAction(); action != "" {
			return months.Prepared{}, &experiment.InvalidError{Field: "months", Reason: fmt.Sprintf("experiment %q needs the events, and %s", run.exp.Key, action)}
		}
	}
	out := months.Prepared{Kept: []string{}, Left: len(runs)}
	for _, run := range runs {
		if err := a.freeze(ctx, run); err != nil {
			return months.Prepared{}, fmt.Errorf("cannot save the final results of experiment %q: %w", run.exp.Key, err)
		}
		out.Kept = append(out.Kept, run.name())
		if out.Left--; out.Left > 0 && a.Now().Sub(started) > stepBudget {
			return out, nil
		}
	}
	for _, run := range preExposureOnly {
		if err := a.storeAlarm(ctx, run.exp); err != nil {
			return months.Prepared{}, fmt.Errorf("cannot check experiment %q for pre-exposure bias: %w", run.exp.Key, err)
		}
	}
	err = a.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, `
INSERT INTO moved_month (month, opened, events, checksum, prepared_for) SELECT name, now(), 0, 0, $2 FROM unnest($1::text[]) name
ON CONFLICT (month) DO UPDATE SET opened = excluded.opened, prepared_for = excluded.prepared_for`, names, revision)
		return err
	})
	if err != nil {
		return months.Prepared{}, fmt.Errorf("cannot mark the months %v as ready for archiving: %w", names, err)
	}
	return out, nil
}
