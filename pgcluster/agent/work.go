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

// work is the session that orders use. It is owned by the reconcile loop.
type work struct {
	open   func(context.Context) (*pgx.Conn, error)
	server func() *postmaster.Server
	told   *atomic.Int64 // when the server was last told to read its files again

	conn *pgx.Conn
	of   *postmaster.Server
}

// admin returns the connection that orders use, opened anew if the server is not
// the one that it belongs to.
func (w *work) admin(ctx context.Context) (*pgx.Conn, error) {
	s := w.server()
	if s == nil {
		return nil, postmaster.ErrGone
	}
	if w.of != s || w.conn != nil && w.conn.IsClosed() {
		w.closeWork(ctx)
	}
	if w.conn == nil {
		conn, err := w.open(ctx)
		if err != nil {
			return nil, err
		}
		w.conn, w.of = conn, s
	}
	return w.conn, nil
}

func (w *work) closeWork(ctx context.Context) {
	if w.conn != nil {
		closeConn(ctx, w.conn)
		w.conn = nil
	}
}

// queryRow runs one query with a bound on its time.
func (w *work) queryRow(ctx context.Context, sql string, dest ...any) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := w.admin(ctx)
	if err != nil {
		return err
	}
	return conn.QueryRow(ctx, sql).Scan(dest...)
}

// awaitRule waits until the running server has reloaded and shows want as its rule for commits.
func (w *work) awaitRule(ctx context.Context, want string) error {
	const name = "synchronous_standby_names"
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	got := ""
	err := until(ctx, 2*time.Millisecond, func(ctx context.Context) (bool, error) {
		err := w.queryRow(ctx, "SELECT current_setting("+quoteLiteral(name)+")", &got)
		return got == want, err
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("setting %s: %q is in force instead of %q (ALTER SYSTEM overrides the agent)", name, got, want)
	}
	if err != nil {
		return fmt.Errorf("setting %s: %w", name, err)
	}
	return nil
}

// awaitReload waits until the running server has read the files as they are. What a session
// shows of a setting that roles and databases may be given says nothing about that.
func (w *work) awaitReload(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	err := until(ctx, 2*time.Millisecond, func(ctx context.Context) (bool, error) {
		var loaded time.Time
		err := w.queryRow(ctx, "SELECT pg_conf_load_time()", &loaded)
		return loaded.UnixMicro() >= w.told.Load(), err
	})
	if err != nil {
		return fmt.Errorf("wait until PostgreSQL has read its files: %w", err)
	}
	return nil
}

func (w *work) recovering(ctx context.Context) (bool, error) {
	var b bool
	if err := w.queryRow(ctx, "SELECT pg_is_in_recovery()", &b); err != nil {
		return false, fmt.Errorf("ask for the role: %w", err)
	}
	return b, nil
}
