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

// A switchover waits for nothing but that the successor has all WAL, and the old primary
// follows as it is, though it was killed.
func TestAgent_endsAPrimaryOnceItsSuccessorHasAllWAL(t *testing.T) {
	t.Parallel()
	nodes := newNodesWith(t, 2, agent.WaitPatiently)
	initialize(nodes, true)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.service(), "CREATE TABLE t AS SELECT 7 AS v")
	down := n1.do(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 20), Upstream: "n2"})
	if !down.Down() || down.Recruited != 2 || !down.PositionKnown || down.Role != pgcluster.RolePrimary {
		t.Errorf("stopped primary reports %+v", down)
	}
	log, err := os.ReadFile(filepath.Join(n1.o.Dir, "pg", "log", "postgres.log"))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(log), "shutting down") {
		t.Error("the primary was shut down in the ordinary way")
	}
	swapRoles(n1, n2)
	exec(t, n2.service(), "INSERT INTO t VALUES (8)")
	n1.await("replay", caughtUp(n2))
	if n := query[int](t, n1.service(), "SELECT count(*) FROM t"); n != 2 {
		t.Errorf("the old primary has %d rows, want 2", n)
	}
}

// Others write until the very end, and here no commit waits for a standby: the successor has
// whatever was acknowledged all the same, and the old primary nothing else.
func TestAgent_endsAPrimaryThatIsWrittenTo(t *testing.T) {
	t.Parallel()
	nodes := initialized(t, 2, false)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.service(), "CREATE TABLE t (v int)")
	var acknowledged atomic.Int64
	const writers = 2
	ended := make(chan struct{}, writers)
	for range writers {
		conn := n1.service()
		exec(t, conn, "SET default_transaction_read_only = off") // like our own pools, whom the gate does not stop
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
	down := n1.do(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 20), Upstream: "n2"})
	for range writers {
		<-ended
	}
	n2.await("all WAL", func(r pgcluster.Report) bool { return r.Position.LSN >= down.Position.LSN })
	swapRoles(n1, n2)
	if n := query[int64](t, n2.service(), "SELECT count(*) FROM t"); n == 0 || n < acknowledged.Load() {
		t.Errorf("the successor has %d rows of %d that were acknowledged", n, acknowledged.Load())
	}
}

// An xpd that ends while the primary that it has frozen stands still leaves it like that.
func TestAgent_killsServerFrozenByPreviousAgent(t *testing.T) {
	t.Parallel()
	nodes := initialized(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.service(), "CREATE TABLE t AS SELECT 7 AS v")
	n1.submit(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 20), Upstream: "n2"})
	n1.await("pledge", pgcluster.Report.Shut)
	n1.end(false)
	n1.start()
	swapRoles(n1, n2)
	n1.await("replay", caughtUp(n2))
}

// swapRoles promotes to, which has all WAL of from, and has from follow it as it is.
func swapRoles(from, to *node) {
	to.t.Helper()
	to.submit(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Sync: anyOf(1, from.m.ID), Barrier: true, Open: true})
	promoted := to.await("promotion", func(r pgcluster.Report) bool { return r.Role == pgcluster.RolePrimary && r.Position.Timeline == 2 })
	from.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 22), Upstream: to.m.ID, Lineage: promoted.Lineage})
	to.await("opening", func(r pgcluster.Report) bool { return r.Open == 2 })
	// What pg_rewind and pg_basebackup leave behind.
	if _, err := os.Stat(filepath.Join(from.DataDir(), "backup_label.old")); err == nil {
		to.t.Error("the old primary was rewound or cloned")
	}
}
