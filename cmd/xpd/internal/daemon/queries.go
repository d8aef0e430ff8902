package daemon

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/tuning/pgexplain"
	"github.com/xpd-platform/xpd/tuning/queries"
)

// analyzeQueries returns findings about how to speed up the statements of the local PostgreSQL.
func (d *daemon) analyzeQueries(ctx context.Context) (queries.Report, error) {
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
	latencies, err := gatherLatencies(d.Registry)
	report.Node = d.Node
	report.Findings = append(report.Findings, queries.DelayedAcks(latencies)...)
	return report, err
}
