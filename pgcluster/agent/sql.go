package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	connectTimeout = 2 * time.Second
	probeTimeout   = time.Second
)

// dialer opens the agent's own connections, to its server and to those of other members. It is
// safe for concurrent use.
type dialer struct {
	sockets    string // the directory of the server's socket
	port       int    // the port number in the socket's name
	password   string // the password of AdminRole
	tls        *certs.Store
	findMember func(pgcluster.NodeID) (pgcluster.Member, bool)
	version    func() pgcluster.Version // returns the local server's version
	refused    atomic.Uint32            // counts rejections by maintenance databases, to select the next database
}

// config returns the base connection configuration. It ignores PGHOST and similar environment variables, which are
// meant for interactive use.
func (d *dialer) config(host string, port int) (*pgx.ConnConfig, error) {
	c, err := pgx.ParseConfig("sslmode=disable target_session_attrs=any")
	if err != nil {
		return nil, err
	}
	c.Host, c.Port, c.Fallbacks = host, uint16(port), nil //nolint:gosec // a port number fits in uint16
	c.User, c.Password, c.Database = AdminRole, "", d.maintenanceDB()
	c.ConnectTimeout = connectTimeout
	c.RuntimeParams = pgcluster.AdminSessionSettings("xpd_agent")
	return c, nil
}

// localConfig returns the configuration for a superuser connection over the local socket. Its commits wait only for the
// local disk, because the agent must never block on a standby.
func (d *dialer) localConfig() (*pgx.ConnConfig, error) {
	c, err := d.config(d.sockets, d.port)
	if err != nil {
		return nil, err
	}
	c.RuntimeParams["synchronous_commit"] = "local"
	maps.Copy(c.RuntimeParams, d.version().SessionSettings(true))
	return c, nil
}

// connect opens a connection to the local server. The caller closes it.
func (d *dialer) connect(ctx context.Context) (*pgx.Conn, error) {
	c, err := d.localConfig()
	if err != nil {
		return nil, err
	}
	conn, err := d.dial(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("cannot connect to the local PostgreSQL: %w", err)
	}
	return conn, nil
}

// memberConfig returns the configuration for a superuser connection to a member over TCP.
func (d *dialer) memberConfig(id pgcluster.NodeID) (*pgx.ConnConfig, error) {
	m, ok := d.findMember(id)
	if !ok {
		return nil, fmt.Errorf("node %q is not among the members of the cluster", id)
	}
	c, err := d.config(m.Host, m.PGPort)
	if err != nil {
		return nil, err
	}
	c.Password = d.password
	if d.tls != nil {
		c.TLSConfig = d.tls.NodeClientConfig()
		c.TLSConfig.ServerName = m.Host
	}
	maps.Copy(c.RuntimeParams, d.version().SessionSettings(true))
	return c, nil
}

// connector returns a function that opens superuser connections to the databases of member id, or of the local server
// if id is empty.
func (d *dialer) connector(id pgcluster.NodeID) func(ctx context.Context, database string) (*pgx.Conn, error) {
	return func(ctx context.Context, database string) (*pgx.Conn, error) {
		c, err := d.localConfig()
		if id != "" {
			c, err = d.memberConfig(id)
		}
		if err != nil {
			return nil, err
		}
		c.Database = database
		return pgx.ConnectConfig(ctx, c)
	}
}

// connectTo opens a superuser's connection to another member. The caller closes it.
func (d *dialer) connectTo(ctx context.Context, id pgcluster.NodeID) (*pgx.Conn, error) {
	c, err := d.memberConfig(id)
	if err != nil {
		return nil, err
	}
	conn, err := d.dial(ctx, c)
	// An older PostgreSQL version rejects newer settings, and callers need a connection to detect that version.
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == pgerrcode.UndefinedObject {
		c.RuntimeParams = pgcluster.AdminSessionSettings("xpd_agent")
		conn, err = d.dial(ctx, c)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", id, err)
	}
	return conn, nil
}

// closeConn closes conn with a short timeout, so that a hanging server cannot block the caller.
func closeConn(ctx context.Context, conn *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 100*time.Millisecond)
	defer cancel()
	_ = conn.Close(ctx) // the server drops the connection eventually
}

func quoteLiteral(s string) string {
	q := "'" + strings.ReplaceAll(s, "'", "''") + "'"
	if strings.Contains(s, `\`) {
		return " E" + strings.ReplaceAll(q, `\`, `\\`)
	}
	return q
}

// onceDialer returns a dial function that allows only one connection. The driver opens a second connection to cancel a
// query, and cancelling a commit that waits for a standby would make the commit return as if it were acknowledged.
func onceDialer() pgconn.DialFunc {
	used := false
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if used {
			return nil, errors.New("queries on this connection must not be cancelled")
		}
		used = true
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
}

// pollUntil calls check at once and then every interval until it returns true or an
// error, or ctx ends.
func pollUntil(ctx context.Context, interval time.Duration, check func(context.Context) (bool, error)) error {
	return poll.Until(ctx, interval, check)
}
