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

// analysisBasis returns a hash of the plan and the goals of e. Stored interim analyses are keyed by this hash, so
// changing the goals invalidates them.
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
	readLooksSQL = `
SELECT (SELECT jsonb_agg(analysis ORDER BY no) FROM interim_analysis WHERE run_id = $1 AND basis = $2),
	(SELECT upgraded_at FROM legacy_plan WHERE run_id = $1)`

	// storeLooksSQL never overwrites a final analysis, even if two nodes evaluate it at the same time.
	storeLooksSQL = `
INSERT INTO interim_analysis AS stored (run_id, basis, no, final, analysis)
SELECT $1, $2, (look ->> 'no')::smallint, look ? 'final', look FROM jsonb_array_elements($3::jsonb) look
ON CONFLICT (run_id, basis, no) DO UPDATE SET final = excluded.final, analysis = excluded.analysis WHERE NOT stored.final`
)

// readLooks returns the stored interim analyses of the run of e.
func readLooks(ctx context.Context, tx pgx.Tx, e experiment.Experiment) (in analysis.Interim, err error) {
	if e.PlannedUnits == 0 {
		return in, nil
	}
	var upgraded *time.Time
	if err := tx.QueryRow(ctx, readLooksSQL, e.Run.ID, analysisBasis(e)).Scan(&in.Looks, &upgraded); err != nil {
		return in, fmt.Errorf("read the interim analyses: %w", err)
	}
	if upgraded != nil {
		in.Upgraded = *upgraded
	}
	return in, nil
}

// TakeLooks computes the interim analyses of a run from raw events. fresh has the analyses that have just become final,
// which the caller passes to StoreLooks. Stored analyses are used only for reports with the default settings.
func TakeLooks(
	ctx context.Context, events eventsql.Scope, e experiment.Experiment, by content.Settings, now time.Time,
) (all analysis.Interim, fresh []analysis.Look, err error) {
	known, err := readLooks(ctx, events.Tx, e)
	if err != nil {
		return all, nil, err
	}
	by.AfterStop = 0 // no interim analysis ends after the stop
	if !Serves(by) {
		known.Looks = nil
	}
	if by.AsOf != nil && by.AsOf.Before(now) {
		now = *by.AsOf
	}
	if all, err = analysis.TakeLooks(ctx, eventsql.Looks{Scope: events, StartedAt: e.Run.StartedAt}, e, known, now); err != nil || !Serves(by) {
		return all, nil, err
	}
	return all, all.Final()[len(known.Final()):], nil
}

// StoreLooks stores interim analyses that have become final.
func StoreLooks(ctx context.Context, db Writer, e experiment.Experiment, looks []analysis.Look) error {
	if len(looks) == 0 {
		return nil
	}
	return execDetached(ctx, db, storeLooksSQL, e.Run.ID, analysisBasis(e), looks)
}

// refreshLooks evaluates and stores the interim analyses of a run. It also stores analyses that are waiting or not
// final, because a report from the aggregates does not read raw events.
func refreshLooks(ctx context.Context, events eventsql.Scope, e experiment.Experiment, known analysis.Interim, now time.Time) error {
	all, err := analysis.TakeLooks(ctx, eventsql.Looks{Scope: events, StartedAt: e.Run.StartedAt}, e, known, now)
	if err != nil {
		return err
	}
	if _, err = events.Tx.Exec(ctx, `DELETE FROM interim_analysis WHERE run_id = $1 AND NOT final`, e.Run.ID); err == nil && len(all.Looks) > 0 {
		_, err = events.Tx.Exec(ctx, storeLooksSQL, e.Run.ID, analysisBasis(e), all.Looks)
	}
	if err != nil {
		return fmt.Errorf("store the interim analyses: %w", err)
	}
	return nil
}

// looksAreDue reports whether a run with these counts needs a new interim analysis, or a stored analysis needs to be
// evaluated.
func looksAreDue(e experiment.Experiment, known analysis.Interim, counts []analysis.Count, now time.Time) bool {
	last, stopped := 0, !e.Run.StoppedAt.IsZero()
	for _, look := range known.Looks {
		// An analysis that is not final is evaluated again with exponential backoff, because each evaluation reads all
		// events.
		pause := min(look.LastEvaluated.Sub(look.FirstEvaluated), time.Hour)
		cancelled := stopped && look.Until.After(e.Run.StoppedAt)
		followUpEnded := look.Waits() && !cancelled && !now.Before(look.Until)
		retryDue := !look.Waits() && !look.Final && !now.Before(look.LastEvaluated.Add(pause))
		if followUpEnded || retryDue {
			return true
		}
		last = look.No
	}
	return analysis.LookDue(e, counts) > last
}

// Interim returns the interim analyses of a planned run that has aggregates. An analysis that an earlier release stored
// with the aggregates is included if it gave a verdict, or if there is no other analysis.
func (k *Sums) Interim(ctx context.Context, e experiment.Experiment) (analysis.Interim, error) {
	in, err := readLooks(ctx, k.events.Tx, e)
	if k.Gone {
		in.Stop = k.spec.Stop
	}
	legacy := k.spec.Look
	if err != nil || legacy == nil || e.PlannedUnits == 0 {
		return in, err
	}
	if decided, err := analysis.HasVerdict(ctx, k, e, *legacy); err != nil || !decided && len(in.Looks) > 0 {
		return in, err
	}
	in.Looks = slices.DeleteFunc(in.Looks, func(l analysis.Look) bool { return l.No == legacy.No || l.No < legacy.No && l.Waits() })
	in.Looks = append(in.Looks, *legacy)
	slices.SortFunc(in.Looks, func(a, b analysis.Look) int { return a.No - b.No })
	return in, nil
}
