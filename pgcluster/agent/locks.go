package agent

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// hasLockWaitersSQL is a cheap check that runs before lockQueuesSQL, because reading pg_locks briefly blocks all
// sessions.
const hasLockWaitersSQL = `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND wait_event <> 'advisory')`

// lockQueuesSQL lists the sessions at the head of lock queues. It ignores advisory locks, for which programs wait deliberately and
// indefinitely. The last column (LockQueue.Service) is true if a session of xpd's role $1 is waiting, unless the holder is an
// active xpd session too, such as an import, because an operator has nothing to fix then.
const lockQueuesSQL = `
WITH RECURSIVE waits AS (
	SELECT pid, locktype, usename, datname, clock_timestamp() - waitstart AS age, pg_blocking_pids(pid) AS blockers
	FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE NOT granted
), behind (pid, holder) AS (
	SELECT pid, unnest(blockers) FROM waits WHERE age > '5 s' AND locktype <> 'advisory'
	UNION SELECT behind.pid, unnest(blockers) FROM behind JOIN waits ON waits.pid = holder
)
SELECT holder, coalesce(h.usename::text, h.backend_type, ''), coalesce(h.application_name, ''), coalesce(h.state, ''),
	coalesce(w.datname::text, ''), count(*), (extract(epoch FROM max(w.age)) * 1e9)::int8,
	coalesce(bool_or(w.usename = $1) AND NOT coalesce(h.usename = $1 AND h.state = 'active', false), false)
FROM behind JOIN waits w USING (pid) LEFT JOIN pg_stat_activity h ON h.pid = holder
WHERE holder NOT IN (SELECT pid FROM waits)
GROUP BY holder, h.usename, h.backend_type, h.application_name, h.state, w.datname
ORDER BY 8 DESC, 7 DESC, 1 LIMIT 5`

// checkLocks publishes the lock queues of a primary, with the sessions that block them.
func (mt *maintainer) checkLocks(ctx context.Context, conn *pgx.Conn, role pgcluster.Role) error {
	var queues []pgcluster.LockQueue
	if role == pgcluster.RolePrimary {
		var err error
		if queues, err = lockQueues(ctx, conn); err != nil {
			return fmt.Errorf("list the sessions that wait for locks: %w", err)
		}
	}
	mt.publisher.publish(func(r *pgcluster.Report) { r.Locks = queues })
	return nil
}

func lockQueues(ctx context.Context, conn *pgx.Conn) ([]pgcluster.LockQueue, error) {
	var waits bool
	if err := conn.QueryRow(ctx, hasLockWaitersSQL).Scan(&waits); err != nil || !waits {
		return nil, err
	}
	rows, err := conn.Query(ctx, lockQueuesSQL, ServiceRole)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (q pgcluster.LockQueue, err error) {
		err = row.Scan(&q.PID, &q.User, &q.Program, &q.State, &q.Database, &q.Waiting, (*int64)(&q.For), &q.Service)
		return q, err
	})
}
