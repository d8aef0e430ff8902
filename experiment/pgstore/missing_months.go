package pgstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/experiment"
)

// missingMonthsSQL lists the months that lack events from the time $1 until before the time $2. NULL means no limit.
const missingMonthsSQL = `SELECT array_agg(month ORDER BY month) FROM incomplete_month WHERE is_restorable AND (last_at < $1 OR first_at >= $2) IS NOT TRUE`

// MissingMonths returns the months in which archiving or retention has removed events of the filter's time range.
func (s *Store) MissingMonths(ctx context.Context, f experiment.EventFilter) (months []string, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, missingMonthsSQL, zeronull.Timestamptz(f.From), zeronull.Timestamptz(f.To)).Scan(&months)
	})
	if err != nil {
		return nil, fmt.Errorf("list the months whose events were removed: %w", err)
	}
	return months, nil
}
