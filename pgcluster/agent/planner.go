package agent

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// ReadAs opens a read-only session as any role in a database of the local server. This grants no new access, because
// only root and the PostgreSQL user can reach the socket. The role's own settings apply, such as search_path. The
// caller must close the session.
func (a *Agent) ReadAs(ctx context.Context, database, role string) (*pgx.Conn, error) {
	c, err := a.dialer.localConfig()
	if err != nil {
		return nil, err
	}
	if role == AdminRole {
		c.RuntimeParams["pg_stat_statements.track"] = "none"
	} else {
		c.RuntimeParams = map[string]string{"application_name": c.RuntimeParams["application_name"], "client_encoding": "UTF8"}
	}
	c.User, c.Database = role, database
	c.RuntimeParams["default_transaction_read_only"] = "on"
	c.RuntimeParams["statement_timeout"] = "5s"
	c.RuntimeParams["lock_timeout"] = "1s"
	conn, err := pgx.ConnectConfig(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("cannot connect to the local PostgreSQL as %s: %w", role, err)
	}
	return conn, nil
}
