package raftstore_test

import (
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// A node that starts without a majority has its latest token registry, from either the snapshot or the log after the
// snapshot.
func TestStore_Roster_isKnownWithoutMajority(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	for version := range uint64(2) {
		st := newState(version + 1)
		st.Roster = &pgcluster.Roster{Version: version + 1}
		g.expectStateOnAllNodes(st, g.save(st))
		if err := g.nodes[[]pgcluster.NodeID{"n1", "n2"}[version]].Snapshot(); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range g.members {
		g.stop(m.ID)
	}
	for _, m := range g.members {
		g.start(m.ID)
		if got := g.nodes[m.ID].Roster(); got == nil || got.Version != 2 {
			t.Errorf("Roster() of %s = %+v, want version 2", m.ID, got)
		}
		g.stop(m.ID)
	}
}
