package agent_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/internal/osuser"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// A standby can be cloned into an existing empty directory or into a mount point, including its tablespaces. A second
// clone deletes the first copy.
func TestAgent_clonesIntoExistingDirectories(t *testing.T) {
	t.Parallel()
	mount := map[pgcluster.NodeID]bool{"n2": true}
	nodes := newNodesWith(t, 3, func(o *agent.Options) {
		data := filepath.Join(o.Dir, "pg", "data")
		if o.Node != "n1" {
			makePostgresOwnedDir(t, filepath.Dir(data))
			makePostgresOwnedDir(t, data)
		}
		if mount[o.Node] {
			mountSmallDisk(t, data)
			if err := os.Mkdir(filepath.Join(data, "lost+found"), 0o700); err != nil {
				t.Fatal(err)
			}
		}
	})
	n1 := nodes[0]
	system := n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderInit, Stamp: stamp(1, 1)}).SystemID
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 2), Barrier: true, Open: true})
	space := filepath.Join(filepath.Dir(n1.opts.Dir), "fast = disk")
	makePostgresOwnedDir(t, space)
	admin := n1.connectAdmin()
	exec(t, admin, "CREATE TABLESPACE fast LOCATION '"+space+"'")
	exec(t, admin, "CREATE TABLE t TABLESPACE fast AS SELECT 7 AS v")

	for i, n := range nodes[1:] {
		o := pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, uint64(10+i)), SystemID: system, Upstream: "n1"}
		check := func(what string) {
			t.Helper()
			n.awaitReport("replay", caughtUp(n1))
			if v := query[int](t, n.connectAdmin(), "SELECT v FROM t"); v != 7 {
				t.Errorf("%s, %s: read %d, want 7", n.member.ID, what, v)
			}
			own, err := filepath.Glob(filepath.Join(space, "xpd-"+string(n.member.ID)+"-*"))
			if err != nil || len(own) != 1 {
				t.Errorf("%s, %s: copies of the tablespace %v, %v; want one", n.member.ID, what, own, err)
			}
		}
		n.runOrder(o)
		check("first copy")
		o.Clone, o.Stamp.Index = 5, o.Stamp.Index+10
		n.runOrder(o)
		check("another copy")
	}
}

// makePostgresOwnedDir creates a directory that PostgreSQL's OS user owns.
func makePostgresOwnedDir(t *testing.T, path string) {
	t.Helper()
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	cred, err := osuser.Credential(pgtest.OSUser())
	if err != nil {
		t.Fatal(err)
	}
	if cred == nil {
		return
	}
	if err := os.Chown(path, int(cred.Uid), int(cred.Gid)); err != nil {
		t.Fatal(err)
	}
}
