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

// A standby gets its data into an empty folder, and again into the top folder of a disk,
// tablespaces and all; what it had before goes.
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
			smallDisk(t, data)
			if err := os.Mkdir(filepath.Join(data, "lost+found"), 0o700); err != nil {
				t.Fatal(err)
			}
		}
	})
	n1 := nodes[0]
	system := n1.do(pgcluster.Order{Kind: pgcluster.OrderInit, Stamp: stamp(1, 1)}).SystemID
	n1.do(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 2), Barrier: true, Open: true})
	space := filepath.Join(filepath.Dir(n1.o.Dir), "fast = disk")
	makePostgresOwnedDir(t, space)
	admin := n1.admin()
	exec(t, admin, "CREATE TABLESPACE fast LOCATION '"+space+"'")
	exec(t, admin, "CREATE TABLE t TABLESPACE fast AS SELECT 7 AS v")

	for i, n := range nodes[1:] {
		o := pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, uint64(10+i)), SystemID: system, Upstream: "n1"}
		check := func(what string) {
			t.Helper()
			n.await("replay", caughtUp(n1))
			if v := query[int](t, n.admin(), "SELECT v FROM t"); v != 7 {
				t.Errorf("%s, %s: read %d, want 7", n.m.ID, what, v)
			}
			own, err := filepath.Glob(filepath.Join(space, "xpd-"+string(n.m.ID)+"-*"))
			if err != nil || len(own) != 1 {
				t.Errorf("%s, %s: copies of the tablespace %v, %v; want one", n.m.ID, what, own, err)
			}
		}
		n.do(o)
		check("first copy")
		o.Clone, o.Stamp.Index = 5, o.Stamp.Index+10
		n.do(o)
		check("another copy")
	}
}

// makePostgresOwnedDir makes a folder of PostgreSQL's user.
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
