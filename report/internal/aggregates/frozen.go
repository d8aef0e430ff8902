package aggregates

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/months"
	"github.com/xpd-platform/xpd/stats"
)

// findRawSetting returns the name of a report setting that needs the raw events of a frozen run, or "". A run is frozen
// once Freeze has stored its final aggregates.
func findRawSetting(settings content.Settings) string {
	setting := unsupportedSetting(settings)
	switch {
	case settings.By != "":
		setting = "by"
	case settings.Days != 0:
		setting = "days"
	}
	return setting
}

// RefuseWithoutEvents returns the *experiment.InvalidError for a request that needs the archived events of a frozen run.
// field is the request field at fault, and problem is the start of the error's reason.
func (k *Sums) RefuseWithoutEvents(ctx context.Context, e experiment.Experiment, field, problem string) error {
	if k.spec.Since.IsZero() {
		return &experiment.InvalidError{Field: field, Reason: problem +
			": an earlier release of xpd archived the run's events, so only the default report is available, even after the events are restored"}
	}
	return refuseUntilRestored(ctx, k.events.View, e, k.spec.Since, field, problem)
}

// refuseUntilRestored returns an *experiment.InvalidError that names the archived months between since and the end of the run.
// field and problem are as in RefuseWithoutEvents.
func refuseUntilRestored(ctx context.Context, v eventsql.View, e experiment.Experiment, since time.Time, field, problem string) error {
	names, err := v.ArchivedMonths(ctx, since, e.Run.StoppedAt.Add(time.Nanosecond)) // the end of the range is exclusive
	if err != nil {
		return err
	}
	return &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(
		"%s: the events of %s are archived. The run needs every month from %s to %s. Restore all files of the missing months with xpd import archived. "+
			"Events that the retention setting has deleted exist only in backups and sinks",
		problem, names, months.Name(since), months.Name(e.Run.StoppedAt))}
}

// ArchivedPValues returns the stored p-values (spec.Lost) of the goals without aggregates, if the run's events have been archived.
func (k *Sums) ArchivedPValues() []stats.Number {
	if !k.EventsArchived {
		return nil
	}
	return k.spec.Lost
}

// IsMissing implements analysis.Source. A metric is missing if the raw events are archived and the metric has no aggregates.
func (k *Sums) IsMissing(m experiment.Metric) bool {
	return k.EventsArchived && (!isAggregatable(m) || k.spec.Form == 1 && analysis.WaitsForWindow(m)) // format version 1 omitted metrics with a window
}

// NeverReceived implements analysis.Source. After the events are archived, it returns the result that was stored when
// the run was frozen.
func (k *Sums) NeverReceived(ctx context.Context, m experiment.Metric) (string, error) {
	if k.EventsArchived {
		return k.spec.Problems[m.Key], nil
	}
	return k.events.NeverReceived(ctx, m)
}

// checkEventsPresent returns an *experiment.InvalidError if the run is archived or superseded, and its events have been
// archived. It is called when no aggregates can serve a report, for example because an earlier release stored none.
func checkEventsPresent(ctx context.Context, v eventsql.View, e experiment.Experiment) error {
	if !IsClosed(e) {
		return nil
	}
	missing, err := HasArchivedEvents(ctx, v.Tx, e, e.Run.StartedAt)
	if err == nil && missing {
		state := "is archived"
		if e.Run.Superseded {
			state = "has a later run"
		}
		err = refuseUntilRestored(ctx, v, e, e.Run.StartedAt, "experiment", state+", and its report needs raw events")
	}
	return err
}

// HasArchivedEvents reports whether any events between since and the end of e's run have been archived.
func HasArchivedEvents(ctx context.Context, tx pgx.Tx, e experiment.Experiment, since time.Time) (missing bool, err error) {
	err = tx.QueryRow(ctx, `SELECT $1::integer IS NOT NULL AND `+eventsArchivedSQL, e.Run.ID, months.Name(since), months.Name(e.Run.StoppedAt)).Scan(&missing)
	if err != nil {
		return false, fmt.Errorf("cannot check whether the run's events are archived: %w", err)
	}
	return missing, nil
}

// readFrozen implements Read for a frozen run. It returns nil if the aggregates cannot serve the request and the raw
// events still exist.
func (k *Sums) readFrozen(ctx context.Context, e experiment.Experiment, settings content.Settings) (_ *Sums, err error) {
	if k.EventsArchived = k.spec.Since.IsZero(); !k.EventsArchived { // earlier releases froze a run only when they archived its events
		if k.EventsArchived, err = HasArchivedEvents(ctx, k.events.Tx, e, k.spec.Since); err != nil {
			return nil, err
		}
	}
	setting := findRawSetting(settings)
	if !k.EventsArchived && (setting != "" || !reflect.DeepEqual(k.spec.Metrics, bareMetrics(e))) {
		return nil, nil //nolint:nilnil // as in Read, nil means that the caller reads raw events
	}
	if setting != "" {
		return k, k.RefuseWithoutEvents(ctx, e, setting, "needs raw events")
	}
	return k, nil
}

// IsFrozen reports whether the finished run of e, which began at start, has up-to-date frozen aggregates. While the
// raw events still exist, frozen aggregates expire after an hour, because late events may have arrived.
func IsFrozen(ctx context.Context, tx pgx.Tx, e experiment.Experiment, start time.Time) (frozen bool, err error) {
	err = tx.QueryRow(ctx, `
SELECT EXISTS (SELECT FROM kept_run WHERE run_id = $1 AND frozen AND (through > now() - interval '1 hour' OR `+eventsArchivedSQL+`))`,
		e.Run.ID, months.Name(NeededSince(e, start)), months.Name(e.Run.StoppedAt)).Scan(&frozen)
	if err != nil {
		return false, fmt.Errorf("cannot check whether the run's incremental aggregates are frozen: %w", err)
	}
	return frozen, nil
}

// eventsArchivedSQL is true if events of the months from $2 to $3 have been archived.
const eventsArchivedSQL = `EXISTS (SELECT FROM moved_month WHERE events > 0 AND month BETWEEN $2 AND $3)`

// NeededSince returns the time of the earliest events that the metrics of e can use, for a run that began at start. The
// time includes the pre-exposure days that CUPED uses.
func NeededSince(e experiment.Experiment, start time.Time) time.Time {
	days := 0
	for _, m := range analysis.MetricsOf(e) {
		days = max(days, m.BaselineDays)
	}
	return start.Add(-content.DefaultTolerance).AddDate(0, 0, -days)
}

// Freeze stores the final aggregates of a run, computed from a single snapshot. The run's default report then no longer
// needs raw events. start is when the run began, or the time of its first assignment if that is earlier.
func Freeze(ctx context.Context, db Writer, e experiment.Experiment, start time.Time) error {
	return withSessionLock(ctx, db, func(ctx context.Context, c *pgx.Conn) error {
		return pgx.BeginTxFunc(ctx, c, pgx.TxOptions{IsoLevel: pgx.RepeatableRead}, func(tx pgx.Tx) error {
			state, err := lockAndReadState(ctx, tx)
			if err != nil {
				return err
			}
			if frozen, err := IsFrozen(ctx, tx, e, start); frozen || err != nil {
				return err // another process has frozen the run
			}
			return computeAndStoreFrozen(ctx, state.View, e, start)
		})
	})
}

// computeAndStoreFrozen implements Freeze inside a transaction that holds the aggregates lock.
func computeAndStoreFrozen(ctx context.Context, v eventsql.View, e experiment.Experiment, start time.Time) error {
	weights, err := v.Weights(ctx, e.ID)
	if err != nil {
		return err
	}
	agg := newAggregator(e, breakdown{Strata: analysis.StrataOf(e, weights)}, v)
	if err := agg.rebuildAll(ctx); err != nil {
		return err
	}
	if err := refreshChecks(ctx, v, e, agg.Strata); err != nil {
		return err
	}
	s := agg.events
	s.IncludeOpenWindows, s.Horizon = false, e.Run.StoppedAt // count only the units whose metric window had closed by the stop
	spec := newSpec(e, agg.breakdown)
	first, err := s.FirstExposure(ctx) // imported exposures may precede the run's start
	if err != nil {
		return err
	}
	if first.Before(start) {
		start = first
	}
	spec.Since = NeededSince(e, start).UTC()
	if spec.Lost, err = unaggregatedGoalPValues(ctx, s, e); err != nil {
		return err
	}
	if err := freezeInterimAnalyses(ctx, s, e, &spec); err != nil {
		return err
	}
	if spec.Problems, err = missingEventProblems(ctx, &Sums{events: s, spec: spec}, agg.metrics); err != nil {
		return err
	}
	text, err := spec.encode()
	if err != nil {
		return err
	}
	_, err = v.Tx.Exec(ctx, `
INSERT INTO kept_run (run_id, scope, through, frozen) VALUES ($1, $2, now(), true)
ON CONFLICT (run_id) DO UPDATE SET scope = excluded.scope, through = excluded.through, frozen = true`, e.Run.ID, text)
	return err
}

// missingEventProblems returns, by metric key, the explanation for each metric that has no events.
func missingEventProblems(ctx context.Context, sums *Sums, metrics []experiment.Metric) (map[string]string, error) {
	problems := map[string]string{}
	for _, m := range metrics {
		if !isAggregatable(m) {
			continue
		}
		rows, err := sums.Sums(ctx, m, nil)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(rows, analysis.SumsRow.Found) {
			continue
		}
		if problems[m.Key], err = sums.events.NeverReceived(ctx, m); err != nil {
			return nil, err
		}
	}
	return problems, nil
}

// freezeInterimAnalyses stores all analyses of a planned run (a group sequential test) while the raw events still exist.
// It writes the analysis at the stop into frozen.
func freezeInterimAnalyses(ctx context.Context, events eventsql.Scope, e experiment.Experiment, frozen *aggregateSpec) error {
	known, err := readInterimAnalyses(ctx, events.Tx, e)
	if err != nil || e.PlannedUnits == 0 {
		return err
	}
	var text string
	var now time.Time
	if err := events.Tx.QueryRow(ctx, `SELECT coalesce(min(scope), ''), now() FROM kept_run WHERE run_id = $1`, e.Run.ID).Scan(&text, &now); err != nil {
		return err
	}
	stored, err := parseSpec(text)
	if err != nil {
		return err
	}
	if err := refreshInterimAnalyses(ctx, events, e, known, now); err != nil {
		return err
	}
	frozen.Look, frozen.Stop = stored.legacyAnalysis(e), &analysis.InterimAnalysis{No: analysis.PlannedAnalyses, At: e.Run.StoppedAt.UTC()}
	frozen.Stop.Counts, frozen.Stop.Goals, err = analysis.ReadGoals(ctx, events, e)
	return err
}

// unaggregatedGoalPValues returns the p-values of the goals that have no incremental aggregates. Without these
// p-values, the other goals would be corrected for fewer comparisons, and a treatment could win only because events
// were archived.
func unaggregatedGoalPValues(ctx context.Context, s analysis.Source, e experiment.Experiment) ([]stats.Number, error) {
	d := analysis.NewDesign(e, nil)
	arms, err := d.ReadArms(ctx, s)
	if err != nil {
		return nil, err
	}
	var out []stats.Number
	for _, m := range analysis.MetricsOf(e) {
		if isAggregatable(m) || !m.IsGoal() || e.PlannedUnits != 0 { // freezeInterimAnalyses stores all goals of a planned run
			continue
		}
		result, err := d.Measure(ctx, s, m, arms)
		if err != nil {
			return nil, fmt.Errorf("metric %q: %w", m.Key, err)
		}
		out = append(out, d.Uncorrected(result)...)
	}
	return out, nil
}
