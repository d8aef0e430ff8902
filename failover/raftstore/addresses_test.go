//go:build !race

// When an address changes, hashicorp/raft 1.8 replaces a follower's entry while it reads the id in
// it without a lock. The id stays the same, but the race detector sees it: make test runs this without.

package raftstore_test

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/raftstore"
)

func TestReaddress_allNodesMove(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	before := state(1)
	before.Members = slices.Clone(g.members)
	g.wantEverywhere(before, g.save(before))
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
	after := state(2)
	after.Members = g.members
	g.wantEverywhere(after, g.save(after))
	for _, m := range g.members {
		if len(g.leader().Readdressed()) == 0 {
			t.Fatalf("the way to %s is forgotten before the group knows it", m.ID)
		}
		g.change(failover.GroupMove, failover.Server{ID: m.ID, Addr: m.RaftAddr()})
	}
	for _, n := range g.nodes {
		eventually(t, "end of the detours", func() bool { return len(n.Readdressed()) == 0 })
		g.wantVoters(n, "n1", "n2", "n3")
	}
	g.wantEverywhere(state(3), g.save(state(3)))
}
