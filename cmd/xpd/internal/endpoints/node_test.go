package endpoints

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/pgtemp"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	primary = pgcluster.EndpointPrimary
	standby = pgcluster.EndpointStandby
	pooled  = pgcluster.EndpointPooled
	direct  = pgcluster.EndpointKind("direct")

	waitTimeout = 30 * time.Second
)

// node runs the three endpoints in front of one server, which stands for every member. The endpoints use the installed
// PgBouncer, or the binary that XPD_PGBOUNCER names.
type node struct {
	*Manager

	server server
	stop   func()
	edit   atomic.Pointer[func(*Observation)] // changes the healthy cluster that the node observes
}

func startNode(t *testing.T, s server, configure func(*Options)) *node {
	t.Helper()
	dir, err := pgtemp.NewDir()
	testkit.NoError(t, err)
	t.Cleanup(func() { testkit.NoError(t, dir.Remove()) })
	n, o := &node{server: s}, validOptions()
	o.Allow, o.Dir, o.Program, o.Connect = nil, dir.Path+"/pooler", os.Getenv("XPD_PGBOUNCER"), s.connect
	o.ConnectDatabase = func(ctx context.Context, _ pgcluster.Member, database string, _ int) (*pgx.Conn, error) {
		return s.connectTo(ctx, database)
	}
	o.Observe = func() (Observation, <-chan struct{}) { return n.observe(), nil }
	o.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	o.User, err = pgtest.Credential()
	testkit.NoError(t, err)
	configure(&o)
	n.Manager, err = New(o)
	testkit.NoError(t, err)
	for i, number := range pgtest.FreePorts(t, len(n.ports)) {
		n.ports[i] = newPort(n.Manager, n.ports[i].kind, number, n.ports[i].catalog)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = n.Run(ctx) })
	n.stop = func() { cancel(); wg.Wait() }
	t.Cleanup(n.stop)
	eventually(t, func() error {
		if slices.ContainsFunc(n.Status().Ports, func(e pgcluster.Endpoint) bool { return e.State != pgcluster.EndpointOpen }) {
			return fmt.Errorf("a port is not open: %v", n.Findings())
		}
		return nil
	})
	return n
}

func (n *node) observe() Observation {
	o := observeHealthy(time.Minute)
	for i := range o.State.Members {
		o.State.Members[i].Host, o.State.Members[i].PGPort = "127.0.0.1", n.server.Ports()[0]
	}
	if edit := n.edit.Load(); edit != nil {
		(*edit)(&o)
	}
	return o
}

func (s server) connectTo(ctx context.Context, database string) (*pgx.Conn, error) {
	conf, err := pgx.ParseConfig(s.DSN(0))
	if err != nil {
		return nil, err
	}
	conf.Database = database
	return pgx.ConnectConfig(ctx, conf)
}

func (n *node) program() Program { return n.ports[0].readStatus().program }

func (n *node) portNumber(kind pgcluster.EndpointKind) int {
	if i := slices.Index(pgcluster.EndpointKinds(), kind); i >= 0 {
		return n.ports[i].number
	}
	return n.server.Ports()[0]
}

// login connects with the password p, and with prepared statements wherever the endpoint supports them.
func (n *node) login(ctx context.Context, kind pgcluster.EndpointKind, role, database string, parameters ...string) (*pgx.Conn, error) {
	conf, err := pgx.ParseConfig(fmt.Sprintf("host=127.0.0.1 port=%d sslmode=disable password=p %s", n.portNumber(kind), strings.Join(parameters, " ")))
	if err != nil {
		return nil, err
	}
	if conf.User, conf.Database = role, database; kind == pooled && !n.program().tracksPreparedStatements() {
		conf.DefaultQueryExecMode = pgx.QueryExecModeExec
	}
	return pgx.ConnectConfig(ctx, conf)
}

// open logs in, runs the statements, and keeps the connection until the test ends.
func (n *node) open(t *testing.T, kind pgcluster.EndpointKind, role, database string, statements ...string) *pgx.Conn {
	t.Helper()
	conn, err := n.login(t.Context(), kind, role, database)
	testkit.NoError(t, err)
	t.Cleanup(func() { conn.Close(context.WithoutCancel(t.Context())) })
	execSQL(t, conn, statements...)
	return conn
}

func execSQL(t *testing.T, conn *pgx.Conn, statements ...string) {
	t.Helper()
	for _, sql := range statements {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
}

// describeError returns the server's message, which has no host or port.
func describeError(err error) string {
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		return pgErr.Message
	}
	return fmt.Sprint(err)
}

func eventually(t *testing.T, check func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	var last error
	if poll.Until(ctx, 50*time.Millisecond, func(context.Context) (bool, error) { last = check(); return last == nil, nil }) != nil {
		t.Fatalf("timed out: %v", last)
	}
}

func (n *node) awaitFinding(t *testing.T, code finding.Code, text string) {
	t.Helper()
	eventually(t, func() error {
		findings := n.Findings()
		if !slices.ContainsFunc(findings, func(f finding.Finding) bool { return f.Code == code && strings.Contains(f.Problem, text) }) {
			return fmt.Errorf("no finding %s with %q in %v", code, text, findings)
		}
		return nil
	})
}
