package daemon

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/tuning/checks"
	"github.com/xpd-platform/xpd/tuning/hostfacts"
	"github.com/xpd-platform/xpd/tuning/pgfacts"
)

// readStatistics returns the statistics of the local PostgreSQL, whether it is a primary or a standby.
func (d *daemon) readStatistics(ctx context.Context) (checks.Facts, error) {
	local, ok := d.agent.(interface {
		ReadAs(ctx context.Context, database, role string) (*pgx.Conn, error)
	})
	if !ok {
		return checks.Facts{}, errWitness
	}
	f, err := pgfacts.Reader{Connect: local.ReadAs, Admin: agent.AdminRole, AnyDatabase: agent.Database}.Read(ctx)
	f.Node, f.Host = d.Node, hostfacts.Counters()
	return f, err
}
