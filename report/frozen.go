package report

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/months"
	"github.com/xpd-platform/xpd/stats"
)

// as returns what was kept of a frozen run, for the metrics that it had then.
func (k *kept) as(by Settings) (*kept, error) {
	setting := readsEvents(by)
	switch {
	case by.By != "":
		setting = "by"
	case by.Days != 0:
		setting = "days"
	}
	if setting != "" {
		return nil, &experiment.InvalidError{Field: setting, Reason: "needs the events of the run, which were moved out of the database: there is only the report without it"}
	}
	k.metrics = k.scope.Metrics
	return k, nil
}

// lost returns the p-values of what lacks reports.
func (k *kept) lost() []stats.Number {
	if k == nil {
		return nil
	}
	return k.scope.Lost
}

// lacks reports whether nothing is left of m.
func (k *kept) lacks(m experiment.Metric) bool {
	return k != nil && k.frozen && (!keepable(m) || k.scope.Form == 1 && closes(m)) // which was not kept then
}

// neverReceived is the function of this name, or what it said while there were events. A part of a
// report is not asked: it may well lack some events, and the whole says so if all do.
func (s scope) neverReceived(ctx context.Context, tx pgx.Tx, m experiment.Metric) (string, error) {
	switch {
	case s.part:
		return "", nil
	case s.kept != nil && s.kept.frozen:
		return s.kept.scope.Problems[m.Key], nil
	}
	return neverReceived(ctx, tx, m.Event)
}

// movedOut returns an *experiment.InvalidError for an archived experiment whose events are gone: of
// these nobody has kept the sums.
func movedOut(ctx context.Context, tx pgx.Tx, e experiment.Experiment) error {
	if e.State != experiment.StateArchived {
		return nil
	}
	var missing bool
	err := tx.QueryRow(ctx, `SELECT $1::integer IS NOT NULL AND `+lostSQL,
		e.Run.ID, months.Name(neededSince(e, e.Run.StartedAt)), months.Name(e.Run.StoppedAt)).Scan(&missing)
	if err != nil {
		return fmt.Errorf("look for events that were moved out: %w", err)
	}
	if missing {
		return &experiment.InvalidError{Field: "experiment", Reason: "is archived, and its events were moved out of the database: import them to have a report"}
	}
	return nil
}

// keptForGood reports whether nothing is left to be done about the run of e, which is over and began
// at that time. While its events are there, its sums are kept again after a while: some may have
// come late.
func keptForGood(ctx context.Context, tx pgx.Tx, e experiment.Experiment, began time.Time) (kept bool, err error) {
	err = tx.QueryRow(ctx, `
SELECT EXISTS (SELECT FROM kept_run WHERE run_id = $1 AND frozen AND (through > now() - interval '1 hour' OR `+lostSQL+`))`,
		e.Run.ID, months.Name(neededSince(e, began)), months.Name(e.Run.StoppedAt)).Scan(&kept)
	if err != nil {
		return false, fmt.Errorf("look for kept sums: %w", err)
	}
	return kept, nil
}

// lostSQL is whether events are gone that a run needs.
const lostSQL = `EXISTS (SELECT FROM moved_month WHERE events > 0 AND month BETWEEN $2 AND $3)`

// movedMonths names the months between two times whose events were moved out.
func movedMonths(ctx context.Context, tx pgx.Tx, from, to time.Time) (string, error) {
	var names []string
	err := tx.QueryRow(ctx, `SELECT ARRAY(SELECT month FROM moved_month WHERE events > 0 AND month BETWEEN $1 AND $2 ORDER BY month)`,
		months.Name(from), months.Name(to.Add(-1))).Scan(&names)
	if err != nil {
		return "", fmt.Errorf("look for events that were moved out: %w", err)
	}
	return strings.Join(names, ", "), nil
}

// neededSince returns from when on the events of e matter to it.
func neededSince(e experiment.Experiment, began time.Time) time.Time {
	days := 0
	for _, m := range metricsOf(e) {
		days = max(days, m.BaselineDays)
	}
	return began.Add(-content.DefaultTolerance).AddDate(0, 0, -days)
}

// freeze keeps the sums of a run for good, all of one moment. After that its events are not needed.
func freeze(ctx context.Context, db Writer, e experiment.Experiment, began time.Time) error {
	return db.Do(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		// The lock of beginSQL, but before the transaction has its view of the tables.
		if _, err := c.Exec(ctx, `SELECT pg_advisory_lock(`+dblock.Sums+`)`); err != nil {
			return err
		}
		defer func() {
			_, unlocked := c.Exec(ctx, `SELECT pg_advisory_unlock(`+dblock.Sums+`)`)
			err = errors.Join(err, unlocked)
		}()
		return pgx.BeginTxFunc(ctx, c, pgx.TxOptions{IsoLevel: pgx.RepeatableRead}, func(tx pgx.Tx) error {
			now, err := begin(ctx, tx)
			if err != nil {
				return err
			}
			if kept, err := keptForGood(ctx, tx, e, began); kept || err != nil {
				return err // somebody else did it
			}
			return freezeNow(ctx, tx, keeping(e, breakdown{}, now.aliased), e)
		})
	})
}

func freezeNow(ctx context.Context, tx pgx.Tx, u upkeep, e experiment.Experiment) error {
	if err := u.addAll(ctx, tx); err != nil {
		return err
	}
	s := u.scope
	s.open, s.horizon = false, e.Run.StoppedAt
	scope := newKeptScope(e, breakdown{})
	scope.Problems = map[string]string{}
	var err error
	if scope.Lost, err = lostGoals(ctx, tx, s, e); err != nil {
		return err
	}
	s.kept = &kept{metrics: u.metrics, scope: scope}
	for _, m := range u.metrics {
		if !keepable(m) {
			continue
		}
		rows, err := readSums(ctx, tx, s, m, nil)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(rows, sumsRow.found) {
			continue
		}
		if scope.Problems[m.Key], err = neverReceived(ctx, tx, m.Event); err != nil {
			return err
		}
	}
	text, err := scope.text()
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `
INSERT INTO kept_run (run_id, scope, through, frozen) VALUES ($1, $2, now(), true)
ON CONFLICT (run_id) DO UPDATE SET scope = excluded.scope, through = excluded.through, frozen = true`, e.Run.ID, text)
	return err
}

// lostGoals judges the goals of which no sums are kept. Without them, the others would have to be
// corrected for fewer comparisons, and a treatment could win only because events were moved out.
func lostGoals(ctx context.Context, tx pgx.Tx, s scope, e experiment.Experiment) ([]stats.Number, error) {
	counts, err := readCounts(ctx, tx, s)
	if err != nil {
		return nil, err
	}
	arms := newArms(e.Treatments, countTreatments(e.Treatments, counts))
	var out []stats.Number
	for _, m := range metricsOf(e) {
		if keepable(m) || !m.IsGoal() {
			continue
		}
		found, err := measure(ctx, tx, s, m, arms)
		if err != nil {
			return nil, fmt.Errorf("metric %q: %w", m.Key, err)
		}
		for _, result := range found.Results {
			if c := result.Comparison; c != nil {
				out = append(out, decisive(*c, Method{FixedHorizon: e.FixedHorizon}, true))
			}
		}
	}
	return out, nil
}
