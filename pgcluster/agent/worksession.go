package agent

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

// workSession is a cached superuser connection to the local server. It is not safe for concurrent use: the agent's main
// loop has one for executing the controller's commands, and replayUnblocker has its own.
type workSession struct {
	open            func(context.Context) (*pgx.Conn, error)
	server          func() *postmaster.Server
	reloadRequested *atomic.Int64 // when the last reload was requested, in Unix microseconds

	conn       *pgx.Conn
	connServer *postmaster.Server
}

// connection returns the cached connection. It reconnects if the connection is closed or the server has been restarted.
func (w *workSession) connection(ctx context.Context) (*pgx.Conn, error) {
	s := w.server()
	if s == nil {
		return nil, postmaster.ErrExited
	}
	if w.connServer != s || w.conn != nil && w.conn.IsClosed() {
		w.disconnect(ctx)
	}
	if w.conn == nil {
		conn, err := w.open(ctx)
		if err != nil {
			return nil, err
		}
		w.conn, w.connServer = conn, s
	}
	return w.conn, nil
}

func (w *workSession) disconnect(ctx context.Context) {
	if w.conn != nil {
		closeConn(ctx, w.conn)
		w.conn = nil
	}
}

// queryRow runs a single-row query with a timeout.
func (w *workSession) queryRow(ctx context.Context, sql string, dest ...any) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := w.connection(ctx)
	if err != nil {
		return err
	}
	return conn.QueryRow(ctx, sql).Scan(dest...)
}

// awaitRule waits until the running server shows want as synchronous_standby_names.
func (w *workSession) awaitRule(ctx context.Context, want string) error {
	const name = "synchronous_standby_names"
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	got := ""
	err := pollUntil(ctx, 2*time.Millisecond, func(ctx context.Context) (bool, error) {
		err := w.queryRow(ctx, "SELECT current_setting("+quoteLiteral(name)+")", &got)
		return got == want, err
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("setting %s: the value in effect is %q, expected %q (ALTER SYSTEM takes precedence over xpd's configuration)", name, got, want)
	}
	if err != nil {
		return fmt.Errorf("setting %s: %w", name, err)
	}
	return nil
}

// awaitReload waits until the running server has reloaded the current files. It checks the load time, because a
// session's value of a setting may come from its role or database instead of the files.
func (w *workSession) awaitReload(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	err := pollUntil(ctx, 2*time.Millisecond, func(ctx context.Context) (bool, error) {
		var loaded time.Time
		err := w.queryRow(ctx, "SELECT pg_conf_load_time()", &loaded)
		return loaded.UnixMicro() >= w.reloadRequested.Load(), err
	})
	if err != nil {
		return fmt.Errorf("failed while waiting for PostgreSQL to reload its configuration files: %w", err)
	}
	return nil
}

func (w *workSession) isInRecovery(ctx context.Context) (bool, error) {
	var b bool
	if err := w.queryRow(ctx, "SELECT pg_is_in_recovery()", &b); err != nil {
		return false, fmt.Errorf("cannot check whether PostgreSQL is in recovery: %w", err)
	}
	return b, nil
}
