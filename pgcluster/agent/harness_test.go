package agent_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

const waitTimeout = time.Minute

// node is an agent under test. The test acts as the controller, and chooses the epoch of each order.
type node struct {
	*agent.Agent

	t      *testing.T
	opts   agent.Options
	member pgcluster.Member
	stop   context.CancelFunc
	ended  chan error
}

// newNodes starts n agents on loopback, without data.
func newNodes(t *testing.T, n int) []*node {
	t.Helper()
	return newNodesWith(t, n, func(*agent.Options) {})
}

// newNodesWith is like newNodes, but calls change on the options of each agent.
func newNodesWith(t *testing.T, n int, change func(*agent.Options)) []*node {
	t.Helper()
	bin := pgtest.AgentBinDir(t)
	dir := pgtest.Dir(t)
	var members []pgcluster.Member
	for i, port := range pgtest.FreePorts(t, n) {
		members = append(members, pgcluster.Member{ID: pgcluster.NodeID(fmt.Sprintf("n%d", i+1)), Host: "127.0.0.1", PGPort: port})
	}
	var nodes []*node
	for _, m := range members {
		home := filepath.Join(dir, string(m.ID))
		if err := os.Mkdir(home, 0o755); err != nil {
			t.Fatal(err)
		}
		nd := &node{t: t, member: m, opts: agent.Options{
			Node: m.ID, Members: members, Dir: home, BinDir: bin, OSUser: pgtest.OSUser(),
			Secrets: agent.Secrets{Admin: "adm'in:\\", Replication: "re:pl\\'", Service: "service"},
			Settings: map[string]string{
				"shared_buffers": "16MB", "wal_keep_size": "0", "min_wal_size": "32MB", "max_wal_size": "64MB",
			},
			Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		}}
		change(&nd.opts)
		nd.startAgent()
		t.Cleanup(func() { nd.stopAgent(true) })
		nodes = append(nodes, nd)
	}
	return nodes
}

// startAgent creates and runs the agent, as xpd does at startup.
func (n *node) startAgent() {
	n.t.Helper()
	n.opts.Registry = prometheus.NewRegistry()
	a, err := agent.New(n.opts)
	if err != nil {
		n.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.Agent, n.stop, n.ended = a, cancel, make(chan error, 1)
	go func() { n.ended <- a.Run(ctx) }()
}

// stopAgent stops the agent and leaves PostgreSQL running. If killPostgres is set, it also kills the postmaster.
func (n *node) stopAgent(killPostgres bool) {
	n.stop()
	if err := <-n.ended; err != nil {
		n.t.Errorf("%s: Run: %v", n.member.ID, err)
	}
	n.ended <- nil // The cleanup calls stopAgent again if the test fails before it restarts the agent.
	if killPostgres {
		n.kill9()
	}
}

// kill9 kills the postmaster, if there is one.
func (n *node) kill9() {
	if pid, ok := n.postmasterPID(); ok {
		if p, err := os.FindProcess(pid); err == nil {
			_ = p.Kill()
		}
	}
}

func (n *node) postmasterPID() (int, bool) {
	b, err := os.ReadFile(filepath.Join(n.opts.Dir, "pg", "data", "postmaster.pid"))
	if err != nil {
		return 0, false
	}
	pid, err := strconv.Atoi(strings.SplitN(string(b), "\n", 2)[0])
	return pid, err == nil
}

// awaitReport waits for a report that ok accepts, and returns that report. The argument what describes the condition in
// the failure message.
func (n *node) awaitReport(what string, ok func(pgcluster.Report) bool) pgcluster.Report {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), waitTimeout)
	defer cancel()
	r := n.Report()
	for !ok(r) {
		// Positions change without a new Seq, hence the short wait.
		short, stop := context.WithTimeout(ctx, 50*time.Millisecond)
		r = n.Changed(short, r.Seq)
		stop()
		if ctx.Err() != nil {
			n.t.Fatalf("%s: no %s within %v; last report %+v", n.member.ID, what, waitTimeout, r)
		}
	}
	return r
}

func (n *node) submitOrder(o pgcluster.Order) {
	n.t.Helper()
	o.Node = n.member.ID
	if err := n.Submit(n.t.Context(), o); err != nil {
		n.t.Fatalf("%s: Submit(%s): %v", n.member.ID, o.Kind, err)
	}
}

// runOrder submits an order and waits until the order is done.
func (n *node) runOrder(o pgcluster.Order) pgcluster.Report {
	n.t.Helper()
	n.submitOrder(o)
	return n.awaitReport(string(o.Kind)+" done", func(r pgcluster.Report) bool {
		return r.Order.Kind == o.Kind && r.Order.Stamp == o.Stamp && r.Order.Done
	})
}

// connect opens a connection, which is closed when the test ends.
func (n *node) connect(user, password, database string) *pgx.Conn {
	n.t.Helper()
	conn, err := pgx.Connect(n.t.Context(), n.dsn(user, password, database))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

func (n *node) dsn(user, password, database string) string {
	return fmt.Sprintf("host=%s port=%d user=%s password='%s' dbname=%s sslmode=disable",
		n.member.Host, n.member.PGPort, user, strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(password), database)
}

// connectService connects to xpd's database as the service role.
func (n *node) connectService() *pgx.Conn {
	n.t.Helper()
	return n.connect(agent.ServiceRole, n.opts.Secrets.Service, agent.Database)
}

func (n *node) connectAdmin() *pgx.Conn {
	n.t.Helper()
	return n.connect(agent.AdminRole, n.opts.Secrets.Admin, "postgres")
}

func exec(t *testing.T, conn *pgx.Conn, sql string, args ...any) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if _, err := conn.Exec(ctx, sql, args...); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

func query[T any](t *testing.T, conn *pgx.Conn, sql string, args ...any) T {
	t.Helper()
	var v T
	if err := conn.QueryRow(t.Context(), sql, args...).Scan(&v); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return v
}

func stamp(epoch, index uint64) pgcluster.Stamp {
	return pgcluster.Stamp{Epoch: epoch, Term: 1, Index: index}
}

func anyOf(k int, members ...pgcluster.NodeID) pgcluster.SyncSet {
	return pgcluster.SyncSet{Members: members, K: k}
}

// startCluster starts n nodes and calls initCluster on them.
func startCluster(t *testing.T, n int, sync bool) []*node {
	t.Helper()
	nodes := newNodes(t, n)
	initCluster(nodes, sync)
	return nodes
}

// initCluster makes nodes[0] the writable primary of epoch 1, and the other nodes its standbys. If sync is set, each
// commit waits for one standby.
func initCluster(nodes []*node, sync bool) {
	first := nodes[0]
	first.t.Helper()
	r := first.runOrder(pgcluster.Order{Kind: pgcluster.OrderInit, Stamp: stamp(1, 1)})
	set := pgcluster.SyncSet{}
	for i, nd := range nodes[1:] {
		nd.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, uint64(2+i)), SystemID: r.SystemID, Upstream: first.member.ID})
		set = set.With(nd.member.ID)
	}
	if sync {
		set.K = 1
	}
	first.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 10), SystemID: r.SystemID, Sync: set, Barrier: true, Open: true})
}

func (n *node) tryConnectService() (*pgx.Conn, error) {
	return pgx.Connect(n.t.Context(), n.dsn(agent.ServiceRole, n.opts.Secrets.Service, agent.Database))
}

// caughtUp returns a condition that holds once a node has replayed all WAL that the given primary has flushed so far.
func caughtUp(of *node) func(pgcluster.Report) bool {
	target, err := pgcluster.ParseLSN(query[string](of.t, of.connectAdmin(), "SELECT pg_current_wal_flush_lsn()::text"))
	if err != nil {
		of.t.Fatal(err)
	}
	return func(r pgcluster.Report) bool { return r.Replayed >= target }
}

// commitLocally commits a row without waiting for a standby. On a primary that has lost its standbys, the WAL then
// diverges.
func commitLocally(t *testing.T, n *node) {
	t.Helper()
	admin := n.connect(agent.AdminRole, n.opts.Secrets.Admin, agent.Database)
	exec(t, admin, "SET synchronous_commit = local")
	exec(t, admin, "SET default_transaction_read_only = off")
	exec(t, admin, "INSERT INTO t VALUES (100)")
}

func itoa(n int) string { return strconv.Itoa(n) }

// awaitSyncRepWait waits until a backend waits for synchronous replication, and returns its PID. It ignores the backend
// with the PID other.
func awaitSyncRepWait(t *testing.T, admin *pgx.Conn, other int) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for {
		var pid int
		err := admin.QueryRow(ctx, `SELECT coalesce(max(pid), 0) FROM pg_stat_activity
			WHERE wait_event = 'SyncRep' AND pid <> $1`, other).Scan(&pid)
		if err != nil {
			t.Fatal(err)
		}
		if pid != 0 {
			return pid
		}
	}
}
