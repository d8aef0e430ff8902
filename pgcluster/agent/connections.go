package agent

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// connectionHoldersSQL lists the clients that hold the most connections, but only if no more than
// superuser_reserved_connections are left. The column who is the role, and place is the database.
const connectionHoldersSQL = `
WITH taken AS (
	SELECT coalesce(usename, '?') AS who, coalesce(datname, '?') AS place, count(*) AS n, count(*) FILTER (WHERE state = 'idle') AS idle
	FROM pg_stat_activity WHERE backend_type = 'client backend' GROUP BY 1, 2
)
SELECT format('%s by %s in %s (%s idle)', n, who, place, idle) FROM taken
WHERE (SELECT sum(n) FROM taken) >= current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
ORDER BY n DESC, who, place LIMIT 5`

// checkConnections publishes the clients that hold the most connections in Report.Crowd, if all connections are in use.
func (mt *maintainer) checkConnections(ctx context.Context, conn *pgx.Conn) error {
	holders, err := queryStrings(ctx, conn, connectionHoldersSQL)
	if err != nil {
		return fmt.Errorf("list the clients that hold connections: %w", err)
	}
	mt.publisher.publish(func(r *pgcluster.Report) { r.Crowd = holders })
	return nil
}
