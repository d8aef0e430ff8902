package results

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/inputs"
)

const (
	// scheduledSQL is the time of the next regular refresh. The longer nobody has requested a result, the less often it is refreshed.
	scheduledSQL = `stored.computed_at + greatest(stored.refresh_after, (now() - stored.requested_at) / 4)`

	// earlySQL is the time of the refresh that a change of the inputs causes, or null. The short delay lets each part of an import
	// postpone the refresh until the last part. A result whose inputs keep changing, as with a frequent feed, returns to its schedule.
	earlySQL = `CASE WHEN early_refreshes < 3 THEN changed_at + interval '3 seconds' END`

	dueSQL = `greatest(claimed_until, least(` + scheduledSQL + `, ` + earlySQL + `))`

	// earlyRefreshesSQL is the value of early_refreshes after the result excluded has replaced the result stored.
	earlyRefreshesSQL = `CASE WHEN changed_at IS NULL THEN 0 ELSE stored.early_refreshes + (excluded.computed_at < ` + scheduledSQL + `)::integer END`
)

// deleteUnusable deletes the results that nobody has requested for a week, and the results that may show erased data.
func (s *Store) deleteUnusable(ctx context.Context) error {
	err := s.exec(ctx, `
DELETE FROM report_result WHERE requested_at < now() - interval '7 days' OR (SELECT is_erased FROM missed_changes(inputs))`)
	if err != nil {
		return fmt.Errorf("delete the unused stored results: %w", err)
	}
	return nil
}

// listDue returns the requests of the next results to refresh.
func (s *Store) listDue(ctx context.Context) (requests []json.RawMessage, err error) {
	err = s.reader.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		rows, _ := c.Query(ctx, `
SELECT request FROM report_result stored, missed_changes(inputs)
WHERE `+dueSQL+` <= now() ORDER BY `+dueSQL+` + refresh_after LIMIT 5`) // CollectRows returns the error.
		requests, err = pgx.CollectRows(rows, pgx.RowTo[json.RawMessage])
		return err
	})
	return requests, err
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
