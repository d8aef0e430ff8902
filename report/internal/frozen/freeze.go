package frozen

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/interim"
)

// IsFrozen reports whether the finished run of e, which began at start, has an up-to-date final result. While the
// raw events still exist, a final result expires after an hour, because late events may have arrived.
func IsFrozen(ctx context.Context, tx pgx.Tx, e experiment.Experiment, start time.Time) (frozen bool, err error) {
	legacy, err := legacyThrough(ctx, tx, e)
	if err != nil {
		return false, err
	}
	var isRecent *bool
	err = tx.QueryRow(ctx, `SELECT greatest((SELECT through FROM frozen_result WHERE run_id = $1), $2) > now() - interval '1 hour'`, e.Run.ID, legacy).Scan(&isRecent)
	if err != nil {
		return false, fmt.Errorf("cannot check whether the run has a final result: %w", err)
	}
	if isRecent == nil || *isRecent {
		return isRecent != nil, nil
	}
	return HasArchivedEvents(ctx, tx, e, NeededSince(e, start))
}

// Compute returns the final result of a stopped run, or nil if the run is already frozen. start is when the run began, or the
// time of its first assignment if that is earlier.
func Compute(ctx context.Context, v eventsql.View, e experiment.Experiment, start time.Time) (*Result, error) {
	if frozen, err := IsFrozen(ctx, v.Tx, e, start); frozen || err != nil {
		return nil, err
	}
	weights, err := v.Weights(ctx, e.ID)
	if err != nil {
		return nil, err
	}
	r := &Result{Recording: analysis.Recording{Strata: analysis.StrataOf(e, weights), Metrics: bareMetrics(e)}}
	if err := v.Tx.QueryRow(ctx, `SELECT now()`).Scan(&r.Through); err != nil {
		return nil, err
	}
	s := eventsql.NewScope(v, *e.Run, content.Settings{}, e.Run.StoppedAt).Stratified(r.Strata)
	first, err := s.FirstExposure(ctx) // Imported exposures may precede the run's start.
	if err != nil {
		return nil, err
	}
	if first.Before(start) {
		start = first
	}
	r.Since = NeededSince(e, start).UTC()
	if r.Counts, r.Sums, err = analysis.Record(ctx, s, e, r.Metrics); err != nil {
		return nil, err
	}
	if r.Checks, err = s.Check(ctx, e, analysis.CountExposed(r.Counts)); err != nil {
		return nil, err
	}
	known, _, err := interim.Compute(ctx, s, e, content.Settings{}, r.Through)
	r.analyses = known.Analyses
	return r, err
}

// Store stores a result and its interim analyses, unless the run has a later result.
func (r *Result) Store(ctx context.Context, tx pgx.Tx, e experiment.Experiment) error {
	_, err := tx.Exec(ctx, `
INSERT INTO frozen_result AS stored (run_id, through, result) VALUES ($1, $2, $3)
ON CONFLICT (run_id) DO UPDATE SET through = excluded.through, result = excluded.result WHERE stored.through < excluded.through`, e.Run.ID, r.Through, r)
	if err != nil {
		return err
	}
	return interim.Store(ctx, tx, e, r.analyses)
}
