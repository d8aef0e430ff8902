package aggregates

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// analysisBasis returns a hash of the planned sample size, the follow-up period and the goals of e. Stored interim
// analyses are keyed by this hash, so changing the goals invalidates them.
func analysisBasis(e experiment.Experiment) string {
	var goals []experiment.Metric
	for _, m := range analysis.GoalsOf(e) {
		goals = append(goals, m.Bare())
	}
	text, _ := json.Marshal([]any{e.PlannedUnits, analysis.FollowUp(e), goals}) // valid metrics can be encoded
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

const (
	// readAnalysesSQL returns the stored interim analyses of a run, and the time for analysis.Interim.Upgraded.
	readAnalysesSQL = `
SELECT (SELECT jsonb_agg(analysis ORDER BY no) FROM interim_analysis WHERE run_id = $1 AND basis = $2),
	(SELECT upgraded_at FROM legacy_plan WHERE run_id = $1)`

	// storeAnalysesSQL stores the interim analyses in the JSON array $3 ("look" in the SQL) under the analysisBasis $2. It never
	// overwrites a final analysis, even if two nodes evaluate it at the same time.
	storeAnalysesSQL = `
INSERT INTO interim_analysis AS stored (run_id, basis, no, final, analysis)
SELECT $1, $2, (look ->> 'no')::smallint, look ? 'final', look FROM jsonb_array_elements($3::jsonb) look
ON CONFLICT (run_id, basis, no) DO UPDATE SET final = excluded.final, analysis = excluded.analysis WHERE NOT stored.final`
)

// readInterimAnalyses returns the stored interim analyses of the run of e.
func readInterimAnalyses(ctx context.Context, tx pgx.Tx, e experiment.Experiment) (interim analysis.Interim, err error) {
	if e.PlannedUnits == 0 {
		return interim, nil
	}
	var upgraded *time.Time
	if err := tx.QueryRow(ctx, readAnalysesSQL, e.Run.ID, analysisBasis(e)).Scan(&interim.Analyses, &upgraded); err != nil {
		return interim, fmt.Errorf("read the interim analyses: %w", err)
	}
	if upgraded != nil {
		interim.Upgraded = *upgraded
	}
	return interim, nil
}

// ComputeInterimAnalyses computes the interim analyses of a run from raw events. newlyFinal has the analyses that have just become
// final, which the caller should store. Stored analyses are used only for reports with the default settings.
func ComputeInterimAnalyses(
	ctx context.Context, events eventsql.Scope, e experiment.Experiment, settings content.Settings, now time.Time,
) (interim analysis.Interim, newlyFinal []analysis.InterimAnalysis, err error) {
	known, err := readInterimAnalyses(ctx, events.Tx, e)
	if err != nil {
		return interim, nil, err
	}
	settings.AfterStop = 0 // no interim analysis ends after the stop
	if !Serves(settings) {
		known.Analyses = nil
	}
	if settings.AsOf != nil && settings.AsOf.Before(now) {
		now = *settings.AsOf
	}
	if interim, err = analysis.ComputeInterimAnalyses(ctx, eventsql.InterimSource{Scope: events, StartedAt: e.Run.StartedAt}, e, known, now); err != nil || !Serves(settings) {
		return interim, nil, err
	}
	return interim, interim.Final()[len(known.Final()):], nil
}

// StoreInterimAnalyses stores interim analyses that have become final.
func StoreInterimAnalyses(ctx context.Context, db Writer, e experiment.Experiment, analyses []analysis.InterimAnalysis) error {
	if len(analyses) == 0 {
		return nil
	}
	return execDetached(ctx, db, storeAnalysesSQL, e.Run.ID, analysisBasis(e), analyses)
}

// refreshInterimAnalyses evaluates and stores the interim analyses of a run. known has the analyses that are stored so far.
// It also stores analyses that still wait for their follow-up period or are not final, because a report from the aggregates
// does not read raw events.
func refreshInterimAnalyses(ctx context.Context, events eventsql.Scope, e experiment.Experiment, known analysis.Interim, now time.Time) error {
	interim, err := analysis.ComputeInterimAnalyses(ctx, eventsql.InterimSource{Scope: events, StartedAt: e.Run.StartedAt}, e, known, now)
	if err != nil {
		return err
	}
	if _, err = events.Tx.Exec(ctx, `DELETE FROM interim_analysis WHERE run_id = $1 AND NOT final`, e.Run.ID); err == nil && len(interim.Analyses) > 0 {
		_, err = events.Tx.Exec(ctx, storeAnalysesSQL, e.Run.ID, analysisBasis(e), interim.Analyses)
	}
	if err != nil {
		return fmt.Errorf("store the interim analyses: %w", err)
	}
	return nil
}

// isAnalysisDue reports whether a run with these counts needs a new interim analysis, or a stored analysis needs to be
// evaluated.
func isAnalysisDue(e experiment.Experiment, known analysis.Interim, counts []analysis.Count, now time.Time) bool {
	last, stopped := 0, !e.Run.StoppedAt.IsZero()
	for _, stored := range known.Analyses {
		// An analysis that is not final is evaluated again with exponential backoff, because each evaluation reads all
		// events.
		pause := min(stored.LastEvaluated.Sub(stored.FirstEvaluated), time.Hour)
		cancelled := stopped && stored.Until.After(e.Run.StoppedAt)
		followUpEnded := stored.IsPending() && !cancelled && !now.Before(stored.Until)
		retryDue := !stored.IsPending() && !stored.Final && !now.Before(stored.LastEvaluated.Add(pause))
		if followUpEnded || retryDue {
			return true
		}
		last = stored.No
	}
	return analysis.LastAnalysisReached(e, counts) > last
}

// Interim returns the interim analyses of a planned run (a group sequential test) that has aggregates. An analysis that
// an earlier release stored with the aggregates is included if it was significant, or if there is no other analysis.
func (k *Sums) Interim(ctx context.Context, e experiment.Experiment) (analysis.Interim, error) {
	interim, err := readInterimAnalyses(ctx, k.events.Tx, e)
	if k.EventsArchived {
		interim.Stop = k.spec.Stop
	}
	legacy := k.spec.Look
	if err != nil || legacy == nil || e.PlannedUnits == 0 {
		return interim, err
	}
	if significant, err := analysis.HasVerdict(ctx, k, e, *legacy); err != nil || !significant && len(interim.Analyses) > 0 {
		return interim, err
	}
	interim.Analyses = slices.DeleteFunc(interim.Analyses, func(l analysis.InterimAnalysis) bool { return l.No == legacy.No || l.No < legacy.No && l.IsPending() })
	interim.Analyses = append(interim.Analyses, *legacy)
	slices.SortFunc(interim.Analyses, func(a, b analysis.InterimAnalysis) int { return a.No - b.No })
	return interim, nil
}
