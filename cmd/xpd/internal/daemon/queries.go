package daemon

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/tuning/pgexplain"
	"github.com/xpd-platform/xpd/tuning/queries"
)

// queries are what would make the statements of this node's own PostgreSQL faster.
func (d *daemon) queries(ctx context.Context) (queries.Report, error) {
	local, ok := d.agent.(interface {
		ReadAs(ctx context.Context, database, role string) (*pgx.Conn, error)
	})
	if !ok {
		return queries.Report{}, errWitness
	}
	report, err := pgexplain.Reader{Connect: local.ReadAs, Admin: agent.AdminRole, AnyDatabase: agent.Database}.Read(ctx)
	if err != nil {
		return report, err
	}
	taken, err := latencies(d.Registry)
	report.Node = d.Node
	report.Findings = append(report.Findings, queries.DelayedAcks(taken)...)
	return report, err
}
