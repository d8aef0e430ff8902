package tuningbench

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/jackc/pgx/v5"
)

// Experiment is a question: is B faster than A?
type Experiment struct {
	Name string
	Asks string // in words, for people

	// Settings are those of PostgreSQL for A and B, Setup is SQL that prepares the data.
	Settings []string
	Setup    string
	// SQL is the statement of A and B, unless they have their own. Args are its arguments.
	SQL  string
	Args func(*rand.Rand) []any

	A, B Way

	Rate   float64 // of requests a second, of which both ways can do almost twice as many
	Judged float64 // the percentile that decides
	Long   bool    // measured for twice as long: something happens only now and then
}

// Way is one of two ways of doing the same.
type Way struct {
	Name string

	// Settings that differ need a server of their own, After is SQL for it once it was
	// measured, so that it leaves the other one's disk alone.
	Settings []string
	After    string

	Session string       // SQL that each connection begins with
	SQL     string       // instead of the experiment's
	First   func() []any // arguments of the first statements on each connection, if they are others

	dial dialer // instead of PostgreSQL
}

// statement is a client that runs one statement of PostgreSQL, prepared on first use.
type statement struct {
	conn  *pgx.Conn
	sql   string
	args  func(*rand.Rand) []any
	first func() []any
}

func (s statement) do(ctx context.Context, n int) error {
	var args []any
	switch {
	case n < 0 && s.first != nil:
		args = s.first()
	case s.args != nil:
		args = s.args(rand.New(rand.NewPCG(0, uint64(n)))) //nolint:gosec // the same for A and B
	}
	_, err := s.conn.Exec(ctx, s.sql, args...)
	return err
}

func (s statement) close() error { return s.conn.Close(context.Background()) }

// dialer returns how to reach a way, or an empty request, on a server.
func (e Experiment) dialer(w Way, s *server) dialer {
	if w.dial != nil {
		return w.dial
	}
	sql := w.SQL
	if sql == "" {
		sql = e.SQL
	}
	return func(ctx context.Context) (client, error) {
		conn, err := s.connect(ctx)
		if err != nil {
			return nil, err
		}
		c := statement{conn, sql, e.Args, w.First}
		if w.Session != "" {
			if _, err := conn.Exec(ctx, w.Session); err != nil {
				return nil, errors.Join(err, conn.Close(ctx))
			}
		}
		return c, nil
	}
}
