package daemon

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Every node is banned until the list of removed nodes is known. At the first start, that list is empty.
func TestMembership_isBanned(t *testing.T) {
	t.Parallel()
	var m membership
	for _, step := range []struct {
		what   string
		agreed *failover.State
		n2, n4 bool
	}{
		{"nothing was read", nil, true, true},
		{"a first start", &failover.State{}, false, false},
		{"n4 was removed", &failover.State{Members: []pgcluster.Member{{ID: "n2"}}, Gone: []pgcluster.NodeID{"n4"}}, false, true},
	} {
		m.state.Store(step.agreed)
		if n2, n4 := m.isBanned("n2"), m.isBanned("n4"); n2 != step.n2 || n4 != step.n4 {
			t.Errorf("%s: isBanned(n2) = %v, isBanned(n4) = %v, want %v and %v", step.what, n2, n4, step.n2, step.n4)
		}
	}
}

// A removal that is applied before persistRemovals starts is also persisted.
func TestDaemon_persistRemovals_removedMeanwhile(t *testing.T) {
	t.Parallel()
	d := newDaemon(t)
	known, _ := d.raft.State()
	removed := failover.State{Members: d.Members, Gone: []pgcluster.NodeID{"n4"}}
	testkit.Await(t, "a leader", func() bool {
		_, err := d.raft.Barrier(t.Context())
		if err == nil {
			_, base := d.raft.State()
			_, err = d.raft.Save(t.Context(), base, removed)
		}
		if err != nil && !errors.Is(err, failover.ErrNotLeader) && !errors.Is(err, failover.ErrUncertain) {
			t.Fatal(err)
		}
		return err == nil
	})
	d.membership.state.Store(&removed) // The daemon has already seen the new state.
	ctx, cancel := newCleanupContext(t)
	ended := make(chan error, 1)
	go func() { ended <- d.persistRemovals(ctx, known.Gone) }()
	testkit.Await(t, "a snapshot", func() bool {
		found, err := filepath.Glob(filepath.Join(d.Dir, "raft", "snapshots", "*", "state.bin"))
		return err == nil && len(found) > 0
	})
	cancel()
	if err := <-ended; err != nil {
		t.Errorf("persistRemovals() = %v", err)
	}
}
