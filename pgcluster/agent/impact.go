package agent

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// longTransactionsSQL lists the oldest transactions that have been open for a second, which is longer than a switchover waits.
// It omits xpd's own sessions, which repeat their work on the new primary. A prepared transaction survives a switchover.
// A session without a database is still logging in, which PostgreSQL 18 shows as a transaction.
const longTransactionsSQL = `
SELECT pid, coalesce(usename, '')::text, coalesce(datname, '')::text, application_name, coalesce(state, ''), backend_xid IS NOT NULL,
	(extract(epoch FROM clock_timestamp() - xact_start) * 1e9)::int8
FROM pg_stat_activity
WHERE backend_type IN ('client backend', 'pg_cron') AND xact_start < clock_timestamp() - interval '1 s' AND datid IS NOT NULL
  AND NOT (usename IN ('` + AdminRole + `', '` + ServiceRole + `') AND starts_with(application_name, 'xpd'))
ORDER BY xact_start LIMIT 20`

// SwitchoverImpact returns what applications would lose if this primary handed over its role now. It also updates the unlogged
// tables in the node's report, by which the Raft leader decides how to restart the primary.
func (a *Agent) SwitchoverImpact(ctx context.Context) (impact pgcluster.SwitchoverImpact, err error) {
	err = a.dialer.withLocal(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		if impact.Unlogged, err = a.maintainer.applications.unlogged.refresh(ctx, conn); err != nil {
			return err
		}
		rows, _ := conn.Query(ctx, longTransactionsSQL) // CollectRows returns the error
		if impact.Transactions, err = pgx.CollectRows(rows, pgx.RowToStructByPos[pgcluster.OpenTransaction]); err != nil {
			return fmt.Errorf("list long transactions: %w", err)
		}
		return nil
	})
	return impact, err
}
