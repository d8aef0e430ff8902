// Package archive moves old events out of the database, and restores them. It also maintains the partitions of the event
// table, and applies the retention setting.
package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/frozen"
	"github.com/xpd-platform/xpd/report/months"
)

// Archive moves events out of the database by month, and restores them. DB, Experiments and Now are required.
//
// Archive works on one part (a range of blocks) of the event table at a time, and keeps no state about its callers, so
// each step can be repeated on any node. Events are removed from a part only if the caller's checksums match all of
// them, so an event that arrived in the meantime is never lost.
type Archive struct {
	DB interface {
		Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error
		pgtx.Writer
	}
	Experiments interface {
		Experiments(ctx context.Context) ([]experiment.Experiment, error)
	}
	Past frozen.VersionHistory // provides earlier versions of experiments; if nil, only the latest run of each experiment keeps its results
	Now  func() time.Time

	// ReadRun calls fill with a snapshot for the reports of a run. If it is nil, the primary computes the final results.
	ReadRun func(ctx context.Context, run int32, fill func(context.Context, eventsql.View) error) error
	// OlderNodes lists the nodes that may run a release that cannot read this release's final results. It may be nil.
	OlderNodes func() []string
}

const (
	prepareBudget   = 10 * time.Second     // after this time, a call of Prepare saves the final results of no further runs
	prepareValidity = "1 day"              // after this interval, Prepare must verify again that no report needs the events
	partBlocks      = 256                  // 2 MB
	maxPart         = 1<<32/partBlocks - 2 // the last part whose end fits into a 32-bit block number
)

// Plan returns the work that is needed before the events that precede the given month can be archived.
func (a Archive) Plan(ctx context.Context, before string) (months.Plan, error) {
	cutoff, err := a.parseCutoff("before", before)
	if err != nil {
		return months.Plan{}, err
	}
	runs, _, err := a.findDependentRuns(ctx, cutoff)
	if err != nil {
		return months.Plan{}, err
	}
	out := months.Plan{Experiments: []months.Need{}}
	for _, run := range runs {
		out.Experiments = append(out.Experiments, months.Need{Experiment: run.name(), Since: run.since.UTC(), Do: run.requiredAction()})
	}
	err = a.read(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, countPartsSQL, partBlocks).Scan(&out.Parts); err != nil {
			return err
		}
		out.Moved, err = collectMonths(tx.Query(ctx, `SELECT month, events, checksum FROM moved_month WHERE events > 0 ORDER BY month`))
		return err
	})
	if err != nil {
		return months.Plan{}, fmt.Errorf("cannot plan the archiving of events: %w", err)
	}
	return out, nil
}

// parseCutoff returns the start of a month. All earlier months must be over, so the month must not be in the future.
func (a Archive) parseCutoff(field, month string) (time.Time, error) {
	cutoff, err := months.Parse(month)
	if err != nil {
		return cutoff, &experiment.InvalidError{Field: field, Reason: err.Error()}
	}
	if now := months.Name(a.Now()); month > now {
		return cutoff, &experiment.InvalidError{Field: field, Reason: "only months that have ended can be archived, so the cutoff month must be " + now + " or earlier"}
	}
	return cutoff, nil
}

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

// endOfMonths validates the month names and returns the end of the latest month, which must be over.
func (a Archive) endOfMonths(names []string) (end time.Time, err error) {
	if len(names) == 0 {
		return end, &experiment.InvalidError{Field: "months", Reason: "must list at least one month"}
	}
	begin, err := months.Parse(slices.Max(names))
	if err != nil {
		return end, &experiment.InvalidError{Field: "months", Reason: err.Error()}
	}
	for _, name := range names {
		if _, err := a.parseCutoff("months", name); err != nil {
			return end, err
		}
	}
	return a.parseCutoff("months", months.Name(begin.AddDate(0, 1, 0)))
}

// read runs fn in a read-only transaction, as one batch of a background job.
func (a Archive) read(ctx context.Context, fn func(context.Context, pgx.Tx) error) error {
	return throttle.Run(ctx, jobName, func(ctx context.Context) error {
		return pgtx.Read(ctx, a.DB, func(ctx context.Context, tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, plannerSettingsSQL); err != nil {
				return err
			}
			return fn(ctx, tx)
		})
	})
}

// collectMonths reads a month, an event count and a checksum from each row.
func collectMonths(rows pgx.Rows, err error) ([]months.Month, error) {
	if err != nil {
		return nil, err
	}
	out := []months.Month{}
	var m months.Month
	var checksum int64
	_, err = pgx.ForEachRow(rows, []any{&m.Month, &m.Events, &checksum}, func() error {
		m.Checksum = months.Checksum(checksum) //nolint:gosec // a checksum has 60 bits
		out = append(out, m)
		return nil
	})
	return out, err
}
