package agent_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// In a switchover, the primary stops, its standby is promoted, and the old primary follows without a rewind or a clone.
func TestAgent_switchover(t *testing.T) { //nolint:tparallel // the steps build on each other
	t.Parallel()
	nodes := newNodesWith(t, 2, func(o *agent.Options) { o.Settings["wal_level"] = "logical" })
	initCluster(nodes, true)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t AS SELECT 7 AS v")
	exec(t, n1.connect(agent.AdminRole, n1.opts.Secrets.Admin, agent.Database), "SELECT pg_create_logical_replication_slot('feed', 'test_decoding')")
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderCheckpoint, Stamp: stamp(1, 11)})

	n1.submitOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 20), Upstream: "n2"})
	down := n1.awaitReport("stop", func(r pgcluster.Report) bool { return r.Recruited == 2 && r.Order.Done })
	if down.Process != pgcluster.ProcessStopped || !down.PositionKnown || down.Open != 0 {
		t.Fatalf("stopped primary reports %+v", down)
	}
	r := n2.awaitReport("the last commit", func(r pgcluster.Report) bool { return r.Position.LSN >= down.Position.LSN })
	if r.Position != down.Position {
		t.Errorf("standby is at %v, its stopped primary at %v: the end of the last record is wrong", r.Position, down.Position)
	}
	lead := pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Sync: anyOf(1, "n1"), Barrier: true, Open: true}
	n2.submitOrder(lead)
	promoted := n2.awaitReport("promotion", func(r pgcluster.Report) bool { return r.Role == pgcluster.RolePrimary && r.Position.Timeline == 2 })
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 22), Upstream: "n2", Lineage: promoted.Lineage})
	n2.awaitReport("opening", func(r pgcluster.Report) bool { return r.Open == 2 })
	exec(t, n2.connectService(), "INSERT INTO t VALUES (8)")
	if diverged, _ := filepath.Glob(filepath.Join(n1.opts.Dir, "pg", "diverged", "*")); len(diverged) != 0 {
		t.Errorf("a clean switchover saved diverged WAL: %v", diverged)
	}

	t.Run("a former primary drops the logical slots that it cannot serve", func(t *testing.T) { //nolint:paralleltest // a step
		awaitSlots(t, n1, "xpd_3_n2")
		n1.awaitReport("no logical slots reported", func(r pgcluster.Report) bool { return len(r.LogicalSlots) == 0 })
	})
	t.Run("a standby hears from an idle primary", func(*testing.T) { //nolint:paralleltest // a step
		caughtUp := caughtUp(n2)
		at := n1.awaitReport("replay", caughtUp).Position
		n1.awaitReport("a heartbeat", func(r pgcluster.Report) bool { return r.Position.LSN > at.LSN })
	})
	t.Run("a running primary that is recruited stops", func(t *testing.T) { //nolint:paralleltest // a step
		r := n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(3, 30)})
		if !r.Down() || r.Recruited != 3 || !r.PositionKnown {
			t.Errorf("recruited primary reports %+v", r)
		}
	})
	t.Run("and may reopen in a later epoch", func(t *testing.T) { //nolint:paralleltest // a step
		lead := pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(4, 40), Sync: anyOf(1, "n1"), Barrier: true, Open: true}
		n2.submitOrder(lead)
		// With its order from epoch 2, n1 cannot stream from the primary of epoch 4.
		n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(4, 41), Upstream: "n2", Lineage: promoted.Lineage})
		r := n2.runOrder(lead)
		if r.Open != 4 || r.Recruited != 0 {
			t.Errorf("reopened primary reports %+v", r)
		}
	})
}

func TestAgent_clonesOnlyWhatItMay(t *testing.T) { //nolint:tparallel // the steps build on each other
	t.Parallel()
	nodes := newNodes(t, 2)
	n1, n2 := nodes[0], nodes[1]
	system := n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderInit, Stamp: stamp(1, 1)}).SystemID
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 2), Barrier: true, Open: true})
	exec(t, n1.connectService(), "CREATE TABLE t AS SELECT 7 AS v")

	// Simulate the remains of an interrupted clone, and of an interrupted deletion of partly rewound data.
	halves := []string{filepath.Join(n2.opts.Dir, "pg", "data.clone"), filepath.Join(n2.opts.Dir, "pg", "data.half")}
	cred, err := pgtest.Credential()
	if err != nil {
		t.Fatal(err)
	}
	for _, half := range halves {
		if err := (userfs.Owner{Credential: cred}).MkdirAll(filepath.Join(half, "base")); err != nil {
			t.Fatal(err)
		}
	}
	follow := pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 3), SystemID: system, Upstream: "n1"}
	n2.runOrder(follow)
	for _, half := range halves {
		if _, err := os.Stat(half); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s was not removed: %v", half, err)
		}
	}

	t.Run("init refuses a node that has data", func(*testing.T) { //nolint:paralleltest // a step
		n2.submitOrder(pgcluster.Order{Kind: pgcluster.OrderInit, Stamp: stamp(1, 4)})
		n2.awaitReport("refusal", func(r pgcluster.Report) bool {
			return r.Order.Kind == pgcluster.OrderInit && strings.Contains(r.Order.Error, "refusing to run initdb")
		})
	})
	t.Run("another cluster's data is not touched", func(t *testing.T) { //nolint:paralleltest // a step
		wrong := follow
		wrong.Node, wrong.SystemID, wrong.Stamp = "n2", "123", stamp(1, 5)
		if err := n2.Submit(t.Context(), wrong); !errors.Is(err, pgcluster.ErrWrongSystem) {
			t.Errorf("Submit: %v, want ErrWrongSystem", err)
		}
	})
	t.Run("a repeated order changes nothing", func(*testing.T) { //nolint:paralleltest // a step
		follow.Stamp = stamp(1, 6)
		n2.runOrder(follow)
		n2.awaitReport("no news of it", func(before pgcluster.Report) bool { // Retry if an unrelated change increased Seq.
			n2.submitOrder(follow)
			after := n2.Report()
			return after.Seq == before.Seq && after.Order.Done
		})
	})
	t.Run("a crashed standby waits for an order", func(t *testing.T) { //nolint:paralleltest // a step
		n2.kill9()
		r := n2.awaitReport("crash", pgcluster.Report.Down)
		if r.Process != pgcluster.ProcessCrashed || r.Role != pgcluster.RoleStandby || r.Order.Done {
			t.Errorf("crashed standby reports %+v", r)
		}
		n2.submitOrder(follow)
		n2.awaitReport("streaming", func(r pgcluster.Report) bool { return r.Receiver.Streaming && r.Order.Done })
	})
	t.Run("half a rewind becomes a clone", func(t *testing.T) { //nolint:paralleltest // a step
		n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(1, 7)})
		marker := filepath.Join(n2.opts.Dir, "pg", "rewind.in-progress")
		trace := filepath.Join(n2.opts.Dir, "pg", "data", "trace")
		for _, f := range []string{marker, trace} {
			if err := os.WriteFile(f, nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		follow.Stamp = stamp(1, 8)
		n2.runOrder(follow)
		for _, f := range []string{marker, trace} {
			if _, err := os.Stat(f); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("%s was not removed: %v", f, err)
			}
		}
		n2.awaitReport("replay", caughtUp(n1))
	})
}

// Both nodes were promoted to timeline 2. pg_rewind cannot distinguish the two timelines, so the former primary is
// cloned.
func TestAgent_F26_sameTimelineTwice(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, false)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	n2.awaitReport("replay of the table", caughtUp(n1))
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Barrier: true})
	commitLocally(t, n2)

	// n1 restarts as a standby without an upstream, and is also promoted.
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(3, 30)})
	if err := os.WriteFile(filepath.Join(n1.opts.Dir, "pg", "data", "standby.signal"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r := n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(3, 31), Barrier: true, Open: true})
	if r.Position.Timeline != 2 {
		t.Fatalf("n1 is on timeline %d, want 2", r.Position.Timeline)
	}
	exec(t, n1.connectService(), "INSERT INTO t VALUES (1)")

	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(3, 32), Upstream: "n1", Lineage: r.Lineage})
	n2.awaitReport("replay", caughtUp(n1))
	if got := query[int](t, n2.connectService(), "SELECT sum(v)::int FROM t"); got != 1 {
		t.Errorf("sum of t = %d, want 1", got)
	}
	if saved, _ := filepath.Glob(filepath.Join(n2.opts.Dir, "pg", "diverged", "2-*", "00000002*")); len(saved) == 0 {
		t.Error("the old primary's diverged WAL was not saved")
	}
}

// startWithStandbyAhead starts three nodes and stops the primary. It returns n2, which is recruited for epoch 2, n3,
// which has received more WAL than n2, and the end of n3's WAL.
func startWithStandbyAhead(t *testing.T) (n2, n3 *node, end pgcluster.Position) {
	t.Helper()
	nodes := startCluster(t, 3, false)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	n2.awaitReport("replay of the table", caughtUp(n1))
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	commitLocally(t, n1)
	n3.awaitReport("replay of what n2 does not have", caughtUp(n1))
	end = n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 21)}).Position
	n3.awaitReport("the shutdown", func(r pgcluster.Report) bool { return r.Position == end })
	return n2, n3, end
}

// By the time a follow order runs, its upstream may be the primary of a later epoch, which may never open for writes.
// The agent must not treat WAL from that epoch as WAL of the order's epoch.
func TestAgent_rewindsOnlyWithinTheEpoch(t *testing.T) {
	t.Parallel()
	n2, n3, _ := startWithStandbyAhead(t)
	r := n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(3, 22), Barrier: true, Open: true})

	n3.submitOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 23), Upstream: "n2", Lineage: r.Lineage})
	// The agent may also give up the rewind and try a clone, which fails because the slot does not exist.
	refused := n3.awaitReport("refusal of another epoch's WAL", func(r pgcluster.Report) bool {
		return strings.Contains(r.Order.Error, "in epoch 2: the node is no longer the primary") || strings.Contains(r.Order.Error, `slot "xpd_2_n3" does not exist`)
	})
	if refused.Followed >= 2 {
		t.Errorf("the node reports that it has followed epoch %d", refused.Followed)
	}
	n3.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(3, 24), Upstream: "n2", Lineage: r.Lineage})
	n3.awaitReport("replay", caughtUp(n2))
}

// A standby rejoins twice: first after it has received more WAL than the promoted node, and then after an absence
// during which the primary recycled WAL.
func TestAgent_rejoinsTheHardWay(t *testing.T) {
	t.Parallel()
	n2, n3, end := startWithStandbyAhead(t)
	r := n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 22), Barrier: true, Open: true})
	exec(t, n2.connectService(), "INSERT INTO t VALUES (1)")

	n3.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 23), Upstream: "n2", Lineage: r.Lineage})
	n3.awaitReport("replay", caughtUp(n2))
	if got := query[int](t, n3.connectService(), "SELECT sum(v)::int FROM t"); got != 1 {
		t.Errorf("sum of t on the standby that was ahead = %d, want 1", got)
	}
	if saved, _ := filepath.Glob(filepath.Join(n3.opts.Dir, "pg", "diverged", "1-*", "00000001*")); len(saved) == 0 {
		t.Error("the standby's diverged WAL was not saved")
	}
	if kept := n3.Report().SetAside; len(kept) != 1 || kept[0].To != end.LSN {
		t.Errorf("diverged WAL: %+v, want WAL up to %v", kept, end.LSN)
	}

	n3.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 24)})
	admin := n2.connect(agent.AdminRole, n2.opts.Secrets.Admin, agent.Database)
	for range 4 {
		exec(t, admin, "INSERT INTO t VALUES (1)")
		exec(t, admin, "SELECT pg_switch_wal()")
		exec(t, admin, "CHECKPOINT")
	}
	n3.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 25), Upstream: "n2", Lineage: r.Lineage})
	n3.awaitReport("replay", caughtUp(n2))
	if got := query[int](t, n3.connectService(), "SELECT sum(v)::int FROM t"); got != 5 {
		t.Errorf("sum of t on the standby that was away = %d, want 5", got)
	}
	// The standby may have streamed briefly before the upstream found that the WAL is gone, so the order may have been
	// reported as done too early.
	n3.awaitReport("end of the order", func(r pgcluster.Report) bool { return r.Order.Done && r.Receiver.Streaming })
	if left, _ := filepath.Glob(filepath.Join(n3.opts.Dir, "pg", "data.[^r]*")); len(left) != 0 {
		t.Errorf("left over: %v", left)
	}
}

func TestAgent_stopsOnExitIfAsked(t *testing.T) {
	t.Parallel()
	n1 := newNodes(t, 1)[0]
	n1.stopAgent(false)
	n1.opts.StopOnExit = true
	n1.startAgent()
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderInit, Stamp: stamp(1, 1)})
	n1.stopAgent(false)
	if pid, ok := n1.postmasterPID(); ok {
		t.Errorf("postmaster %d is still running", pid)
	}
	n1.startAgent()
	r := n1.awaitReport("the state of what was stopped", func(r pgcluster.Report) bool { return r.Process == pgcluster.ProcessStopped })
	if !r.PositionKnown || r.Role != pgcluster.RolePrimary {
		t.Errorf("stopped primary reports %+v", r)
	}
}
