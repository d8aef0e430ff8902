package raftstore_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Without a leader, a starting node cannot know which log entries are committed, but it applies its snapshot.
func TestStore_Snapshot_isAppliedWithoutLeader(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	g.expectStateOnAllNodes(newState(1), g.save(newState(1)))
	if err := g.nodes["n1"].Snapshot(); err != nil {
		t.Fatal(err)
	}
	for _, m := range g.members {
		g.stop(m.ID)
	}
	g.start("n1")
	got, _ := g.nodes["n1"].State()
	if diff := cmp.Diff(newState(1), got); diff != "" {
		t.Errorf("state at the start (-want +got):\n%s", diff)
	}
}
