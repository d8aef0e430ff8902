package agent

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// maintenanceDBs returns the databases that a session of the agent's may be in: it needs none of
// its own, and somebody may drop the first. template1 is not among them, because a session
// in it keeps others from CREATE DATABASE.
func maintenanceDBs() []string { return []string{"postgres", Database} }

// maintenanceDB returns the database that let the agent in last.
func (d *dialer) maintenanceDB() string {
	all := maintenanceDBs()
	return all[int(d.refused.Load())%len(all)]
}

// dial connects to the maintenance database, and to the next one if that is gone or closed.
func (d *dialer) dial(ctx context.Context, c *pgx.ConnConfig) (*pgx.Conn, error) {
	for tries := 1; ; tries++ {
		before := d.refused.Load()
		c.Database = d.maintenanceDB()
		conn, err := pgx.ConnectConfig(ctx, c)
		answer, refused := errors.AsType[*pgconn.PgError](err)
		if !refused || (answer.Code != "3D000" && answer.Code != "55000") { // no such database, or it takes no connections
			return conn, err
		}
		d.refused.CompareAndSwap(before, before+1)
		if tries == len(maintenanceDBs()) {
			return nil, err
		}
	}
}
