package archive

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/frozen"
	"github.com/xpd-platform/xpd/report/months"
)

// dependentRun is a run whose report needs raw events from the time since on.
type dependentRun struct {
	exp   experiment.Experiment
	began time.Time // the run's start, or its first assignment if that is earlier
	since time.Time // the time of the earliest events that the report needs
}

func (run dependentRun) name() string {
	if run.exp.Run.Superseded {
		return fmt.Sprintf("%s (run %d)", run.exp.Key, run.exp.Run.No)
	}
	return run.exp.Key
}

// requiredAction returns what a user must do before the run's events can be archived, or "" if the run has stopped.
// Callers put the experiment's name in front of the text.
func (run dependentRun) requiredAction() string {
	if !run.exp.Run.StoppedAt.IsZero() {
		return ""
	}
	return fmt.Sprintf("is %s: stop the experiment, or archive only the months before %s", run.exp.State, months.Name(run.since))
}

const firstAssignmentsSQL = `SELECT run_id, min(assigned_at) FROM assignment GROUP BY run_id`

// startOfRun returns when e's run began. first has the result of firstAssignmentsSQL, because imported assignments may precede
// the run's start.
func startOfRun(e experiment.Experiment, first map[int32]time.Time) time.Time {
	if at, ok := first[e.Run.ID]; ok && at.Before(e.Run.StartedAt) {
		return at
	}
	return e.Run.StartedAt
}

// findDependentRuns returns the runs that still need events from before cutoff, ordered by experiment key.
// preExposureOnly has the runs for which only the check for pre-exposure bias needs such events.
func (a Archive) findDependentRuns(ctx context.Context, cutoff time.Time) (out, preExposureOnly []dependentRun, err error) {
	experiments, err := a.Experiments.Experiments(ctx)
	if err != nil {
		return nil, nil, err
	}
	if experiments, err = frozen.AllRuns(ctx, a.Past, experiments); err != nil {
		return nil, nil, err
	}
	err = a.read(ctx, func(ctx context.Context, tx pgx.Tx) error {
		out, preExposureOnly = nil, nil
		first, err := collectRunTimes(tx.Query(ctx, firstAssignmentsSQL))
		if err != nil {
			return err
		}
		for _, e := range experiments {
			run := dependentRun{exp: e, began: startOfRun(e, first)}
			run.since = frozen.NeededSince(e, run.began)
			if !run.since.Before(cutoff) && run.began.AddDate(0, 0, -content.BeforeDays).Before(cutoff) {
				preExposureOnly = append(preExposureOnly, run)
			}
			if allowed, err := run.allowsArchiving(ctx, tx, cutoff); err != nil {
				return err
			} else if !allowed {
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

// allowsArchiving reports whether the run no longer needs the events from before cutoff.
func (run dependentRun) allowsArchiving(ctx context.Context, tx pgx.Tx, cutoff time.Time) (bool, error) {
	if !run.since.Before(cutoff) {
		return true, nil
	}
	if run.exp.Run.StoppedAt.IsZero() {
		return false, nil
	}
	if frozen.IsClosed(run.exp) { // an earlier release may have archived some of the run's events, and the rest cannot give a valid result
		if archived, err := frozen.HasArchivedEvents(ctx, tx, run.exp, run.began); archived || err != nil {
			return archived, err
		}
	}
	return frozen.IsFrozen(ctx, tx, run.exp, run.began)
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

// Prepare saves the final results of stopped runs that need the events of the named months, for as many runs as fit
// into its time budget. Once no run is left, it allows Remove for those months. If a run that has not stopped needs the
// events, Prepare returns an *experiment.InvalidError.
func (a Archive) Prepare(ctx context.Context, names []string) (months.Prepared, error) {
	started := a.Now()
	cutoff, err := a.endOfMonths(names)
	if err != nil {
		return months.Prepared{}, err
	}
	runs, preExposureOnly, err := a.findDependentRuns(ctx, cutoff)
	if err != nil {
		return months.Prepared{}, err
	}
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
		if out.Left--; out.Left > 0 && a.Now().Sub(started) > prepareBudget {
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
INSERT INTO moved_month (month, opened, events, checksum) SELECT name, now(), 0, 0 FROM unnest($1::text[]) name
ON CONFLICT (month) DO UPDATE SET opened = excluded.opened`, names)
		return err
	})
	if err != nil {
		return months.Prepared{}, fmt.Errorf("cannot mark the months %v as ready for archiving: %w", names, err)
	}
	return out, nil
}
