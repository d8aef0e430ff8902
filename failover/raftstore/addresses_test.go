//go:build !race

// When an address changes, hashicorp/raft 1.8 replaces a follower's entry while another goroutine reads the entry's ID
// without a lock. The ID stays the same, but the race detector reports the access. make test therefore runs this file
// without the race detector.

package raftstore_test

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/raftstore"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestReaddress_allNodesMove(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	before := newState(1)
	before.Members = slices.Clone(g.members)
	g.expectStateOnAllNodes(before, g.save(before))
	for i, m := range g.members {
		g.stop(m.ID)
		g.members[i].Host = "127.0.0.2"
	}
	for _, m := range g.members {
		if err := raftstore.Readdress(g.dirs[m.ID], g.members, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
		g.start(m.ID)
		if got := g.nodes[m.ID].Remembered(); !slices.Equal(got, before.Members) {
			t.Errorf("%s remembers %v, want %v", m.ID, got, before.Members)
		}
	}
	after := newState(2)
	after.Members = g.members
	g.expectStateOnAllNodes(after, g.save(after))
	for _, m := range g.members {
		if len(g.awaitLeader().Readdressed()) == 0 {
			t.Fatalf("the address override of %s was dropped before Raft committed the address", m.ID)
		}
		g.changeGroup(failover.GroupMove, failover.Server{ID: m.ID, Addr: m.RaftAddr()})
	}
	for _, n := range g.nodes {
		testkit.Await(t, "end of the detours", func() bool { return len(n.Readdressed()) == 0 })
		g.awaitVoters(n, "n1", "n2", "n3")
	}
	g.expectStateOnAllNodes(newState(3), g.save(newState(3)))
}
