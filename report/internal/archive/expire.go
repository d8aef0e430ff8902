package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report/internal/gaps"
	"github.com/xpd-platform/xpd/report/months"
)

// Expirer deletes the events that are older than the retention setting. It takes the same steps as xpd archive, without
// writing files, so the reports of stopped runs stay available. All fields are required.
type Expirer struct {
	Archive Archive
	Sinks   func(ctx context.Context) (pipeline.Sinks, error)
	Logger  *slog.Logger

	// starts caches when each run began, because finding the first assignment of a run reads all assignments. A cached time
	// only postpones a pass; Prepare checks the stored assignments before any deletion.
	starts map[int32]time.Time
}

// Task returns the background task that applies the retention setting.
func (x *Expirer) Task() task.Task {
	return task.Task{Name: "event_retention", Interval: 10 * time.Second, Step: x.Step}
}

// storedSetting is the row of event_retention.
type storedSetting struct {
	months.Retention

	revision int64
}

// limit says which events may be deleted now.
type limit struct {
	before     string // a month; "" allows no deletion
	waitingFor string // why before is earlier than the retention setting asks for, or ""
}

// lower reduces the limit to the month before, for the given reason.
func (l *limit) lower(before, reason string) {
	if before < l.before {
		*l = limit{before, reason}
	}
}

// errLimitLowered ends a pass whose events are needed again.
var errLimitLowered = errors.New("the events are no longer allowed to be deleted")

// Step notices removed events that have been imported again, and applies the retention setting.
func (x *Expirer) Step(ctx context.Context) error {
	return errors.Join(x.Archive.closeGaps(ctx), x.deleteExpired(ctx))
}

// deleteExpired makes a pass over the event table if more events have expired since the last pass. An interrupted pass starts again,
// and finds the events that are left.
func (x *Expirer) deleteExpired(ctx context.Context) error {
	setting, allowed, err := x.findLimit(ctx)
	if err != nil || setting.Months == 0 {
		return err
	}
	if allowed.before > setting.DeletedBefore {
		if err := x.readStarts(ctx); err != nil {
			return err
		}
		if setting, allowed, err = x.findLimit(ctx); err != nil {
			return err
		}
	}
	// The error of the last pass stays visible until a pass succeeds, or until no pass is due.
	isDue, hasFailed := allowed.before > setting.DeletedBefore, strings.HasPrefix(setting.WaitingFor, failurePrefix)
	if allowed.waitingFor != setting.WaitingFor && (!isDue || !hasFailed) {
		if err := x.store(ctx, `waiting_for`, allowed.waitingFor, setting); err != nil {
			return err
		}
	}
	if !isDue {
		return nil
	}
	if err := x.deleteBefore(ctx, allowed.before); errors.Is(err, errLimitLowered) {
		return nil
	} else if err != nil {
		return x.recordFailure(ctx, setting, fmt.Errorf("cannot delete the expired events from before %s: %w", allowed.before, explainDeleteError(err)))
	}
	if hasFailed {
		if err := x.store(ctx, `waiting_for`, allowed.waitingFor, setting); err != nil {
			return err
		}
	}
	return x.store(ctx, `deleted_before`, allowed.before, setting)
}

// failurePrefix marks a value of event_retention.waiting_for as the error of the last pass.
const failurePrefix = "error: "

// recordFailure stores the error of a pass, so that every node can show the error, and returns the error.
func (x *Expirer) recordFailure(ctx context.Context, setting storedSetting, failure error) error {
	text := failurePrefix + failure.Error()
	if ctx.Err() != nil || text == setting.WaitingFor {
		return failure
	}
	return errors.Join(failure, x.store(ctx, `waiting_for`, text, setting))
}

// explainDeleteError replaces a foreign key violation with its cause and the remedy.
func explainDeleteError(err error) error {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == pgerrcode.ForeignKeyViolation {
		return fmt.Errorf("rows of the table %s.%s reference them: delete those rows, or drop the foreign key %s", e.SchemaName, e.TableName, e.ConstraintName)
	}
	return err
}

// store sets a column of event_retention, unless the setting was stored again in the meantime.
func (x *Expirer) store(ctx context.Context, column, value string, setting storedSetting) error {
	err := pgtx.Write(ctx, x.Archive.DB, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE event_retention SET `+column+` = $1 WHERE months = $2 AND revision = $3`, value, setting.Months, setting.revision)
		return err
	})
	if err != nil {
		return fmt.Errorf("cannot store the progress of event retention: %w", err)
	}
	return nil
}

func (x *Expirer) readStarts(ctx context.Context) error {
	return x.Archive.read(ctx, func(ctx context.Context, tx pgx.Tx) (err error) {
		x.starts, err = collectRunTimes(tx.Query(ctx, earliestDataSQL))
		return err
	})
}

// findLimit returns the setting, and the limit that results from the setting, the experiments and the sinks.
func (x *Expirer) findLimit(ctx context.Context) (setting storedSetting, allowed limit, err error) {
	err = x.Archive.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT months, deleted_before, waiting_for, revision FROM event_retention`).
			Scan(&setting.Months, &setting.DeletedBefore, &setting.WaitingFor, &setting.revision)
	})
	if err != nil || setting.Months == 0 {
		return setting, limit{}, err
	}
	allowed.before = months.ExpiredBefore(x.Archive.Now(), setting.Months)
	experiments, err := x.Archive.Experiments.Experiments(ctx)
	if err != nil {
		return setting, limit{}, err
	}
	for _, e := range experiments {
		if e.Run != nil && e.Run.StoppedAt.IsZero() {
			since := months.Name(gaps.NeededSince(e, startOfRun(e, x.starts)))
			allowed.lower(since, fmt.Sprintf("experiment %s is %s and needs the events since %s", e.Key, e.State, since))
		}
	}
	sinks, err := x.Sinks(ctx)
	if err != nil {
		return setting, limit{}, err
	}
	for _, s := range sinks.Sinks {
		// A backfill reads the table. A sink that is not streaming needs a backfill once its backlog overflows.
		if state := s.State(); s.Wants("events") && state != "streaming" {
			allowed.lower("", fmt.Sprintf("sink %s is %s, and may still need the events", s.Name, state))
		}
	}
	return setting, allowed, nil
}

// deleteBefore deletes the events from before a month, part by part, and drops the partitions that become empty.
func (x *Expirer) deleteBefore(ctx context.Context, before string) error {
	var parts int
	err := x.Archive.read(ctx, func(ctx context.Context, tx pgx.Tx) error {
		return tx.QueryRow(ctx, countPartsSQL, partBlocks).Scan(&parts)
	})
	if err != nil {
		return err
	}
	p := deletionPass{Expirer: x, before: before}
	for part := 0; part < parts; {
		changed, err := p.deletePart(ctx, part)
		if err != nil {
			return err
		}
		if !changed {
			part++
		}
	}
	reclaimed, err := x.Archive.Reclaim(ctx)
	if p.deleted > 0 {
		x.Logger.InfoContext(ctx, "deleted expired events", "before", before, "events", p.deleted, "freed_bytes", reclaimed.Bytes)
	}
	return err
}

// deletionPass is the state of one call of deleteBefore.
type deletionPass struct {
	*Expirer

	before   string
	prepared []string // the months for which Prepare has allowed the removal
	deleted  int64
}

// deletePart deletes the expired events of one part. If the events have changed meanwhile, it deletes none and returns true.
func (p *deletionPass) deletePart(ctx context.Context, part int) (changed bool, err error) {
	found, err := p.Archive.Sums(ctx, p.before, part)
	if err != nil || len(found.Months) == 0 {
		return false, err
	}
	if err := p.prepare(ctx, found.Months); err != nil {
		return false, err
	}
	if err := p.checkLimit(ctx); err != nil {
		return false, err
	}
	removed, err := p.Archive.Remove(ctx, part, found.Months)
	if _, isRefused := errors.AsType[*experiment.InvalidError](err); isRefused && p.readStarts(ctx) == nil {
		err = cmp.Or(p.checkLimit(ctx), err) // Remove may have found that a running experiment needs the events.
	}
	p.deleted += removed.Events
	return removed.Changed, err
}

// checkLimit returns errLimitLowered if the pass may no longer delete all of its months.
func (p *deletionPass) checkLimit(ctx context.Context) error {
	_, allowed, err := p.findLimit(ctx)
	if err == nil && allowed.before < p.before {
		return errLimitLowered
	}
	return err
}

// prepare saves the final results of the stopped runs that need the months, unless the pass has already done so.
func (p *deletionPass) prepare(ctx context.Context, found []months.Month) error {
	var names []string
	for _, m := range found {
		if !slices.Contains(p.prepared, m.Month) {
			names = append(names, m.Month)
		}
	}
	if names == nil {
		return nil
	}
	p.prepared = append(p.prepared, names...)
	return p.Archive.prepareAll(ctx, names)
}
