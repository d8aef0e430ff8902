// Package archive moves old events out of the database, and restores them.
package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/aggregates"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/months"
)

// Archive moves events out of the database by month, and restores them. All fields except Past are required.
//
// Archive works on one part (a range of blocks) of the event table at a time, and keeps no state about its callers, so
// each step can be repeated on any node. Events are removed from a part only if the caller's checksums match all of
// them, so an event that arrived in the meantime is never lost.
type Archive struct {
	DB interface {
		Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error
		aggregates.Writer
	}
	Experiments interface {
		Experiments(ctx context.Context) ([]experiment.Experiment, error)
	}
	Past aggregates.Past // if nil, only the latest run of each experiment keeps its results
	Now  func() time.Time
}

const (
	prepareBudget   = 10 * time.Second // after this time, a call of Prepare freezes no further runs
	prepareValidity = "1 day"          // after this interval, Prepare must verify again that no report needs the events
	partBlocks      = 256              // 2 MB
	maxPart         = 1<<32/partBlocks - 2
)

// Plan returns the work that is needed before the events that precede the given month can be archived.
func (a Archive) Plan(ctx context.Context, before string) (months.Plan, error) {
	cut, err := a.parseCutoff("before", before)
	if err != nil {
		return months.Plan{}, err
	}
	needs, _, err := a.findDependentRuns(ctx, cut)
	if err != nil {
		return months.Plan{}, err
	}
	out := months.Plan{Experiments: []months.Need{}}
	for _, n := range needs {
		out.Experiments = append(out.Experiments, months.Need{Experiment: n.name(), Since: n.since.UTC(), Do: n.requiredAction()})
	}
	err = a.read(ctx, func(ctx context.Context, tx pgx.Tx) error {
		size := `SELECT ceil(pg_relation_size('event') / current_setting('block_size')::float8 / $1)::bigint`
		if err := tx.QueryRow(ctx, size, partBlocks).Scan(&out.Parts); err != nil {
			return err
		}
		out.Moved, err = collectMonths(tx.Query(ctx, `SELECT month, events, checksum FROM moved_month WHERE events > 0 ORDER BY month`))
		return err
	})
	if err != nil {
		return months.Plan{}, fmt.Errorf("plan to move events out: %w", err)
	}
	return out, nil
}

// parseCutoff returns the start of a month. All earlier months must be over, so the month must not be in the future.
func (a Archive) parseCutoff(field, month string) (time.Time, error) {
	cut, err := months.Parse(month)
	if err != nil {
		return cut, &experiment.InvalidError{Field: field, Reason: err.Error()}
	}
	if now := months.Name(a.Now()); month > now {
		return cut, &experiment.InvalidError{Field: field, Reason: "only months that are over can leave the database, so that it is " + now + " at the latest"}
	}
	return cut, nil
}

// dependentRun is a run whose report needs raw events from the time since on.
type dependentRun struct {
	exp          experiment.Experiment
	began, since time.Time
}

func (n dependentRun) name() string {
	if n.exp.Run.Superseded {
		return fmt.Sprintf("%s (run %d)", n.exp.Key, n.exp.Run.No)
	}
	return n.exp.Key
}

// requiredAction returns what a user must do before the run's events can be archived, or "" if the run has stopped.
func (n dependentRun) requiredAction() string {
	if !n.exp.Run.StoppedAt.IsZero() {
		return ""
	}
	return fmt.Sprintf("is %s: stop it, or move out only what was before %s", n.exp.State, months.Name(n.since))
}

// findDependentRuns returns the runs that still need events from before cut, ordered by experiment key. checked has the
// runs for which only the pre-exposure check needs such events.
func (a Archive) findDependentRuns(ctx context.Context, cut time.Time) (out, checked []dependentRun, err error) {
	all, err := a.Experiments.Experiments(ctx)
	if err != nil {
		return nil, nil, err
	}
	if all, err = aggregates.AllRuns(ctx, a.Past, all); err != nil {
		return nil, nil, err
	}
	err = a.read(ctx, func(ctx context.Context, tx pgx.Tx) error {
		out, checked = nil, nil
		first, err := collectRunTimes(tx.Query(ctx, `SELECT run_id, min(assigned_at) FROM assignment GROUP BY run_id`)) // imported assignments may precede the run's start
		if err != nil {
			return err
		}
		for _, e := range all {
			n := dependentRun{exp: e, began: e.Run.StartedAt}
			if at, ok := first[e.Run.ID]; ok && at.Before(n.began) {
				n.began = at
			}
			n.since = aggregates.NeededSince(e, n.began)
			if !n.since.Before(cut) && n.began.AddDate(0, 0, -content.BeforeDays).Before(cut) {
				checked = append(checked, n)
			}
			if met, err := n.allowsArchiving(ctx, tx, cut); err != nil {
				return err
			} else if !met {
				out = append(out, n)
			}
		}
		return nil
	})
	if err != nil {
		return nil, nil, fmt.Errorf("look for experiments that need events: %w", err)
	}
	return out, checked, nil
}

// allowsArchiving reports whether the run no longer needs the events from before cut.
func (n dependentRun) allowsArchiving(ctx context.Context, tx pgx.Tx, cut time.Time) (bool, error) {
	if !n.since.Before(cut) {
		return true, nil
	}
	if n.exp.Run.StoppedAt.IsZero() {
		return false, nil
	}
	if aggregates.IsClosed(n.exp) { // an earlier release may have archived some of the run's events, and the rest cannot give a valid result
		if lost, err := aggregates.LacksEvents(ctx, tx, n.exp, n.began); lost || err != nil {
			return lost, err
		}
	}
	return aggregates.IsFrozen(ctx, tx, n.exp, n.began)
}

// storeAlarm stores the run's pre-exposure bias alarm, if there is one, so that the alarm survives the archiving of the
// events that caused it.
func (n dependentRun) storeAlarm(ctx context.Context, c *pgx.Conn, now time.Time) error {
	return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
		v, err := eventsql.Limit(ctx, tx, time.Minute)
		if err != nil {
			return err
		}
		return eventsql.NewScope(v, *n.exp.Run, content.Settings{}, now).KeepAlarm(ctx, n.exp)
	})
}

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

// Prepare freezes the aggregates of stopped runs that need the events of the named months, as many as fit into its time
// budget. Once no run is left, it allows Remove for those months. If a run that has not stopped needs the events,
// Prepare returns an *experiment.InvalidError.
func (a Archive) Prepare(ctx context.Context, names []string) (months.Prepared, error) {
	begun := a.Now()
	cut, err := a.endOfMonths(names)
	if err != nil {
		return months.Prepared{}, err
	}
	needs, checked, err := a.findDependentRuns(ctx, cut)
	if err != nil {
		return months.Prepared{}, err
	}
	for _, n := range needs {
		if action := n.requiredAction(); action != "" {
			return months.Prepared{}, &experiment.InvalidError{Field: "months", Reason: fmt.Sprintf("experiment %q needs the events, and %s", n.exp.Key, action)}
		}
	}
	out := months.Prepared{Kept: []string{}, Left: len(needs)}
	for _, n := range needs {
		if err := aggregates.Freeze(ctx, a.DB, n.exp, n.began); err != nil {
			return months.Prepared{}, fmt.Errorf("keep the sums of experiment %q: %w", n.exp.Key, err)
		}
		out.Kept = append(out.Kept, n.name())
		if out.Left--; out.Left > 0 && a.Now().Sub(begun) > prepareBudget {
			return out, nil
		}
	}
	err = a.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		for _, n := range checked {
			if err := n.storeAlarm(ctx, c, a.Now()); err != nil {
				return fmt.Errorf("experiment %q: %w", n.exp.Key, err)
			}
		}
		_, err := c.Exec(ctx, `
INSERT INTO moved_month (month, opened, events, checksum) SELECT name, now(), 0, 0 FROM unnest($1::text[]) name
ON CONFLICT (month) DO UPDATE SET opened = excluded.opened`, names)
		return err
	})
	if err != nil {
		return months.Prepared{}, fmt.Errorf("let events of %v go: %w", names, err)
	}
	return out, nil
}

// endOfMonths validates the month names and returns the end of the latest month, which must be over.
func (a Archive) endOfMonths(names []string) (end time.Time, err error) {
	if len(names) == 0 {
		return end, &experiment.InvalidError{Field: "months", Reason: "must name one at least"}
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

// read runs fn in a read-only transaction.
func (a Archive) read(ctx context.Context, fn func(context.Context, pgx.Tx) error) error {
	return pgtx.Read(ctx, a.DB, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, plannerSettingsSQL); err != nil {
			return err
		}
		return fn(ctx, tx)
	})
}

// collectMonths reads a name, a number and a checksum from each row.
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
