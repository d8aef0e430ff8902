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
)

const (
	// publishSQL stores the progress of a computation. If the node stops, its claim expires and another node takes over.
	publishSQL = `
INSERT INTO report_result (key, run_id, request, progress, claimed_until) VALUES ($1, $2, $3, $4, now() + interval '6 seconds')
ON CONFLICT (key) DO UPDATE SET progress = excluded.progress, claimed_until = excluded.claimed_until`

	// storeSQL stores a result whose computation took $6, unless another node has stored a result that it started later.
	storeSQL = `
INSERT INTO report_result AS stored (key, run_id, request, basis, result, computed_at, refresh_after, inputs)
VALUES ($1, $2, $3, $4, $5, now() - $6::interval, $7, $8)
ON CONFLICT (key) DO UPDATE SET basis = excluded.basis, result = excluded.result, computed_at = excluded.computed_at,
	refresh_after = excluded.refresh_after, inputs = excluded.inputs, progress = NULL, claimed_until = DEFAULT,
	early_refreshes = (SELECT ` + earlyRefreshesSQL + ` FROM missed_changes(stored.inputs))
WHERE stored.computed_at NOT BETWEEN excluded.computed_at AND now()`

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
	WasIdle       bool // the row has not recorded a request for some time
	IsOverdue     bool
	Inputs        []inputs.Input
	ChangedAt     *time.Time // of the latest change that Result lacks
	IsErased      bool       // the stored result may show erased data, and is not returned
}

func (r row) origin() Origin {
	o := Origin{IsStored: true, Inputs: r.Inputs}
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
	err = s.reader.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `
SELECT CASE WHEN basis = $2 AND NOT is_erased THEN result END, CASE WHEN claimed_until > now() THEN progress END,
	EXISTS (SELECT FROM report_result WHERE run_id = $3 AND result IS NOT NULL),
	(requested_at < now() - interval '30 seconds') IS TRUE, (greatest(claimed_until, computed_at + 2 * refresh_after) < now()) IS TRUE,
	inputs, changed_at, is_erased
FROM (SELECT $1::text AS key) wanted LEFT JOIN report_result USING (key), missed_changes(inputs)`, job.key(), job.Basis, job.Run).
			Scan((*[]byte)(&r.Result), &r.Progress, &r.RunHasResults, &r.WasIdle, &r.IsOverdue, &r.Inputs, &r.ChangedAt, &r.IsErased)
	})
	if err != nil {
		return row{}, fmt.Errorf("read the stored result: %w", err)
	}
	return r, nil
}

// markRequested keeps a stored result fresh. This node refreshes an overdue result itself, because the primary's node is busy, or
// has not refreshed a result that nobody wanted.
func (s *Store) markRequested(ctx context.Context, job Job, r row) {
	if r.WasIdle {
		_ = s.exec(ctx, `UPDATE report_result SET requested_at = now() WHERE key = $1`, job.key()) // The next request tries again.
	}
	s.mu.Lock()
	isIdle := len(s.running) == 0
	s.mu.Unlock()
	if r.IsOverdue && isIdle {
		_, _, _ = s.start(ctx, job) // Nobody waits for this computation.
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
