package agent

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// endReplacedSessionsSQL terminates the sessions in the databases that pgctl restore has renamed and closed.
const endReplacedSessionsSQL = `
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE datid = ANY (ARRAY(SELECT oid FROM pg_database WHERE NOT datallowconn AND datname ~ '_replaced_[0-9]{8}_[0-9]{6}$'))`

// endReplacedSessions makes a standby's clients reconnect after a restore has replaced their database. A rename does not
// affect sessions on a standby, so they would read the replaced data for as long as they stay connected.
func endReplacedSessions(ctx context.Context, conn *pgx.Conn, role pgcluster.Role) error {
	if role != pgcluster.RoleStandby {
		return nil
	}
	if _, err := conn.Exec(ctx, endReplacedSessionsSQL); err != nil {
		return fmt.Errorf("end the sessions in replaced databases: %w", err)
	}
	return nil
}
