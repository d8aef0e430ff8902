package endpoints

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

func (n *node) changePools(t *testing.T, action wire.PoolAction, databases ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	testkit.NoError(t, n.ChangePools(ctx, wire.PoolRequest{Action: action, Databases: databases, Seconds: 600}))
}

// observeInstead changes the cluster that the node observes, and waits until the ports have reacted.
func (n *node) observeInstead(t *testing.T, edit func(*Observation)) {
	t.Helper()
	n.edit.Store(&edit)
	testkit.NoError(t, n.awaitPorts(t.Context()))
	n.changePools(t, wire.PoolRefresh)
}

func execInBackground(ctx context.Context, conn *pgx.Conn, sql string) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := conn.Exec(ctx, sql)
		result <- err
	}()
	return result
}

func queryText(t *testing.T, conn *pgx.Conn, sql string) (text string) {
	t.Helper()
	testkit.NoError(t, conn.QueryRow(t.Context(), sql, pgx.QueryExecModeSimpleProtocol).Scan(&text))
	return text
}

//nolint:paralleltest,tparallel // the subtests share a node
func TestPools(t *testing.T) {
	t.Parallel()
	n := startNode(t, startServer(t), func(*Options) {})
	t.Run("pause", n.testPause)
	t.Run("pause ends by itself", func(t *testing.T) {
		testkit.NoError(t, n.ChangePools(t.Context(), wire.PoolRequest{Action: wire.PoolPause, Databases: []string{"ann", "template0"}, Seconds: 1}))
		testkit.NoError(t, n.tryQuery(t.Context(), pooled, "ann"))
	})
	t.Run("unknown database", func(t *testing.T) {
		for _, name := range []string{"typo", "", "pgbouncer", "a\nb"} {
			if err := n.ChangePools(t.Context(), wire.PoolRequest{Action: wire.PoolPause, Databases: []string{name}, Seconds: 1}); err == nil {
				t.Errorf("paused %q", name)
			}
		}
	})
	t.Run("reconnect", func(t *testing.T) {
		// No version of PgBouncer restores lock_timeout for a client, so the value shows whether the server session is new.
		client, session := n.open(t, pooled, "bob", "ann", "SET lock_timeout = '1h'"), n.open(t, primary, "bob", "ann", "SET lock_timeout = '2h'")
		other := n.open(t, pooled, "bob", "postgres", "SET lock_timeout = '3h'")
		n.changePools(t, wire.PoolReconnect, "ann")
		for conn, want := range map[*pgx.Conn]string{client: "0", session: "2h", other: "3h"} {
			if got := queryText(t, conn, "SHOW lock_timeout"); got != want {
				t.Errorf("lock_timeout is %s, want %s", got, want)
			}
		}
	})
	t.Run("rebalancing", n.testRebalancing)
	t.Run("cancel request at another node", n.testCancelAtPeer)
	t.Run("failover", n.testFailover)
}

func (n *node) testPause(t *testing.T) {
	running, waiting := n.open(t, pooled, "ann", "ann", "BEGIN"), n.open(t, pooled, "ann", "ann")
	n.changePools(t, wire.PoolPause, "ann")
	result := execInBackground(t.Context(), waiting, "SELECT 1")
	execSQL(t, running, "SELECT 1", "COMMIT")
	n.server.Exec(0, "CREATE ROLE reloader LOGIN PASSWORD 'p'") // The pause must survive a reload.
	n.changePools(t, wire.PoolRefresh)
	n.open(t, primary, "reloader", "ann", "SELECT 1")
	n.open(t, pooled, "ann", "postgres", "SELECT 1")
	n.awaitPool(t, func(p wire.EndpointPool) bool {
		return p.Database == "ann" && p.WaitingClients == 1 && p.LongestWait > idleInterval && p.ActiveServers+p.IdleServers == 0
	})
	n.awaitFinding(t, codePoolsPaused, "ann")
	n.changePools(t, wire.PoolResume)
	testkit.NoError(t, <-result)
}

// testRebalancing uses a second server as the standby n3.
func (n *node) testRebalancing(t *testing.T) {
	second := startServer(t)
	moveReads := func(o *Observation) {
		o.State.Members[2].PGPort = second.Ports()[0]
		seen := o.View.Reports["n2"]
		seen.Report.Lacks = []string{"library citext"}
		o.View.Reports["n2"] = seen
	}
	old := n.open(t, standby, "ann", "ann", "SELECT 1")
	n.observeInstead(t, moveReads)
	for conn, want := range map[*pgx.Conn]int{old: n.server.Ports()[0], n.open(t, standby, "ann", "ann"): second.Ports()[0]} {
		if got := queryText(t, conn, "SHOW port"); got != fmt.Sprint(want) {
			t.Errorf("a session is on port %s, want %d", got, want)
		}
	}
	n.observeInstead(t, func(o *Observation) { moveReads(o); o.State.Members[1].Delay = time.Hour })
	if _, err := old.Exec(t.Context(), "SELECT 1"); err == nil {
		t.Error("a session continues on a standby that is no longer usable")
	}
	n.observeInstead(t, func(*Observation) {})
}

// testCancelAtPeer sends a cancel request to another node than the session's, as a load balancer can.
func (n *node) testCancelAtPeer(t *testing.T) {
	peer := startNode(t, n.server, func(o *Options) { o.Self.ID = "n2" })
	peer.observeInstead(t, func(o *Observation) {
		seen := o.View.Reports["n1"]
		seen.Report.Endpoints = n.Status()
		o.View.Reports["n1"] = seen
	})
	if !n.program().forwardsCancelRequests() {
		peer = n
	}
	conf := n.open(t, pooled, "ann", "ann").Config()
	node := n
	conf.DialFunc = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, fmt.Sprint("127.0.0.1:", node.portNumber(pooled)))
	}
	conn, err := pgx.ConnectConfig(t.Context(), conf)
	testkit.NoError(t, err)
	defer conn.Close(t.Context())
	result := execInBackground(t.Context(), conn, "SELECT pg_sleep(30)")
	n.server.WaitUntil(0, "SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
	node = peer
	testkit.NoError(t, conn.PgConn().CancelRequest(t.Context()))
	if err := <-result; !strings.Contains(describeError(err), "canceling statement") {
		t.Errorf("got %v", err)
	}
}

// testFailover checks that a stuck transaction ends, and that it costs no other client its connection if PgBouncer can
// disconnect single clients.
func (n *node) testFailover(t *testing.T) {
	stuck, idle := n.open(t, pooled, "ann", "ann", "BEGIN"), n.open(t, pooled, "ann", "ann")
	n.observeInstead(t, func(o *Observation) {
		o.State.Primary.Access, o.State.Op = failover.AccessClosed, &failover.Operation{Kind: failover.KindFailover}
	})
	if state := n.Status().Ports[2].State; state != pgcluster.EndpointPaused {
		t.Errorf("the pooled port is %s during a failover", state)
	}
	n.observeInstead(t, func(*Observation) {})
	if _, err := stuck.Exec(t.Context(), "COMMIT"); err == nil {
		t.Error("a transaction survived the failover")
	}
	if _, err := idle.Exec(t.Context(), "SELECT 1"); (err == nil) != n.program().killsSingleClients() {
		t.Errorf("the idle client got %v", err)
	}
}
