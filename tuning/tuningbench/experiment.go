package tuningbench

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/jackc/pgx/v5"
)

// Experiment tests whether variant B is faster than variant A.
type Experiment struct {
	Name string
	Asks string // the question, for the report

	// Settings are the PostgreSQL settings for both variants. Setup is SQL that prepares the data.
	Settings []string
	Setup    string
	// SQL is the statement for variants that do not have their own. Args generates its arguments.
	SQL  string
	Args func(*rand.Rand) []any

	A, B Way // the baseline, and the change under test

	Rate   float64 // requests per second; both variants can sustain almost twice this rate
	Judged float64 // the percentile that decides the verdict, as a fraction such as 0.99
	Long   bool    // measure for twice as long, because the effect is intermittent
}

// Way is one variant of an experiment: A or B.
type Way struct {
	Name string

	// Settings are additional PostgreSQL settings, which give the variant its own server. After is SQL that runs after
	// each phase, so that this server's background writes do not disturb the other variant.
	Settings []string
	After    string

	Session string       // SQL that runs at the start of each connection
	SQL     string       // overrides Experiment.SQL
	First   func() []any // if set, generates the arguments of the warm-up statements on each connection

	dial dialer // if set, replaces the connection to PostgreSQL
}

// statementClient is a client that runs one SQL statement, which is prepared on first use.
type statementClient struct {
	conn       *pgx.Conn
	sql        string
	args       func(*rand.Rand) []any
	warmupArgs func() []any // if set, replaces args for warm-up requests
}

func (s statementClient) do(ctx context.Context, n int) error {
	var args []any
	switch {
	case n < 0 && s.warmupArgs != nil:
		args = s.warmupArgs()
	case s.args != nil:
		args = s.args(rand.New(rand.NewPCG(0, uint64(n)))) //nolint:gosec // A and B must get the same arguments
	}
	_, err := s.conn.Exec(ctx, s.sql, args...)
	return err
}

func (s statementClient) close() error { return s.conn.Close(context.Background()) }

// newDialer returns the function that connects a client for variant w to server s.
func (e Experiment) newDialer(w Way, s *server) dialer {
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
		c := statementClient{conn, sql, e.Args, w.First}
		if w.Session != "" {
			if _, err := conn.Exec(ctx, w.Session); err != nil {
				return nil, errors.Join(err, conn.Close(ctx))
			}
		}
		return c, nil
	}
}
