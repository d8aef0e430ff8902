package results

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/refresh"
)

const (
	// publishSQL stores the progress of a computation. If the node stops, its claim expires and another node takes over.
	publishSQL = `
INSERT INTO report_result (key, run_id, request, progress, claimed_until) VALUES ($1, $2, $3, $4, now() + interval '6 seconds')
ON CONFLICT (key) DO UPDATE SET progress = excluded.progress, claimed_until = excluded.claimed_until`

	// storeSQL stores a result whose computation took $6, unless another node has stored a result that it started later.
	storeSQL = `
INSERT INTO report_result AS stored (key, run_id, request, basis, result, computed_at, refresh_after, inputs, facts)
VALUES ($1, $2, $3, $4, $5, now() - $6::interval, $7, $8, $9)
ON CONFLICT (key) DO UPDATE SET basis = excluded.basis, result = excluded.result, computed_at = excluded.computed_at,
	refresh_after = excluded.refresh_after, inputs = excluded.inputs, facts = excluded.facts, progress = NULL, claimed_until = DEFAULT,
	early_refreshes = (SELECT CASE WHEN changed_at IS NULL THEN 0 ELSE stored.early_refreshes + 1 END FROM missed_changes(stored.inputs))
WHERE stored.computed_at NOT BETWEEN excluded.computed_at AND now()`

	// markRequestedSQL records a request. $2 is true for the request of a client, and $3 if this node starts a computation.
	markRequestedSQL = `
UPDATE report_result SET requested_at = now(), viewed_at = CASE WHEN $2 THEN now() ELSE viewed_at END,
	claimed_until = CASE WHEN $3 THEN greatest(claimed_until, now() + interval '6 seconds') ELSE claimed_until END
WHERE key = $1`

	deleteSQL = `DELETE FROM report_result WHERE key = $1`

	// postponeSQL delays the next background attempt after a failure.
	postponeSQL = `
UPDATE report_result SET progress = NULL, claimed_until = now() + greatest(interval '10 seconds', refresh_after, now() - requested_at) WHERE key = $1`
)

// row is a job's row of report_result. All fields are empty if there is no row.
type row struct {
	Result        json.RawMessage
	Progress      *sharedProgress
	RunHasResults bool
	IsClaimed     bool
	State         refresh.State
	Changes       int64 // the present count of changes, even without a row
	Inputs        []inputs.Input
	ChangedAt     *time.Time // of the latest change that Result lacks
	IsErased      bool       // the stored result may show erased data, and is not returned
}

func (r row) origin() Origin {
	isCurrent := refresh.Decide(r.State).IsCurrent
	o := Origin{IsStored: !isCurrent, IsUnchanged: isCurrent, Inputs: r.Inputs}
	if r.ChangedAt != nil {
		o.NewerDataAt = r.ChangedAt.UTC()
	}
	return o
}

// sharedProgress is the content of the column progress.
type sharedProgress struct {
	content.Progress

	ExpectsRepeat bool `json:"expects_repeat"` // see Tracker
}

func (r row) expectsRepeat() bool { return r.Progress != nil && r.Progress.ExpectsRepeat }

func (s *Store) load(ctx context.Context, job Job) (r row, err error) {
	if s.writer == nil {
		return r, nil
	}
	err = s.reader.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		r.State, r.Changes, err = scanState(c.QueryRow(ctx, `
SELECT `+stateSQL+`,
	CASE WHEN basis = $2 AND NOT is_erased THEN result END, CASE WHEN claimed_until > now() THEN progress END,
	EXISTS (SELECT FROM report_result WHERE run_id = $3 AND result IS NOT NULL), (claimed_until > now()) IS TRUE, inputs, changed_at, is_erased
FROM (SELECT $1::text AS key) wanted LEFT JOIN report_result USING (key), missed_changes(inputs)`, job.key(), job.Basis, job.Run),
			(*[]byte)(&r.Result), &r.Progress, &r.RunHasResults, &r.IsClaimed, &r.Inputs, &r.ChangedAt, &r.IsErased)
		return err
	})
	if err != nil {
		return row{}, fmt.Errorf("read the stored result: %w", err)
	}
	return r, nil
}

// markRequested records the request for a stored result, from which the refresh policy learns that the result is needed. The primary's
// node computes one due result at a time, so this node starts a computation itself if that should not wait.
func (r *request) markRequested(ctx context.Context, stored row) {
	const precision = 30 * time.Second // of requested_at
	s := stored.State
	isFirstView := !r.wait.IsMonitor && s.SinceView >= s.Age && !refresh.Decide(s).IsCurrent
	isRecorded := s.SinceRequest < precision && !isFirstView
	if s.SinceRequest = 0; isFirstView {
		s.SinceView = 0
	}
	r.mu.Lock()
	isIdle := r.running != nil && len(r.running) == 0
	r.mu.Unlock()
	isAwaited := !r.wait.IsMonitor && isIdle && s.Age >= 2*s.MinInterval
	starts := !stored.IsClaimed && refresh.Decide(s).IsDue && (isAwaited || r.wait.IsMonitor && s.IsUrgent())
	if starts || !isRecorded {
		_ = r.exec(ctx, markRequestedSQL, r.job.key(), isFirstView, starts) // The next request tries again.
	}
	if starts {
		_, _, _ = r.start(ctx, r.job) // Nobody waits for this computation.
	}
}

// Discard deletes the stored results of a run.
func Discard(ctx context.Context, tx pgx.Tx, run int32) error {
	_, err := tx.Exec(ctx, `DELETE FROM report_result WHERE run_id = $1`, run)
	return err
}

// exec changes the table. The commit does not wait for a standby, because results can be computed again.
func (s *Store) exec(ctx context.Context, sql string, args ...any) error {
	if s.writer == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return pgtx.Write(ctx, s.writer, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL synchronous_commit = local; SET LOCAL lock_timeout = '1s'`); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, sql, args...)
		return err
	})
}
