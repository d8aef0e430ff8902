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
	sockets  string // folder of the server's socket
	port     int    // that the socket is named after
	password string // of AdminRole
	tls      *certs.Store
	known    func(pgcluster.NodeID) (pgcluster.Member, bool)
	version  func() pgcluster.Version // of the local server
	refused  atomic.Uint32            // maintenance databases that did not let the agent in
}

// config ignores the environment: PGHOST and its like are meant for people.
func (d *dialer) config(host string, port int) (*pgx.ConnConfig, error) {
	c, err := pgx.ParseConfig("sslmode=disable target_session_attrs=any")
	if err != nil {
		return nil, err
	}
	c.Host, c.Port, c.Fallbacks = host, uint16(port), nil //nolint:gosec // a port
	c.User, c.Password, c.Database = AdminRole, "", d.maintenanceDB()
	c.ConnectTimeout = connectTimeout
	c.RuntimeParams = pgcluster.AdminSessionSettings("xpd_agent")
	return c, nil
}

// localConfig is for the superuser over the local socket. Its commits wait for
// the local disk only: nothing that the agent does may hang on a standby.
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
		return nil, fmt.Errorf("connect to the local PostgreSQL: %w", err)
	}
	return conn, nil
}

// memberConfig is for the superuser on a member's port.
func (d *dialer) memberConfig(id pgcluster.NodeID) (*pgx.ConnConfig, error) {
	m, ok := d.known(id)
	if !ok {
		return nil, fmt.Errorf("node %q is not among the members", id)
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

// in returns what opens the superuser's connections to databases of a member, or of the local
// server if there is no id.
func (d *dialer) in(id pgcluster.NodeID) func(ctx context.Context, database string) (*pgx.Conn, error) {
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
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && refusal.Code == pgerrcode.UndefinedObject { // an older version, which is to be found out
		c.RuntimeParams = pgcluster.AdminSessionSettings("xpd_agent")
		conn, err = d.dial(ctx, c)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", id, err)
	}
	return conn, nil
}

// closeConn closes without letting a hung server hold us up.
func closeConn(ctx context.Context, conn *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 100*time.Millisecond)
	defer cancel()
	_ = conn.Close(ctx) // the server drops it sooner or later
}

func quoteLiteral(s string) string {
	q := "'" + strings.ReplaceAll(s, "'", "''") + "'"
	if strings.Contains(s, `\`) {
		return " E" + strings.ReplaceAll(q, `\`, `\\`)
	}
	return q
}

// onceDialer lets a connection be opened but no second one. The driver opens a
// second one to cancel what it stops waiting for, and cancelling a commit that
// waits for its standby would acknowledge it.
func onceDialer() pgconn.DialFunc {
	used := false
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if used {
			return nil, errors.New("this connection is not cancelled")
		}
		used = true
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
}

// until calls check at once and then every interval until it returns true or an
// error, or ctx ends.
func until(ctx context.Context, interval time.Duration, check func(context.Context) (bool, error)) error {
	return poll.Until(ctx, interval, check)
}
