package agent_test

import (
	"context"
	"errors"
	"os"
	osexec "os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// TestAgent_F31_deadDataDisk has the data on a disk that answers nothing any more. The WAL
// is on another one, so whoever needs nothing from that disk is served.
func TestAgent_F31_deadDataDisk(t *testing.T) {
	t.Parallel()
	disk, freeze := newFreezableDisk(t)
	n := newNodesWith(t, 1, func(o *agent.Options) { o.DataDir = filepath.Join(disk, "data") })[0]
	initialize([]*node{n}, false)
	n.do(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	wal, elsewhere := filepath.Join(n.o.DataDir, "pg_wal"), filepath.Join(n.o.Dir, "pg", "wal")
	if err := errors.Join(run("mv", wal, elsewhere), os.Symlink(elsewhere, wal)); err != nil {
		t.Fatal(err)
	}
	n.do(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 2), Barrier: true, Open: true})
	exec(t, n.service(), "CREATE TABLE t AS SELECT generate_series(1, 100000) v")

	admin := n.admin()
	thaw := freeze()
	defer thaw()
	ended := make(chan error, 1)
	go func() {
		_, err := admin.Exec(context.WithoutCancel(t.Context()), "CHECKPOINT")
		ended <- err
	}()
	n.await("a dead disk, though WAL is written", func(r pgcluster.Report) bool {
		return r.DataStalled >= 2*time.Second && r.WriteStalled == 0 && r.Running()
	})
	thaw()
	if err := <-ended; err != nil {
		t.Errorf("checkpoint: %v", err)
	}
	n.await("its recovery", func(r pgcluster.Report) bool { return r.DataStalled == 0 })
	n.do(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(3, 1)}) // or it could not be unmounted
}

// newFreezableDisk mounts a disk that can be made to answer nothing, and to live again: it is a
// file on another one, which can be frozen. What is then written waits, and all that is
// asked for after it.
func newFreezableDisk(t *testing.T) (dir string, freeze func() (thaw func())) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting a small disk takes root")
	}
	top := pgtest.Dir(t)
	within := top
	for _, size := range []string{"500M", "400M"} {
		image, at := filepath.Join(within, "image"), filepath.Join(top, size)
		if err := errors.Join(os.Mkdir(at, 0o755), run("truncate", "-s", size, image), run("mkfs.ext4", "-q", "-F", image)); err != nil {
			t.Fatal(err)
		}
		if err := run("mount", "-o", "loop", image, at); err != nil {
			t.Skipf("this kernel has no loop devices to make a disk that dies: %v", err)
		}
		t.Cleanup(func() {
			if err := run("umount", at); err != nil {
				t.Error(err)
			}
		})
		within = at
	}
	cred, err := pgtest.Credential()
	if err == nil && cred != nil {
		err = os.Chown(within, int(cred.Uid), int(cred.Gid))
	}
	if err != nil {
		t.Fatal(err)
	}
	outer := filepath.Join(top, "500M")
	return within, func() func() {
		if err := run("fsfreeze", "-f", outer); err != nil {
			t.Fatal(err)
		}
		return func() { _ = run("fsfreeze", "-u", outer) } // again does no harm
	}
}

func run(name string, args ...string) error {
	out, err := osexec.Command(name, args...).CombinedOutput()
	if err != nil {
		return errors.New(name + ": " + err.Error() + ": " + string(out))
	}
	return nil
}
