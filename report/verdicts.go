package report

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/results"
)

// The verdict of a stopped run is recorded by the first computation of its standard report that starts after a decision about the
// run. A stored result therefore never becomes the recorded verdict. RecordVerdicts only starts such a computation early.
const (
	verdictWait     = 2 * time.Second // how long RecordVerdicts waits; the computation then continues in the background
	verdictInterval = 5 * time.Second
	verdictRetries  = time.Hour // After this time, an unrecorded verdict waits for the next request for the report.
)

// decision is the latest of a run's stop, the shipment of a treatment, and the writing of the conclusion.
type decision struct {
	occasion content.Occasion
	at       time.Time
	// recorded has the recorded verdict and its decision, which may be an earlier decision. It is nil if no verdict is recorded.
	recorded *content.VerdictChange
}

func (d decision) lacksVerdict() bool { return d.recorded == nil || d.recorded.DecidedAt.Before(d.at) }

// isSupersededBy reports whether the current verdict should replace the recorded verdict.
func (d decision) isSupersededBy(current content.RunVerdict) bool {
	if d.lacksVerdict() {
		return true
	}
	// The events of a run can be imported after its stop. Until then, the run has no verdict to remember.
	was := d.recorded
	return was.Occasion == content.OccasionStop && !hasEvents(was.Recorded) && hasEvents(current)
}

func hasEvents(v content.RunVerdict) bool {
	return slices.ContainsFunc(v.Results, func(r content.VerdictResult) bool { return r.Converted > 0 })
}

// hasVerdict reports whether the run of e has ended, and can have a winner.
func (r *Reporter) hasVerdict(e experiment.Experiment) bool {
	return r.o.Past != nil && e.Run != nil && !e.Run.StoppedAt.IsZero() && !e.AA
}

// selectsStandardData reports whether the canonical settings s count the same units and events as the standard report.
func selectsStandardData(s Settings) bool {
	return s == Settings{Run: s.Run, By: s.By, Days: s.Days, Baseline: s.Baseline, Afresh: s.Afresh}
}

const readDecisionSQL = `
SELECT c.at, v.occasion, v.decided_at, v.verdict FROM run r
LEFT JOIN conclusion c ON c.experiment_id = r.experiment_id AND c.run_no = r.no
LEFT JOIN run_verdict v ON v.run_id = r.id
WHERE r.id = $1`

// readDecision returns the latest decision about the run of e, which has ended.
func (r *Reporter) readDecision(ctx context.Context, e experiment.Experiment) (d decision, err error) {
	versions, err := r.o.Past.Versions(ctx, e.Key)
	if err != nil {
		return d, err
	}
	d = decision{occasion: content.OccasionStop, at: e.Run.StoppedAt}
	for i, v := range versions {
		if i > 0 && isOfRun(v, e.Run) && v.Outcome.Ship != "" && v.Outcome.Ship != versions[i-1].Outcome.Ship {
			d.occasion, d.at = content.OccasionShip, v.UpdatedAt
		}
	}
	var (
		concludedAt, decidedAt *time.Time
		occasion               *content.Occasion
		verdict                *content.RunVerdict
	)
	err = r.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, readDecisionSQL, e.Run.ID).Scan(&concludedAt, &occasion, &decidedAt, &verdict)
	})
	if err != nil {
		return d, fmt.Errorf("read the recorded verdict: %w", err)
	}
	if concludedAt != nil && !concludedAt.Before(d.at) {
		d.occasion, d.at = content.OccasionConclusion, *concludedAt
	}
	if verdict != nil {
		d.recorded = &content.VerdictChange{Occasion: *occasion, DecidedAt: decidedAt.UTC(), Recorded: *verdict}
	}
	return d, nil
}

// buildComparedReport is buildReport. For a stopped run, it also records the verdict or compares it with the recorded verdict.
// canonical is the canonical form of s.
func (r *reading) buildComparedReport(ctx context.Context, e experiment.Experiment, isFrozen bool, s, canonical Settings) (Report, error) {
	if !r.hasVerdict(e) || !selectsStandardData(canonical) {
		return r.buildReport(ctx, e, isFrozen, s)
	}
	d, err := r.readDecision(ctx, e) // The report's snapshot must be later than the decision.
	if err != nil {
		return Report{}, err
	}
	out, err := r.buildReport(ctx, e, isFrozen, s)
	// The raw events of a frozen run may be incomplete. Such a report names the cause and has no verdict, but the run keeps its verdict.
	ignoresFinalResult := isFrozen && !out.MovedOut
	if err != nil || ignoresFinalResult && analysis.GoalsLackEvents(e, out.Missing) {
		return out, err
	}
	// A report that ignores the interim analyses or the final result may have another verdict than the standard report.
	current, isStandard := out.RunVerdict(), !canonical.Afresh && !ignoresFinalResult
	if isStandard && d.isSupersededBy(current) && r.storeVerdict(ctx, e.Run.ID, d, current) || d.recorded == nil {
		return out, nil
	}
	if d.recorded.Current = current; !d.recorded.Agrees() {
		out.VerdictChange = d.recorded
		out.Warnings = content.Warn(out)
	}
	return out, nil
}

// storeVerdictSQL replaces the verdict of an earlier decision, or the verdict that was computed at $5. Of two concurrent
// computations for one decision, the first one counts.
const storeVerdictSQL = `
INSERT INTO run_verdict AS stored (run_id, occasion, decided_at, verdict) VALUES ($1, $2, $3, $4)
ON CONFLICT (run_id) DO UPDATE SET occasion = excluded.occasion, decided_at = excluded.decided_at, verdict = excluded.verdict
WHERE stored.decided_at < excluded.decided_at OR stored.verdict ->> 'at' = $5`

// storeVerdict records the verdict for a decision. A report must not wait while writes are blocked, so a failure leaves the
// verdict to a later computation.
func (r *Reporter) storeVerdict(ctx context.Context, run int32, d decision, v content.RunVerdict) (isStored bool) {
	if r.o.Writer == nil {
		return false
	}
	replaced := ""
	if d.recorded != nil {
		replaced = d.recorded.Recorded.At.Format(time.RFC3339Nano)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), verdictWait)
	defer cancel()
	return pgtx.Write(ctx, r.o.Writer, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, storeVerdictSQL, run, d.occasion, d.at, v, replaced)
		return err
	}) == nil
}

// RecordVerdicts records the verdict of each run of an experiment that was recently stopped, shipped or concluded. Later reports
// warn if their verdict differs. RecordVerdicts returns within about two seconds. IsComputing recognizes the error for a verdict
// that will be recorded in the background.
func (r *Reporter) RecordVerdicts(ctx context.Context, key string) error {
	if r.o.Past == nil || r.o.Writer == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, verdictWait)
	defer cancel()
	versions, err := r.o.Past.Versions(ctx, key)
	if err != nil || len(versions) == 0 {
		return err
	}
	var errs []error
	for _, e := range slices.Backward(append(experiment.EarlierRuns(versions), versions[len(versions)-1].Experiment)) {
		if !r.hasVerdict(e) {
			continue
		}
		if err := r.recordVerdict(ctx, e); err != nil {
			errs = append(errs, fmt.Errorf("record the verdict of run %d of experiment %q: %w", e.Run.No, key, err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(errs...)
}

func (r *Reporter) recordVerdict(ctx context.Context, e experiment.Experiment) error {
	d, err := r.readDecision(ctx, e)
	if err != nil || !d.lacksVerdict() || r.o.Now().Sub(d.at) > verdictRetries {
		return err
	}
	wait := results.Wait{Timeout: verdictWait, Recompute: true, OnlyNew: true}
	result, origin, err := r.getReport(ctx, e.Key, Settings{Run: e.Run.No, Outlook: true}, wait)
	if err == nil { // The summary may still describe the running experiment, or a change from the replaced verdict.
		r.updateSummary(ctx, e, result, origin.Inputs)
	}
	return err
}

const listRecentlyChangedSQL = `
SELECT key FROM experiment e WHERE run_id IS NOT NULL AND (state IN ('stopped', 'archived') OR (SELECT no > 1 FROM run WHERE id = e.run_id))
	AND (updated_at > $1 OR EXISTS (SELECT FROM conclusion WHERE experiment_id = e.id AND at > $1))
ORDER BY id`

// VerdictTask returns the background task that records the verdicts that no request has recorded. A report may have failed, or a
// node of an earlier release may have received the decision.
func (r *Reporter) VerdictTask() task.Task {
	return task.Task{Name: "verdicts", Interval: verdictInterval, Step: func(ctx context.Context) error {
		var keys []string
		err := r.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
			rows, _ := c.Query(ctx, listRecentlyChangedSQL, r.o.Now().Add(-verdictRetries)) // CollectRows returns the error.
			keys, err = pgx.CollectRows(rows, pgx.RowTo[string])
			return err
		})
		for _, key := range keys {
			if failure := r.RecordVerdicts(ctx, key); !IsComputing(failure) {
				err = errors.Join(err, failure)
			}
		}
		return err
	}}
}
