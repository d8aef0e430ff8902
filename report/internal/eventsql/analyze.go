package eventsql

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// outdatedSQL lists the tables whose planner statistics are so outdated that report queries would get bad plans.
// Autovacuum also analyzes these tables, but up to a minute later.
const outdatedSQL = `
SELECT quote_ident(relname)
FROM pg_stat_user_tables
WHERE schemaname = current_schema()
	AND (relname IN ('alias', 'assignment', 'assignment_conflict', 'exposure') OR relid IN (SELECT rel FROM event_partition))
	AND n_mod_since_analyze > 1000 + n_live_tup / 10
ORDER BY relname`

// Analyze runs ANALYZE on the tables with outdated statistics, skipping tables that are already being analyzed. The
// commit does not wait for a standby, because statistics can be recomputed.
func Analyze(ctx context.Context, c *pgx.Conn) error {
	rows, err := c.Query(ctx, outdatedSQL)
	if err != nil {
		return fmt.Errorf("list the tables with outdated planner statistics: %w", err)
	}
	tables, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return fmt.Errorf("list the tables with outdated planner statistics: %w", err)
	}
	if len(tables) == 0 {
		return nil
	}
	err = pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL synchronous_commit = local`); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, "ANALYZE (SKIP_LOCKED) "+strings.Join(tables, ", "))
		return err
	})
	if err != nil {
		return fmt.Errorf("run ANALYZE on %s: %w", strings.Join(tables, ", "), err)
	}
	return nil
}
