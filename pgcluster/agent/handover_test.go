package agent_test

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// In a switchover, the old primary is killed as soon as its successor has all WAL, without a normal shutdown. The old
// primary then follows without a rewind or a clone.
func TestAgent_endsAPrimaryOnceItsSuccessorHasAllWAL(t *testing.T) {
	t.Parallel()
	nodes := newNodesWith(t, 2, agent.UseLongStopTimeouts)
	initCluster(nodes, true)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t AS SELECT 7 AS v")
	down := n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 20), Upstream: "n2"})
	if !down.Down() || down.Recruited != 2 || !down.PositionKnown || down.Role != pgcluster.RolePrimary {
		t.Errorf("stopped primary reports %+v", down)
	}
	log, err := os.ReadFile(filepath.Join(n1.opts.Dir, "pg", "log", "postgres.log"))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(log), "shutting down") {
		t.Error("the primary was shut down in the ordinary way")
	}
	swapRoles(n1, n2)
	exec(t, n2.connectService(), "INSERT INTO t VALUES (8)")
	n1.awaitReport("replay", caughtUp(n2))
	if n := query[int](t, n1.connectService(), "SELECT count(*) FROM t"); n != 2 {
		t.Errorf("the old primary has %d rows, want 2", n)
	}
}

// Clients write until the primary stops, and replication is asynchronous. The successor must still have every
// acknowledged commit, and the old primary must not diverge.
func TestAgent_endsAPrimaryThatIsWrittenTo(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, false)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	var acknowledged atomic.Int64
	const writers = 2
	ended := make(chan struct{}, writers)
	for range writers {
		conn := n1.connectService()
		exec(t, conn, "SET default_transaction_read_only = off") // xpd's own pools also override the read-only default.
		go func() {
			for {
				if _, err := conn.Exec(t.Context(), "INSERT INTO t VALUES (1)"); err != nil {
					ended <- struct{}{}
					return
				}
				acknowledged.Add(1)
			}
		}()
	}
	down := n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 20), Upstream: "n2"})
	for range writers {
		<-ended
	}
	n2.awaitReport("all WAL", func(r pgcluster.Report) bool { return r.Position.LSN >= down.Position.LSN })
	swapRoles(n1, n2)
	if n := query[int64](t, n2.connectService(), "SELECT count(*) FROM t"); n == 0 || n < acknowledged.Load() {
		t.Errorf("the successor has %d rows of %d that were acknowledged", n, acknowledged.Load())
	}
}

// If xpd exits after it has frozen the primary for a switchover, the server stays frozen. The next agent must kill that
// server.
func TestAgent_killsServerFrozenByPreviousAgent(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t AS SELECT 7 AS v")
	n1.submitOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 20), Upstream: "n2"})
	n1.awaitReport("pledge", pgcluster.Report.Shut)
	n1.stopAgent(false)
	n1.startAgent()
	swapRoles(n1, n2)
	n1.awaitReport("replay", caughtUp(n2))
}

// swapRoles promotes the node to, which must have all WAL of the node from. It checks that from then follows without a
// rewind or a clone.
func swapRoles(from, to *node) {
	to.t.Helper()
	to.submitOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Sync: anyOf(1, from.member.ID), Barrier: true, Open: true})
	promoted := to.awaitReport("promotion", func(r pgcluster.Report) bool { return r.Role == pgcluster.RolePrimary && r.Position.Timeline == 2 })
	from.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 22), Upstream: to.member.ID, Lineage: promoted.Lineage})
	to.awaitReport("opening", func(r pgcluster.Report) bool { return r.Open == 2 })
	// Both pg_rewind and pg_basebackup leave this file behind.
	if _, err := os.Stat(filepath.Join(from.DataDir(), "backup_label.old")); err == nil {
		to.t.Error("the old primary was rewound or cloned")
	}
}
