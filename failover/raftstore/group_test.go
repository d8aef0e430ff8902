package raftstore_test

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/raftstore"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

// startJoiningNode starts a store that belongs to no group yet.
func (g *group) startJoiningNode(id pgcluster.NodeID) failover.Server {
	g.t.Helper()
	m := pgcluster.Member{ID: id, Host: "127.0.0.1", RaftPort: pgtest.FreePorts(g.t, 1)[0]}
	g.members = append(g.members, m)
	g.dirs[id], g.joining[id] = g.t.TempDir(), true
	g.start(id)
	return failover.Server{ID: id, Addr: m.RaftAddr()}
}

// changeGroup applies a group change twice on the leader, which checks that the change is idempotent.
func (g *group) changeGroup(step failover.GroupStep, s failover.Server) {
	g.t.Helper()
	for range 2 {
		g.onLeader(func(l *node) error {
			return l.ChangeGroup(g.t.Context(), failover.GroupChange{Step: step, Server: s})
		})
	}
}

// awaitVoters waits until node n knows exactly the given voters.
func (g *group) awaitVoters(n *node, want ...pgcluster.NodeID) {
	g.t.Helper()
	testkit.Await(g.t, "group of the voters wanted", func() bool {
		var got []pgcluster.NodeID
		for _, s := range n.Servers() {
			if s.Voter {
				got = append(got, s.ID)
			}
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	})
}

func TestStore_groupGrowsAndShrinks(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	g.save(newState(1))
	n4 := g.startJoiningNode("n4")
	if !g.nodes["n4"].Fresh() {
		t.Error("Fresh() of a node that joins = false")
	}
	g.changeGroup(failover.GroupAdd, n4)
	g.expectStateOnAllNodes(newState(2), g.save(newState(2))) // n4 replicates the log before it becomes a voter.
	g.awaitVoters(g.awaitLeader(), "n1", "n2", "n3")
	g.changeGroup(failover.GroupPromote, n4)
	g.awaitVoters(g.nodes["n4"], "n1", "n2", "n3", "n4")

	for _, id := range []pgcluster.NodeID{"n1", "n2"} {
		testkit.Await(t, "another leader", func() bool {
			l := g.awaitLeader()
			return g.idOf(l) != id || l.TransferLeadership(t.Context(), "n4") == nil
		})
		g.changeGroup(failover.GroupRemove, failover.Server{ID: id})
		g.stop(id)
	}
	g.awaitVoters(g.awaitLeader(), "n3", "n4")
	g.expectStateOnAllNodes(newState(3), g.save(newState(3))) // The two remaining nodes are enough to commit.

	g.stop("n4")
	g.start("n4")
	if g.nodes["n4"].Fresh() {
		t.Error("Fresh() of a node that has joined before = true")
	}
	g.expectStateOnAllNodes(newState(4), g.save(newState(4)))
}

// Two of three nodes are lost permanently. The survivor continues as a group of one, keeps the committed state and can
// add new members.
func TestRecover_lastSurvivor(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	g.expectStateOnAllNodes(newState(1), g.save(newState(1)))
	for _, m := range g.members {
		g.stop(m.ID)
	}
	g.members = g.members[:1]
	dir := g.dirs["n1"]
	before, err := raftstore.Inspect(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(newState(1), before.State); diff != "" || before.Index == 0 || before.Term == 0 {
		t.Errorf("Inspect() = index %d, term %d (-want +got):\n%s", before.Index, before.Term, diff)
	}
	if err := raftstore.Recover("n1", dir, g.members, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	g.start("n1")
	g.expectStateOnAllNodes(newState(2), g.save(newState(2)))
	g.awaitVoters(g.nodes["n1"], "n1")

	n4 := g.startJoiningNode("n4")
	g.changeGroup(failover.GroupAdd, n4)
	g.changeGroup(failover.GroupPromote, n4)
	g.expectStateOnAllNodes(newState(3), g.save(newState(3)))
}

func TestRecover_refuses(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	discard := slog.New(slog.DiscardHandler)
	if err := raftstore.Recover("n1", g.dirs["n1"], g.members[:1], discard); err == nil {
		t.Error("Recover() of a running node = nil, want an error")
	}
	if err := raftstore.Recover("n1", g.dirs["n1"], g.members[1:], discard); err == nil {
		t.Error("Recover() with a member list that lacks the node = nil, want an error")
	}
	if err := raftstore.Recover("n1", t.TempDir(), g.members[:1], discard); err == nil {
		t.Error("Recover() of an empty directory = nil, want an error")
	}
}
