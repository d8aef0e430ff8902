package agent

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// maintenanceDBs returns the databases that the agent can connect to. Any database will do, and there is a fallback
// because an operator may drop postgres. The list omits template1, because a session in it blocks CREATE DATABASE.
func maintenanceDBs() []string { return []string{"postgres", Database} }

// maintenanceDB returns the maintenance database that last accepted a connection.
func (d *dialer) maintenanceDB() string {
	names := maintenanceDBs()
	return names[int(d.refused.Load())%len(names)]
}

// dial connects to the maintenance database. If that database is missing or disallows connections, dial tries the next
// one.
func (d *dialer) dial(ctx context.Context, c *pgx.ConnConfig) (*pgx.Conn, error) {
	for tries := 1; ; tries++ {
		before := d.refused.Load()
		c.Database = d.maintenanceDB()
		conn, err := pgx.ConnectConfig(ctx, c)
		pgErr, refused := errors.AsType[*pgconn.PgError](err)
		if !refused || (pgErr.Code != "3D000" && pgErr.Code != "55000") { // the database does not exist, or does not accept connections
			return conn, err
		}
		d.refused.CompareAndSwap(before, before+1)
		if tries == len(maintenanceDBs()) {
			return nil, err
		}
	}
}
