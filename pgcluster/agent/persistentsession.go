package agent

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// persistentSession is a connection that a background loop keeps between rounds, because a new connection costs the
// server more than the loop's queries do. The zero value is ready to use.
type persistentSession struct {
	conn *pgx.Conn
	to   pgcluster.NodeID // empty for the local server
}

// run calls fn with a connection to member id, or to the local server if id is empty. It calls fn a second time if the
// existing connection turns out to be closed.
func (s *persistentSession) run(ctx context.Context, d *dialer, id pgcluster.NodeID, fn func(context.Context, *pgx.Conn) error) (err error) {
	if s.conn != nil && s.to == id {
		if err := fn(ctx, s.conn); err == nil || ctx.Err() != nil || !s.conn.IsClosed() {
			return s.closeOnError(ctx, err)
		}
	}
	s.close(ctx)
	if s.to = id; id == "" {
		s.conn, err = d.connect(ctx)
	} else {
		s.conn, err = d.connectTo(ctx, id)
	}
	if err != nil {
		return err
	}
	return s.closeOnError(ctx, fn(ctx, s.conn))
}

// closeOnError closes the session if err is not nil, and returns err with the member's name added.
func (s *persistentSession) closeOnError(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	s.close(ctx)
	if s.to != "" {
		return fmt.Errorf("on %s: %w", s.to, err)
	}
	return err
}

func (s *persistentSession) close(ctx context.Context) {
	if s.conn != nil {
		closeConn(ctx, s.conn)
		s.conn = nil
	}
}
