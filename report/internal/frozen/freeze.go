package frozen

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/gaps"
	"github.com/xpd-platform/xpd/report/internal/interim"
	"github.com/xpd-platform/xpd/report/internal/results"
)

// ReadRevision returns a number that increases when the experiment is edited, or when its run may need other events.
func ReadRevision(ctx context.Context, tx pgx.Tx, e experiment.Experiment) (revision int64, err error) {
	err = tx.QueryRow(ctx, `SELECT $1 + coalesce((SELECT revision FROM run_need WHERE run_id = $2), 0)`, e.Version, e.Run.ID).Scan(&revision)
	return revision, err
}

// Compute returns the final result of a stopped run, or nil if the run is already frozen. start is when the run began, or the
// time of its first assignment if that is earlier.
func Compute(ctx context.Context, v eventsql.View, e experiment.Experiment, start time.Time) (*Result, error) {
	missing, err := gaps.ReadForRun(ctx, v.Tx, *e.Run)
	if err != nil {
		return nil, err
	}
	if final, err := Find(ctx, v, e, missing); final != nil || err != nil {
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
	r.Since, r.CountedSince = gaps.NeededSince(e, start).UTC(), gaps.CountedSince(e, start).UTC()
	if r.Revision, err = ReadRevision(ctx, v.Tx, e); err != nil {
		return nil, err
	}
	if r.Missing, err = missing.FindMissing(ctx, s, e, content.Settings{}); err != nil {
		return nil, err
	}
	if r.Counts, r.Sums, err = analysis.Record(ctx, s, e, r.Metrics); err != nil {
		return nil, err
	}
	if r.Checks, err = s.Check(ctx, e, analysis.CountExposed(r.Counts)); err != nil {
		return nil, err
	}
	if r.EarlierMismatch, err = analysis.FindEarlierMismatch(ctx, s, e, weights, first, s.Horizon); err != nil {
		return nil, err
	}
	if r.Uncounted, err = s.FindUncounted(ctx, e, first); err != nil {
		return nil, err
	}
	known, _, err := interim.Compute(ctx, s, e, content.Settings{}, r.Through)
	if !analysis.GoalsLackEvents(e, r.Missing) {
		r.analyses = known.Analyses
	}
	return r, err
}

// Store stores a result and its interim analyses, unless the run has a later result. It discards the run's cached results, which
// would otherwise become valid again after a restore.
func (r *Result) Store(ctx context.Context, tx pgx.Tx, e experiment.Experiment) error {
	_, err := tx.Exec(ctx, `
INSERT INTO frozen_result AS stored (run_id, through, result) VALUES ($1, $2, $3)
ON CONFLICT (run_id) DO UPDATE SET through = excluded.through, result = excluded.result WHERE stored.through < excluded.through`, e.Run.ID, r.Through, r)
	if err != nil {
		return err
	}
	if err := results.Discard(ctx, tx, e.Run.ID); err != nil {
		return err
	}
	return interim.Store(ctx, tx, e, r.analyses)
}
