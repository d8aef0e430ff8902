package agent_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// markDataDir writes a marker file into the node's data directory. The returned function reports whether the marker is
// gone, which shows that the directory was replaced.
func markDataDir(t *testing.T, n *node) (gone func() bool) {
	t.Helper()
	path := filepath.Join(n.opts.Dir, "pg", "data", "marker")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return func() bool { _, err := os.Stat(path); return errors.Is(err, fs.ErrNotExist) }
}

// A standby is cloned once for each clone request ID, and not at all if the request is canceled.
func TestAgent_reclone(t *testing.T) { //nolint:tparallel // the steps build on each other
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	follow := pgcluster.Order{Kind: pgcluster.OrderFollow, Upstream: n1.member.ID, Lineage: n1.Report().Lineage}
	index := uint64(30)
	for _, tt := range []struct { //nolint:paralleltest // they are steps
		name          string
		clone         uint64
		discard, void bool
		replaced      bool // whether the data directory is replaced
	}{
		{name: "asked for", clone: 1, replaced: true},
		{name: "the same number", clone: 1},
		{name: "taken back", clone: 2, void: true},
		{name: "an order that comes late", clone: 2},
		{name: "without room for both", clone: 3, discard: true, replaced: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			gone := markDataDir(t, n2)
			index++
			o := follow
			o.Stamp, o.Clone, o.Discard, o.Void = stamp(1, index), tt.clone, tt.discard, tt.void
			r := n2.runOrder(o)
			if replaced := gone(); replaced != tt.replaced || r.Cloned != tt.clone || !r.Receiver.Streaming {
				t.Errorf("data directory replaced: %t, want %t; report %+v", replaced, tt.replaced, r)
			}
			exec(t, n1.connectService(), "INSERT INTO t VALUES (1)") // The commit waits for the standby.
		})
	}
}

// In maintenance mode (OrderRest), the agent neither stops a running PostgreSQL nor restarts a stopped one, even if the
// order is repeated.
func TestAgent_rest(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n2 := nodes[1]
	pid, _ := n2.postmasterPID()
	rest := pgcluster.Order{Kind: pgcluster.OrderRest, Stamp: stamp(1, 20)}
	n2.runOrder(rest)
	if after, ok := n2.postmasterPID(); !ok || after != pid {
		t.Errorf("postmaster %d became %d", pid, after)
	}
	n2.kill9()
	n2.awaitReport("its end", pgcluster.Report.Down)
	rest.Stamp = stamp(1, 21)
	if r := n2.runOrder(rest); !r.Down() {
		t.Errorf("report %+v", r)
	}
}
