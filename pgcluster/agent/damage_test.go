package agent_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func controlFile(n *node) string {
	return filepath.Join(n.opts.Dir, "pg", "data", "global", "pg_control")
}

func isDamaged(r pgcluster.Report) bool { return r.Damaged != "" }

func TestAgent_withoutItsControlFile(t *testing.T) { //nolint:tparallel // the steps build on each other
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	system := n1.Report().SystemID
	follow := func(index, clone uint64) pgcluster.Order {
		return pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, index), SystemID: system, Upstream: "n1", Clone: clone}
	}

	t.Run("a standby that was cloned while it was well has set nothing aside", func(t *testing.T) { //nolint:paralleltest // a step
		if r := n2.runOrder(follow(19, 1)); len(r.SetAside) > 0 {
			t.Errorf("the standby reports diverged WAL: %+v", r.SetAside)
		}
	})

	t.Run("one that cannot be read for a while is the standby that it was", func(t *testing.T) { //nolint:paralleltest // a step
		n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(1, 20)})
		n2.stopAgent(false)
		if err := os.Chmod(controlFile(n2), 0); err != nil {
			t.Fatal(err)
		}
		n2.startAgent()
		if r := n2.awaitReport("the data", pgcluster.Report.Down); r.Role != pgcluster.RoleStandby || !strings.Contains(r.Damaged, "permission denied") {
			t.Errorf("it reports role %s and damage %q", r.Role, r.Damaged)
		}
		if err := os.Chmod(controlFile(n2), 0o600); err != nil {
			t.Fatal(err)
		}
		if r := n2.runOrder(follow(21, 1)); r.SystemID != system {
			t.Errorf("its system id is %q, want %s: its pledges would not count", r.SystemID, system)
		}
	})

	t.Run("one that is gone is told at once, and a clone mends it", func(t *testing.T) { //nolint:paralleltest // a step
		if err := os.Remove(controlFile(n2)); err != nil {
			t.Fatal(err)
		}
		n2.awaitReport("the damage", isDamaged)
		n2.stopAgent(false)
		n2.startAgent() // PostgreSQL is still running.
		n2.runOrder(follow(22, 2))
		n2.awaitReport("a whole copy", func(r pgcluster.Report) bool { return !isDamaged(r) && r.Receiver.Streaming })
		exec(t, n1.connectService(), "INSERT INTO t VALUES (1)")
	})
}

// The diverged WAL of a former primary is saved, even if pg_control is missing and the end of the WAL is unknown.
func TestAgent_formerPrimaryWithoutItsControlFile(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	lineage := failOverWithDivergence(t, n1, n2)
	if err := os.Remove(controlFile(n1)); err != nil {
		t.Fatal(err)
	}
	r := n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 50), Upstream: "n2", Lineage: lineage, Clone: 1, Discard: true})
	if len(r.SetAside) != 1 || r.SetAside[0].Bytes == 0 {
		t.Errorf("diverged WAL: %+v, want the node's WAL", r.SetAside)
	}
}
