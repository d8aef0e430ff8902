package results

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/report/internal/refresh"
)

// stateSQL selects the columns for scanState from a row of report_result and its missed_changes. A time that is missing or infinite counts
// as a year ago. A row without facts has expired.
const stateSQL = `coalesce(facts, '{}'), coalesce(refresh_after, '0'), now() - greatest(computed_at, now() - interval '365 days'),
	now() - greatest(requested_at, now() - interval '365 days'), now() - greatest(viewed_at, now() - interval '365 days'),
	changed_at IS NOT NULL, coalesce(now() - changed_at, '0'), coalesce(early_refreshes, 0), ` + inputs.ChangesSQL

// scanState scans the columns of stateSQL, which the query's other columns follow.
func scanState(row pgx.Row, others ...any) (s refresh.State, changes int64, err error) {
	err = row.Scan(append([]any{
		&s.Facts, &s.MinInterval, &s.Age, &s.SinceRequest, &s.SinceView, &s.LacksImport, &s.SinceImport, &s.EarlyRefreshes, &changes,
	}, others...)...)
	s.NewChanges = changes - s.Changes
	return s, changes, err
}

// Refresh computes the stored results that are due, one at a time and each at most once. It also resumes the computations of a node
// that has stopped. describe returns the job for a Job.Request.
func (s *Store) Refresh(ctx context.Context, describe func(context.Context, json.RawMessage) (Job, error)) error {
	const maxPerCall = 5 // The caller checks in between whether this node still refreshes the results.
	if err := s.deleteUnusable(ctx); err != nil {
		return err
	}
	var errs []error
	for done := []string{}; len(done) < maxPerCall; {
		request, decision, err := s.findNextDue(ctx, done)
		if err != nil || request == nil {
			return errors.Join(append(errs, err)...)
		}
		done = append(done, Hash(request))
		job, err := describe(ctx, request)
		if isRefusal(err) || err == nil && job.key() != Hash(request) { // Another release may write its requests differently.
			err = s.exec(ctx, deleteSQL, Hash(request))
		} else if err == nil {
			job.isOverdue = decision.IsOverdue
			err = s.computeAndWait(ctx, job)
		}
		if !isRefusal(err) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// findNextDue returns the request of the due result with the earliest deadline, or nil. It ignores the results with the keys in done.
func (s *Store) findNextDue(ctx context.Context, done []string) (next json.RawMessage, decision refresh.Decision, err error) {
	err = s.reader.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		rows, err := c.Query(ctx, `
SELECT `+stateSQL+`, request, result IS NULL FROM report_result, missed_changes(inputs) WHERE claimed_until <= now() AND key <> ALL ($1)`, done)
		if err != nil {
			return err
		}
		defer rows.Close()
		for next = nil; rows.Next(); {
			var request json.RawMessage
			var isAbandoned bool
			state, _, err := scanState(rows, (*[]byte)(&request), &isAbandoned)
			if err != nil {
				return err
			}
			d := refresh.Decide(state)
			if isAbandoned { // The first computation has no age, so its deadline is its request.
				d = refresh.Decision{IsDue: true, Slack: -state.SinceRequest}
			}
			if d.IsDue && (next == nil || d.Slack < decision.Slack) {
				next, decision = request, d
			}
		}
		return rows.Err()
	})
	if err != nil {
		return nil, decision, fmt.Errorf("find the stored results that are due: %w", err)
	}
	return next, decision, nil
}

// deleteUnusable deletes the results that nobody has requested for a week, and the results that may show erased data.
func (s *Store) deleteUnusable(ctx context.Context) error {
	err := s.exec(ctx, `
DELETE FROM report_result WHERE requested_at < now() - interval '7 days' OR (SELECT is_erased FROM missed_changes(inputs))`)
	if err != nil {
		return fmt.Errorf("delete the unused stored results: %w", err)
	}
	return nil
}

// Prune deletes the results that are unused or may show erased data, and then the changes of inputs that no result or summary needs.
func (s *Store) Prune(ctx context.Context) error {
	if err := s.deleteUnusable(ctx); err != nil {
		return err
	}
	sql := inputs.PruneSQL(`SELECT inputs FROM report_result UNION ALL SELECT inputs FROM report_gist`)
	if err := s.exec(ctx, sql, maxDuration+time.Hour); err != nil {
		return fmt.Errorf("prune the table input_change: %w", err)
	}
	return nil
}
