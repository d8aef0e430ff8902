package kept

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

// needsNoEvents refuses the settings that a frozen run cannot answer.
func needsNoEvents(by content.Settings) error {
	setting := readsEvents(by)
	switch {
	case by.By != "":
		setting = "by"
	case by.Days != 0:
		setting = "days"
	}
	if setting != "" {
		return &experiment.InvalidError{Field: setting, Reason: "needs the events of the run, which were moved out of the database: there is only the report without it"}
	}
	return nil
}

// Lost returns the p-values of the goals that the sums lack, from when there were events.
func (k *Sums) Lost() []stats.Number {
	if !k.Gone {
		return nil
	}
	return k.scope.Lost
}

// Lacks implements analysis.Source.
func (k *Sums) Lacks(m experiment.Metric) bool {
	return k.Gone && (!keepable(m) || k.scope.Form == 1 && analysis.WaitsForWindow(m)) // which was not kept then
}

// NeverReceived implements analysis.Source. A frozen run says what it said while there were events.
func (k *Sums) NeverReceived(ctx context.Context, m experiment.Metric) (string, error) {
	if k.Gone {
		return k.scope.Problems[m.Key], nil
	}
	return k.events.NeverReceived(ctx, m)
}

// movedOut returns an *experiment.InvalidError for a closed run whose events are gone, and of which
// an earlier release has kept no sums.
func movedOut(ctx context.Context, tx pgx.Tx, e experiment.Experiment) error {
	if !IsClosed(e) {
		return nil
	}
	missing, err := LacksEvents(ctx, tx, e, e.Run.StartedAt)
	if err == nil && missing {
		what := "is archived"
		if e.Run.Superseded {
			what = "has a later run"
		}
		err = &experiment.InvalidError{Field: "experiment", Reason: what + ", and its events were moved out of the database: import them to have a report"}
	}
	return err
}

// LacksEvents reports whether any were moved out from a time on until the run of e ended.
func LacksEvents(ctx context.Context, tx pgx.Tx, e experiment.Experiment, since time.Time) (missing bool, err error) {
	err = tx.QueryRow(ctx, `SELECT $1::integer IS NOT NULL AND `+lostSQL, e.Run.ID, months.Name(since), months.Name(e.Run.StoppedAt)).Scan(&missing)
	if err != nil {
		return false, fmt.Errorf("look for events that were moved out: %w", err)
	}
	return missing, nil
}

// frozen is Read of a frozen run. While its events are there, they answer what the sums cannot.
func (k *Sums) frozen(ctx context.Context, e experiment.Experiment, by content.Settings) (_ *Sums, err error) {
	if k.Gone = k.scope.Since.IsZero(); !k.Gone { // an earlier release froze only what it then moved out
		if k.Gone, err = LacksEvents(ctx, k.events.Tx, e, k.scope.Since); err != nil {
			return nil, err
		}
	}
	refusal := needsNoEvents(by)
	if !k.Gone && (refusal != nil || !reflect.DeepEqual(k.scope.Metrics, bareMetrics(e))) {
		return nil, nil //nolint:nilerr,nilnil // as Read: the events answer
	}
	return k, refusal
}

// IsFrozen reports whether nothing is left to be done about the run of e, which is over and began
// at that time. While its events are there, its sums are kept again after a while: some may have
// come late.
func IsFrozen(ctx context.Context, tx pgx.Tx, e experiment.Experiment, began time.Time) (kept bool, err error) {
	err = tx.QueryRow(ctx, `
SELECT EXISTS (SELECT FROM kept_run WHERE run_id = $1 AND frozen AND (through > now() - interval '1 hour' OR `+lostSQL+`))`,
		e.Run.ID, months.Name(NeededSince(e, began)), months.Name(e.Run.StoppedAt)).Scan(&kept)
	if err != nil {
		return false, fmt.Errorf("look for kept sums: %w", err)
	}
	return kept, nil
}

// lostSQL is whether events are gone that a run needs.
const lostSQL = `EXISTS (SELECT FROM moved_month WHERE events > 0 AND month BETWEEN $2 AND $3)`

// NeededSince returns from when on the events of e matter to it.
func NeededSince(e experiment.Experiment, began time.Time) time.Time {
	days := 0
	for _, m := range analysis.MetricsOf(e) {
		days = max(days, m.BaselineDays)
	}
	return began.Add(-content.DefaultTolerance).AddDate(0, 0, -days)
}

// Freeze keeps the sums of a run for good, all of one moment. After that its events are not needed.
func Freeze(ctx context.Context, db Writer, e experiment.Experiment, began time.Time) error {
	return alone(ctx, db, func(ctx context.Context, c *pgx.Conn) error {
		return pgx.BeginTxFunc(ctx, c, pgx.TxOptions{IsoLevel: pgx.RepeatableRead}, func(tx pgx.Tx) error {
			now, err := begin(ctx, tx)
			if err != nil {
				return err
			}
			if kept, err := IsFrozen(ctx, tx, e, began); kept || err != nil {
				return err // somebody else did it
			}
			return freezeNow(ctx, now.View, e, began)
		})
	})
}

func freezeNow(ctx context.Context, v eventsql.View, e experiment.Experiment, began time.Time) error {
	weights, err := v.Weights(ctx, e.ID)
	if err != nil {
		return err
	}
	u := keeping(e, breakdown{Strata: analysis.StrataOf(e, weights)}, v)
	if u.Look, err = u.events.Look(ctx, e); err != nil {
		return err
	}
	if err := u.addAll(ctx); err != nil {
		return err
	}
	if err := recheck(ctx, v, e, u.Strata); err != nil {
		return err
	}
	s := u.events
	s.Open, s.Horizon = false, e.Run.StoppedAt
	scope := newScope(e, u.breakdown)
	first, err := s.FirstExposure(ctx) // imported ones may be earlier than the run
	if err != nil {
		return err
	}
	if first.Before(began) {
		began = first
	}
	scope.Problems, scope.Since = map[string]string{}, NeededSince(e, began).UTC()
	if scope.Lost, err = lostGoals(ctx, s, e); err != nil {
		return err
	}
	sums := &Sums{events: s, scope: scope}
	for _, m := range u.metrics {
		if !keepable(m) {
			continue
		}
		rows, err := sums.Sums(ctx, m, nil)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(rows, analysis.SumsRow.Found) {
			continue
		}
		if scope.Problems[m.Key], err = s.NeverReceived(ctx, m); err != nil {
			return err
		}
	}
	text, err := scope.text()
	if err != nil {
		return err
	}
	_, err = v.Tx.Exec(ctx, `
INSERT INTO kept_run (run_id, scope, through, frozen) VALUES ($1, $2, now(), true)
ON CONFLICT (run_id) DO UPDATE SET scope = excluded.scope, through = excluded.through, frozen = true`, e.Run.ID, text)
	return err
}

// lostGoals judges the goals of which no sums are kept. Without them, the others would have to be
// corrected for fewer comparisons, and a treatment could win only because events were moved out.
func lostGoals(ctx context.Context, s analysis.Source, e experiment.Experiment) ([]stats.Number, error) {
	d := analysis.NewDesign(e, nil)
	arms, err := d.ReadArms(ctx, s)
	if err != nil {
		return nil, err
	}
	var out []stats.Number
	for _, m := range analysis.MetricsOf(e) {
		if keepable(m) || !m.IsGoal() || e.PlannedUnits != 0 { // a look keeps all goals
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
