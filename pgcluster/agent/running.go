package agent

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// runningSQL lists the server's non-default settings. It excludes agent-owned settings, which differ between nodes and
// which operators cannot change. The UNION adds custom settings that no library defines, which pg_settings omits.
const runningSQL = `
WITH written AS (
	SELECT DISTINCT ON (lower(name)) lower(name) AS name, setting, sourcefile FROM pg_file_settings ORDER BY lower(name), seqno DESC
)
SELECT s.name, current_setting(s.name) AS value, coalesce(f.setting, '') AS written, coalesce(f.sourcefile, '') AS file, s.pending_restart AS pending
FROM pg_settings s LEFT JOIN written f ON f.name = lower(s.name)
WHERE (s.source IN ('configuration file', 'command line', 'environment variable') OR f.name IS NOT NULL OR s.pending_restart)
	AND lower(s.name) <> ALL ($1)
UNION ALL SELECT name, coalesce(current_setting(name, true), ''), setting, sourcefile, false FROM written
WHERE name LIKE '%.%' AND name NOT IN (SELECT lower(name) FROM pg_settings)
ORDER BY name`

// RunningSettings returns the non-default settings of this node's PostgreSQL server, sorted by name. It excludes
// agent-owned settings.
func (a *Agent) RunningSettings(ctx context.Context) ([]pgcluster.RunningSetting, error) {
	conn, err := a.dialer.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer closeConn(ctx, conn)
	rows, err := conn.Query(ctx, runningSQL, a.userSettings.Node().Owned())
	if err != nil {
		return nil, fmt.Errorf("read the settings of PostgreSQL: %w", err)
	}
	out, err := pgx.CollectRows(rows, pgx.RowToStructByName[pgcluster.RunningSetting])
	if err != nil {
		return nil, fmt.Errorf("read the settings of PostgreSQL: %w", err)
	}
	return out, nil
}
