package pgstore

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/runplan"
)

// runMethodSQL selects the columns of the run r for experimentRow.
const runMethodSQL = `r.is_adjusted IS TRUE AS is_adjusted, r.history_since, coalesce(r.tuned_units, 0) AS tuned_units`

// recentUnitsSQL estimates how many units of the type $1 had an event or an assignment between the times $2 and $3. Unit keys are hashes, so
// the $4 lowest keys are a random sample, and the last of these keys tells the share of all units that the sample has.
const recentUnitsSQL = `
WITH sample AS MATERIALIZED (SELECT key, type FROM unit ORDER BY key LIMIT $4)
SELECT count(*) / (
	SELECT CASE WHEN count(*) < $4 THEN 1 ELSE (('x' || left(max(key::text), 8))::bit(32)::bigint + 1) / 4294967296::float8 END FROM sample)
FROM sample
WHERE type = $1 AND (
	EXISTS (SELECT FROM assignment WHERE unit_key = key AND assigned_at BETWEEN $2 AND $3 OFFSET 0)
	OR EXISTS (SELECT FROM event WHERE unit_key = key AND occurred_at BETWEEN $2 AND $3 OFFSET 0))`

const sampledUnits = 1000

// countRecentUnits estimates how many units the layer of an experiment could enroll during a run that the step starts, from an equally long
// period before now. It reads too much for the definitions lock. The result is 0 if the step starts no run, or if the traffic is unknown,
// because a slow disk must not prevent the start.
func (s *Store) countRecentUnits(ctx context.Context, key string, step experiment.Step) (units float64) {
	if step.To != experiment.StateRunning && !step.NewRun {
		return 0
	}
	_ = pgtx.Read(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error { // The change itself reports an unknown experiment.
		e, err := readExperiment(ctx, tx, key)
		if err != nil || e.Run != nil && !step.NewRun {
			return err
		}
		layer, err := readLayer(ctx, tx, e.Layer)
		if err != nil {
			return err
		}
		domains, err := readDomains(ctx, tx)
		if err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, limitCountSQL+`; SET LOCAL jit = off`); err != nil {
			return err
		}
		now := s.timestamp()
		err = tx.QueryRow(ctx, recentUnitsSQL, layer.UnitType, now.Add(-runplan.Duration(e.Start, e.End, now)), now, sampledUnits).Scan(&units)
		units *= experiment.EnrollableShare(layer.Domain, domains)
		return err
	})
	return units
}

// historySinceSQL returns the time from which all events will exist during a run from $1 to $2, or null if there is no such limit. Events are
// missing in archived months, and the retention setting deletes further months, but none from the run's own months.
const historySinceSQL = `
SELECT greatest(
	(SELECT max((to_date(month, 'YYYY-MM') + interval '1 month') AT TIME ZONE 'UTC') FROM incomplete_month WHERE is_restorable),
	(SELECT date_trunc('month', least($1::timestamptz AT TIME ZONE 'UTC', $2::timestamptz AT TIME ZONE 'UTC' - make_interval(months => months))) AT TIME ZONE 'UTC'
		FROM event_retention WHERE months > 0))`

// chooseRunMethod returns the method for the new run of e. recentUnits is the result of countRecentUnits. While an earlier release runs on a
// node, the run gets the method of that release, so that all nodes report the same results.
func chooseRunMethod(ctx context.Context, tx pgx.Tx, e experiment.Experiment, recentUnits float64) (m experiment.RunMethod, err error) {
	if older, err := findOlderNodes(ctx, tx, listensBeforeFormat6()...); err != nil || len(older) > 0 {
		return m, err
	}
	m.TunedUnits = runplan.TuneUnits(recentUnits*comparedShare(e.Definition), e.MaxUnits)
	if m.IsAdjusted = !e.SkipVarianceReduction; !m.IsAdjusted {
		return m, nil
	}
	var since *time.Time
	start := e.Run.StartedAt
	if err := tx.QueryRow(ctx, historySinceSQL, start, runplan.ExpectedEnd(e.Start, e.End, start)).Scan(&since); err != nil {
		return m, fmt.Errorf("find the events that will be kept during the run: %w", err)
	}
	if since != nil {
		m.HistorySince = since.UTC()
	}
	return m, nil
}

// comparedShare returns the share of its layer's units that d puts into the control and an average other treatment together.
func comparedShare(d experiment.Definition) float64 {
	var slots, control, others, otherCount float64
	for _, r := range d.Slots {
		slots += float64(r.To - r.From)
	}
	if len(d.Ramp) > 0 {
		slots = min(slots, float64(d.Ramp[len(d.Ramp)-1].Slots))
	}
	for _, t := range d.Treatments {
		if t.Control {
			control = float64(t.Weight)
		} else if t.Weight > 0 {
			others, otherCount = others+float64(t.Weight), otherCount+1
		}
	}
	return slots / experiment.SlotCount * (control + others/max(otherCount, 1)) / (control + others)
}
