// Package interim stores the interim analyses of runs with a group sequential test, so that late data do not change an analysis.
// Only a retraction, which is a voided event or a changed exclusion, causes another evaluation.
package interim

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
	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// analysisBasis returns a hash of the planned sample size, the follow-up period and the goals of e. Stored interim
// analyses are keyed by this hash, so changing the goals invalidates them.
func analysisBasis(e experiment.Experiment) string {
	var goals []experiment.Metric
	var longest time.Duration // Unlike analysis.FollowUp, this value must be the same in every release, because the hash is stored.
	for _, m := range analysis.GoalsOf(e) {
		followUp, window := analysis.WaitsOf(e, m)
		goals, longest = append(goals, m.Bare()), max(longest, followUp, window)
	}
	text, _ := json.Marshal([]any{e.PlannedUnits, longest, goals}) // valid metrics can be encoded
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

const (
	// readAnalysesSQL returns the stored interim analyses of a run, and the time for analysis.Interim.Upgraded.
	readAnalysesSQL = `
SELECT (SELECT jsonb_agg(analysis ORDER BY no) FROM interim_analysis WHERE run_id = $1 AND basis = $2),
	(SELECT upgraded_at FROM legacy_plan WHERE run_id = $1)`

	// retractionsSQL selects the retractions c of the run $1.
	retractionsSQL = `input_change c WHERE c.kind = '` + string(inputs.Retractions) + `' AND c.subject = $1::integer::text`

	// outdatesSQL is true if the retraction c concerns the data of the analysis a, and follows its evaluation.
	outdatesSQL = `c.no > coalesce((a.analysis ->> 'retraction')::bigint, 0) AND c.since <= coalesce(a.analysis ->> 'until', a.analysis ->> 'at')::timestamptz`

	// readRetractionsSQL returns the number of the latest retraction, and the numbers of the outdated analyses.
	readRetractionsSQL = `
SELECT (SELECT coalesce(max(c.no), 0) FROM ` + retractionsSQL + `),
	ARRAY(SELECT a.no FROM interim_analysis a WHERE run_id = $1 AND basis = $2 AND EXISTS (SELECT FROM ` + retractionsSQL + ` AND ` + outdatesSQL + `))`

	// deleteOutdatedSQL deletes the analyses that the retractions up to the number $3 have outdated.
	deleteOutdatedSQL = `
DELETE FROM interim_analysis a WHERE run_id = $1 AND basis = $2 AND EXISTS (SELECT FROM ` + retractionsSQL + ` AND c.no <= $3 AND ` + outdatesSQL + `)`

	// storeAnalysesSQL stores the interim analyses in the JSON array $3 ("look" in the SQL) under the analysisBasis $2. It never
	// overwrites a final analysis, even if two nodes evaluate it at the same time.
	storeAnalysesSQL = `
INSERT INTO interim_analysis AS stored (run_id, basis, no, final, analysis)
SELECT $1, $2, (look ->> 'no')::smallint, look ? 'final', look FROM jsonb_array_elements($3::jsonb) look
ON CONFLICT (run_id, basis, no) DO UPDATE SET final = excluded.final, analysis = excluded.analysis WHERE NOT stored.final`
)

// Read returns the stored interim analyses of the run of e.
func Read(ctx context.Context, tx pgx.Tx, e experiment.Experiment) (interim analysis.Interim, err error) {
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

// Compute computes the interim analyses of a run from raw events. newlyFinal has the analyses that have just become
// final, which the caller should store. Stored analyses are used only for reports with the default settings.
func Compute(
	ctx context.Context, events eventsql.Scope, e experiment.Experiment, settings content.Settings, now time.Time,
) (interim analysis.Interim, newlyFinal []analysis.InterimAnalysis, err error) {
	known, err := Read(ctx, events.Tx, e)
	if err != nil {
		return interim, nil, err
	}
	settings.AfterStop = 0 // no interim analysis ends after the stop
	isCustom := analysis.CustomSetting(settings) != ""
	var retraction int64
	if isCustom {
		known.Analyses = nil
	} else if retraction, err = dropOutdated(ctx, events.Tx, e, &known); err != nil {
		return interim, nil, err
	}
	if settings.AsOf != nil && settings.AsOf.Before(now) {
		now = *settings.AsOf
	}
	if interim, err = analysis.ComputeInterimAnalyses(ctx, eventsql.InterimSource{Scope: events, StartedAt: e.Run.StartedAt}, e, known, now); err != nil || isCustom {
		return interim, nil, err
	}
	for i := len(known.Final()); i < len(interim.Analyses); i++ {
		interim.Analyses[i].Retraction = retraction
	}
	return interim, interim.Final()[len(known.Final()):], nil
}

// dropOutdated removes the analyses from known that a retraction has outdated, and returns the number of the run's latest retraction.
func dropOutdated(ctx context.Context, tx pgx.Tx, e experiment.Experiment, known *analysis.Interim) (latest int64, err error) {
	if e.PlannedUnits == 0 {
		return 0, nil
	}
	var outdated []int
	if err := tx.QueryRow(ctx, readRetractionsSQL, e.Run.ID, analysisBasis(e)).Scan(&latest, &outdated); err != nil {
		return 0, fmt.Errorf("find the outdated interim analyses: %w", err)
	}
	known.Analyses = slices.DeleteFunc(known.Analyses, func(l analysis.InterimAnalysis) bool { return slices.Contains(outdated, l.No) })
	return latest, nil
}

// Store stores interim analyses of the run of e, in place of the outdated analyses.
func Store(ctx context.Context, tx pgx.Tx, e experiment.Experiment, analyses []analysis.InterimAnalysis) error {
	if len(analyses) == 0 {
		return nil
	}
	if retraction := analyses[len(analyses)-1].Retraction; retraction > 0 {
		if _, err := tx.Exec(ctx, deleteOutdatedSQL, e.Run.ID, analysisBasis(e), retraction); err != nil {
			return err
		}
	}
	_, err := tx.Exec(ctx, storeAnalysesSQL, e.Run.ID, analysisBasis(e), analyses)
	return err
}

// Discard deletes the analyses of a run, so that the next report evaluates them again.
func Discard(ctx context.Context, tx pgx.Tx, run int32) error {
	_, err := tx.Exec(ctx, `DELETE FROM interim_analysis WHERE run_id = $1`, run)
	return err
}
