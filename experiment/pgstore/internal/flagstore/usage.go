package flagstore

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
)

const usageInterval = time.Second

// recordUsageSQL locks the rows in key order, so that concurrent nodes cannot deadlock.
const recordUsageSQL = `
INSERT INTO feature_flag_usage AS u (key, evaluated_at)
SELECT key, $2 FROM feature_flag WHERE key = ANY ($1) ORDER BY key
ON CONFLICT (key) DO UPDATE SET evaluated_at = greatest(u.evaluated_at, excluded.evaluated_at)`

// RecordUsage stores the evaluations in s.Usage in batches, until ctx ends.
func (s *Store) RecordUsage(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-poll.Tick(usageInterval):
		}
		keys := s.Usage.Pending()
		if len(keys) == 0 {
			continue
		}
		err := s.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
			_, err := c.Exec(ctx, recordUsageSQL, keys, s.Now())
			return err
		})
		if err != nil {
			s.Logger.DebugContext(ctx, "cannot record the evaluations of feature flags; retrying", "error", err)
			continue
		}
		s.Usage.Confirm(keys)
	}
}
