package agent

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// lastingSession is one that a loop keeps between its rounds: a new one costs its server more than
// all that is asked in it. The zero value is ready.
type lastingSession struct {
	conn *pgx.Conn
	to   pgcluster.NodeID // "": the local server
}

// ask runs a question on another member, or with no name on the local server. It may run twice:
// a session from before may have ended with its server.
func (s *lastingSession) ask(ctx context.Context, d *dialer, id pgcluster.NodeID, question func(context.Context, *pgx.Conn) error) (err error) {
	if s.conn != nil && s.to == id {
		if err := question(ctx, s.conn); err == nil || ctx.Err() != nil || !s.conn.IsClosed() {
			return s.after(ctx, err)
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
	return s.after(ctx, question(ctx, s.conn))
}

// after keeps no session in which something went wrong.
func (s *lastingSession) after(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	s.close(ctx)
	if s.to != "" {
		return fmt.Errorf("on %s: %w", s.to, err)
	}
	return err
}

func (s *lastingSession) close(ctx context.Context) {
	if s.conn != nil {
		closeConn(ctx, s.conn)
		s.conn = nil
	}
}
