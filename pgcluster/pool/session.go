package pool

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	connectTimeout       = time.Second
	remoteConnectTimeout = 4 * time.Second
	closeTimeout         = 500 * time.Millisecond
	deadPeerTimeout      = 3 * time.Second // a connection is closed if data or keepalives go unacknowledged for this long
)

var errNoCancel = errors.New("refusing to dial this connection again, because the pool never sends cancel requests")

// connConfig is the template of all connections to m.
func connConfig(m pgcluster.Member, o Options) (*pgx.ConnConfig, error) {
	dsn := url.URL{
		Scheme:   "postgres",
		User:     url.UserPassword(o.User, o.Password),
		Host:     m.PGAddr(),
		Path:     o.Database,
		RawQuery: "sslmode=disable&target_session_attrs=any",
	}
	config, err := pgx.ParseConfig(dsn.String())
	if err != nil {
		return nil, err
	}
	config.ConnectTimeout = connectTimeout
	config.RuntimeParams = pgcluster.SessionSettings("xpd-pool") // replaces any parameters from the environment
	config.AfterConnect = PinSettings
	if o.isRemote(m.ID) {
		config.ConnectTimeout = remoteConnectTimeout
		// Keepalives do not detect a lost link while the server has unacknowledged data, and the session may hold locks.
		config.RuntimeParams["tcp_user_timeout"] = "15s"
	}
	return config, nil
}

// PinSettings applies xpd's version-specific session settings to a new connection.
func PinSettings(ctx context.Context, c *pgconn.PgConn) error {
	sql := pgcluster.SessionSQL(c.ParameterStatus("server_version"))
	if sql == "" {
		return nil
	}
	_, err := c.Exec(ctx, sql).ReadAll()
	return err
}

// session is one connection. The caller that acquired the session has exclusive use of it, except that the pool closes
// the socket when the epoch ends.
type session struct {
	conn         *pgx.Conn
	socket       net.Conn // the TCP connection, even with TLS
	encrypted    bool
	raw          syscall.RawConn
	timeline     pgcluster.Timeline // the server's timeline; 0 until the server is seen to be a primary
	prepared     bool               // the statements have been prepared on this connection
	unconfirmed  atomic.Bool        // a commit warned that its wait for replication was cancelled
	socketClosed atomic.Bool        // the pool closed the socket deliberately

	currentUse atomic.Pointer[sessionUse] // nil while the session is not running a Func
}

// openSession opens a connection, with TLS unless tlsConfig is nil. It returns pgx's errors unwrapped.
func openSession(ctx context.Context, template *pgx.ConnConfig, tlsConfig func() *tls.Config) (*session, error) {
	s := &session{encrypted: tlsConfig != nil}
	config := template.Copy()
	if s.encrypted {
		config.TLSConfig = tlsConfig() // called for each connection, to get the current certificates
		config.TLSConfig.ServerName = config.Host
	}
	config.DialFunc = s.dial
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if pgcluster.SaysUnreplicated(n.Routine, n.Message) {
			s.unconfirmed.Store(true)
		}
	}
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	s.conn = conn
	return s, nil
}

// primaryTimeline returns the timeline of a primary, or 0 for a standby.
func primaryTimeline(ctx context.Context, c *pgx.Conn) (pgcluster.Timeline, error) {
	// A WAL file's name begins with its timeline. The CASE avoids calling pg_walfile_name on a standby, where it fails.
	// If the query races with a promotion, the next attempt gets the right result.
	const sql = "SELECT CASE WHEN pg_is_in_recovery() THEN '0' ELSE left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) END"
	var name string
	if err := c.QueryRow(ctx, sql, pgx.QueryExecModeSimpleProtocol).Scan(&name); err != nil {
		return 0, fmt.Errorf("query the server's timeline: %w", err)
	}
	t, err := strconv.ParseUint(name, 16, 32)
	if err != nil {
		return 0, fmt.Errorf("query the server's timeline: %w", err)
	}
	return pgcluster.Timeline(t), nil
}

// servesTarget reports whether the session's server is the primary of target t, and not a later incarnation of the same
// node. A primary's timeline is cached, because it cannot change during a session: only a promotion changes the
// timeline, and a demotion closes all sessions.
func (s *session) servesTarget(ctx context.Context, t Target) (bool, error) {
	if t.Timeline == 0 {
		return true, nil
	}
	if err := s.loadTimeline(ctx); err != nil {
		return false, err
	}
	return s.timeline == t.Timeline, nil
}

// loadTimeline queries the timeline unless it is cached. On a standby the timeline stays unknown, but the call still
// warms up the query, which is slowest on its first run.
func (s *session) loadTimeline(ctx context.Context) error {
	if s.timeline != 0 {
		return nil
	}
	var err error
	s.timeline, err = primaryTimeline(ctx, s.conn)
	return err
}

// dial succeeds only once per session. pgx dials a second time only to send a cancel request when it abandons a
// connection.
func (s *session) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if s.socket != nil {
		return nil, errNoCancel
	}
	d := net.Dialer{
		Timeout:         connectTimeout,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3},
		Control: func(_, _ string, c syscall.RawConn) error {
			var err error
			ctrlErr := c.Control(func(fd uintptr) {
				err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(deadPeerTimeout.Milliseconds()))
			})
			return errors.Join(err, ctrlErr)
		},
	}
	c, err := d.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	if sc, ok := c.(syscall.Conn); ok {
		if s.raw, err = sc.SyscallConn(); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	s.socket = c
	return c, nil
}

// isDead reports, without a round trip, whether the server has closed an idle session. That is the case if the socket
// is at EOF or holds an error message, which a server sends unprompted only before it disconnects. With TLS, the
// message type is not visible, so isDead checks for a hangup, even behind unread data.
//
// isDead peeks at the socket without taking the read lock. After a slow write, pgx leaves a background reader waiting
// for the next message, so waiting for the lock could block forever.
func (s *session) isDead() bool {
	if s.socketClosed.Load() || s.conn.IsClosed() {
		return true
	}
	if s.raw == nil {
		return false
	}
	if s.encrypted {
		return s.hungUp()
	}
	var (
		first [1]byte
		n     int
		err   error
	)
	rawErr := s.raw.Control(func(fd uintptr) {
		n, _, err = unix.Recvfrom(int(fd), first[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
	})
	switch {
	case rawErr != nil:
		return true
	case errors.Is(err, unix.EAGAIN):
		return false
	}
	return err != nil || n == 0 || first[0] == 'E'
}

// hungUp reports whether the server has closed its side of the connection, even if unread data remains.
func (s *session) hungUp() bool {
	var (
		n   int
		err error
	)
	rawErr := s.raw.Control(func(fd uintptr) {
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}} //nolint:gosec // a file descriptor is an int32
		n, err = unix.Poll(fds, 0)
	})
	return rawErr != nil || (err == nil && n > 0) // an interrupted poll is inconclusive
}

// reusable reports whether the session is connected and idle, so that another function may use it.
func (s *session) reusable() bool {
	return !s.lost() && !s.conn.PgConn().IsBusy() && s.conn.PgConn().TxStatus() == 'I'
}

// lost reports whether either side has closed the connection.
func (s *session) lost() bool { return s.socketClosed.Load() || s.conn.IsClosed() }

// closeSocket closes the connection immediately, even if the session is in use.
func (s *session) closeSocket() {
	s.socketClosed.Store(true)
	s.socket.Close() //nolint:gosec // the socket may already be closed
}

// close closes a session that is not in use. A healthy session is closed gracefully, even if its last user's context
// has ended.
//
//nolint:contextcheck,nolintlint // contextcheck takes the hint itself, so it looks unused
func (s *session) close() {
	if !s.reusable() {
		s.closeSocket()
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	s.conn.Close(ctx) //nolint:gosec // the session is closed even after an error
	<-s.conn.PgConn().CleanupDone()
}
