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

// findRawSetting returns the name of a setting that a frozen run cannot answer without its events, or "".
func findRawSetting(by content.Settings) string {
	setting := unsupportedSetting(by)
	switch {
	case by.By != "":
		setting = "by"
	case by.Days != 0:
		setting = "days"
	}
	return setting
}

// RefuseWithoutEvents returns the *experiment.InvalidError for a request that needs the archived events of a frozen run.
func (k *Sums) RefuseWithoutEvents(ctx context.Context, e experiment.Experiment, field, problem string) error {
	if k.spec.Since.IsZero() {
		return &experiment.InvalidError{Field: field, Reason: problem +
			": the run's events were moved out of the database by an earlier release, so only the default report is available, even after a restore"}
	}
	return refuseUntilRestored(ctx, k.events.View, e, k.spec.Since, field, problem)
}

// refuseUntilRestored returns an *experiment.InvalidError that names the archived months between since and the end of the run.
func refuseUntilRestored(ctx context.Context, v eventsql.View, e experiment.Experiment, since time.Time, field, problem string) error {
	names, err := v.MovedMonths(ctx, since, e.Run.StoppedAt.Add(time.Nanosecond)) // MovedMonths excludes its end
	if err != nil {
		return err
	}
	return &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(
		"%s: the events of %s were moved out of the database. The run needs every month from %s to %s. Restore all files of the missing months with xpd import archived",
		problem, names, months.Name(since), months.Name(e.Run.StoppedAt))}
}

// Lost returns the stored p-values of the goals that have no aggregates, if the run's events have been archived.
func (k *Sums) Lost() []stats.Number {
	if !k.Gone {
		return nil
	}
	return k.spec.Lost
}

// Lacks implements analysis.Source.
func (k *Sums) Lacks(m experiment.Metric) bool {
	return k.Gone && (!isAggregatable(m) || k.spec.Form == 1 && analysis.WaitsForWindow(m)) // form 1 had no aggregates for metrics with a window
}

// NeverReceived implements analysis.Source. After the events are archived, it returns the result that was stored when
// the run was frozen.
func (k *Sums) NeverReceived(ctx context.Context, m experiment.Metric) (string, error) {
	if k.Gone {
		return k.spec.Problems[m.Key], nil
	}
	return k.events.NeverReceived(ctx, m)
}

// checkEventsPresent returns an *experiment.InvalidError if the run is closed and its events have been archived. It is
// called when no aggregates can serve a report, for example because an earlier release stored none.
func checkEventsPresent(ctx context.Context, v eventsql.View, e experiment.Experiment) error {
	if !IsClosed(e) {
		return nil
	}
	missing, err := LacksEvents(ctx, v.Tx, e, e.Run.StartedAt)
	if err == nil && missing {
		what := "is archived"
		if e.Run.Superseded {
			what = "has a later run"
		}
		err = refuseUntilRestored(ctx, v, e, e.Run.StartedAt, "experiment", what+", and its report needs raw events")
	}
	return err
}

// LacksEvents reports whether any events between since and the end of e's run have been archived.
func LacksEvents(ctx context.Context, tx pgx.Tx, e experiment.Experiment, since time.Time) (missing bool, err error) {
	err = tx.QueryRow(ctx, `SELECT $1::integer IS NOT NULL AND `+eventsArchivedSQL, e.Run.ID, months.Name(since), months.Name(e.Run.StoppedAt)).Scan(&missing)
	if err != nil {
		return false, fmt.Errorf("look for events that were moved out: %w", err)
	}
	return missing, nil
}

// readFrozen implements Read for a frozen run. While the raw events still exist, they serve the requests that the
// aggregates cannot.
func (k *Sums) readFrozen(ctx context.Context, e experiment.Experiment, by content.Settings) (_ *Sums, err error) {
	if k.Gone = k.spec.Since.IsZero(); !k.Gone { // earlier releases froze a run only when they archived its events
		if k.Gone, err = LacksEvents(ctx, k.events.Tx, e, k.spec.Since); err != nil {
			return nil, err
		}
	}
	setting := findRawSetting(by)
	if !k.Gone && (setting != "" || !reflect.DeepEqual(k.spec.Metrics, bareMetrics(e))) {
		return nil, nil //nolint:nilnil // as in Read, nil means that the caller reads raw events
	}
	if setting != "" {
		return k, k.RefuseWithoutEvents(ctx, e, setting, "needs raw events")
	}
	return k, nil
}

// IsFrozen reports whether the finished run of e, which started at began, has up-to-date frozen aggregates. While the
// raw events still exist, frozen aggregates expire after an hour, because late events may have arrived.
func IsFrozen(ctx context.Context, tx pgx.Tx, e experiment.Experiment, began time.Time) (frozen bool, err error) {
	err = tx.QueryRow(ctx, `
SELECT EXISTS (SELECT FROM kept_run WHERE run_id = $1 AND frozen AND (through > now() - interval '1 hour' OR `+eventsArchivedSQL+`))`,
		e.Run.ID, months.Name(NeededSince(e, began)), months.Name(e.Run.StoppedAt)).Scan(&frozen)
	if err != nil {
		return false, fmt.Errorf("look for kept sums: %w", err)
	}
	return frozen, nil
}

// eventsArchivedSQL is true if events of the months from $2 to $3 have been archived.
const eventsArchivedSQL = `EXISTS (SELECT FROM moved_month WHERE events > 0 AND month BETWEEN $2 AND $3)`

// NeededSince returns the time of the earliest events that the metrics of e can use, for a run that started at began.
func NeededSince(e experiment.Experiment, began time.Time) time.Time {
	days := 0
	for _, m := range analysis.MetricsOf(e) {
		days = max(days, m.BaselineDays)
	}
	return began.Add(-content.DefaultTolerance).AddDate(0, 0, -days)
}

// Freeze stores the final aggregates of a run, computed from a single snapshot. The run's default report then no longer
// needs raw events.
func Freeze(ctx context.Context, db Writer, e experiment.Experiment, began time.Time) error {
	return withSessionLock(ctx, db, func(ctx context.Context, c *pgx.Conn) error {
		return pgx.BeginTxFunc(ctx, c, pgx.TxOptions{IsoLevel: pgx.RepeatableRead}, func(tx pgx.Tx) error {
			state, err := lockAndReadState(ctx, tx)
			if err != nil {
				return err
			}
			if kept, err := IsFrozen(ctx, tx, e, began); kept || err != nil {
				return err // another process has frozen the run
			}
			return freezeNow(ctx, state.View, e, began)
		})
	})
}

func freezeNow(ctx context.Context, v eventsql.View, e experiment.Experiment, began time.Time) error {
	weights, err := v.Weights(ctx, e.ID)
	if err != nil {
		return err
	}
	u := newAggregator(e, breakdown{Strata: analysis.StrataOf(e, weights)}, v)
	if err := u.rebuildAll(ctx); err != nil {
		return err
	}
	if err := refreshChecks(ctx, v, e, u.Strata); err != nil {
		return err
	}
	s := u.events
	s.Open, s.Horizon = false, e.Run.StoppedAt
	spec := newSpec(e, u.breakdown)
	first, err := s.FirstExposure(ctx) // imported exposures may precede the run's start
	if err != nil {
		return err
	}
	if first.Before(began) {
		began = first
	}
	spec.Since = NeededSince(e, began).UTC()
	if spec.Lost, err = unaggregatedGoalPValues(ctx, s, e); err != nil {
		return err
	}
	if err := freezeLooks(ctx, s, e, &spec); err != nil {
		return err
	}
	if spec.Problems, err = missingEventProblems(ctx, &Sums{events: s, spec: spec}, u.metrics); err != nil {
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

// freezeLooks stores all analyses of a planned run, including the analysis at the stop, while the raw events still
// exist.
func freezeLooks(ctx context.Context, events eventsql.Scope, e experiment.Experiment, frozen *aggregateSpec) error {
	known, err := readLooks(ctx, events.Tx, e)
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
	if err := refreshLooks(ctx, events, e, known, now); err != nil {
		return err
	}
	frozen.Look, frozen.Stop = stored.legacyLook(e), &analysis.Look{No: analysis.Looks, At: e.Run.StoppedAt.UTC()}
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
		if isAggregatable(m) || !m.IsGoal() || e.PlannedUnits != 0 { // freezeLooks stores all goals of a planned run
			continue
		}
		found, err := d.Measure(ctx, s, m, arms)
		if err != nil {
			return nil, fmt.Errorf("metric %q: %w", m.Key, err)
		}
		out = append(out, d.Uncorrected(found)...)
	}
	return out, nil
}
