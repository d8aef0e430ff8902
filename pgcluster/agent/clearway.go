package agent

import (
	"context"
	"fmt"
)

// inTheWaySQL ends the transactions of clients on a standby while one of them holds up its
// replay: PostgreSQL does not show which.
const inTheWaySQL = `
SELECT count(pg_terminate_backend(c.pid)) FROM pg_stat_activity c
WHERE c.backend_type = 'client backend' AND c.xact_start IS NOT NULL AND c.usename <> $1
  AND EXISTS (
	SELECT FROM pg_stat_activity s WHERE s.backend_type = 'startup'
		AND (s.wait_event LIKE 'RecoveryConflict%' OR s.wait_event_type IN ('BufferPin', 'Lock')))`

// clearWay lets a standby that is being promoted replay the rest of its WAL at once. It would
// wait for queries as long as max_standby_streaming_delay says, and with it all who write.
func (l *leader) clearWay(ctx context.Context) error {
	conn, err := l.work.admin(ctx)
	if err != nil {
		return err
	}
	var ended int
	if err := conn.QueryRow(ctx, inTheWaySQL, AdminRole).Scan(&ended); err != nil {
		return fmt.Errorf("end what holds up the replay: %w", err)
	}
	if ended > 0 {
		l.log.InfoContext(ctx, "ended transactions that held up the promotion", "sessions", ended)
	}
	return nil
}
