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

// The data disk stops responding, while the WAL is on another disk and commits still succeed. The agent must report the
// stalled data disk.
func TestAgent_F31_deadDataDisk(t *testing.T) {
	t.Parallel()
	disk, freeze := newFreezableDisk(t)
	n := newNodesWith(t, 1, func(o *agent.Options) { o.DataDir = filepath.Join(disk, "data") })[0]
	initCluster([]*node{n}, false)
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	wal, elsewhere := filepath.Join(n.opts.DataDir, "pg_wal"), filepath.Join(n.opts.Dir, "pg", "wal")
	if err := errors.Join(runCommand("mv", wal, elsewhere), os.Symlink(elsewhere, wal)); err != nil {
		t.Fatal(err)
	}
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 2), Barrier: true, Open: true})
	exec(t, n.connectService(), "CREATE TABLE t AS SELECT generate_series(1, 100000) v")

	admin := n.connectAdmin()
	thaw := freeze()
	defer thaw()
	ended := make(chan error, 1)
	go func() {
		_, err := admin.Exec(context.WithoutCancel(t.Context()), "CHECKPOINT")
		ended <- err
	}()
	n.awaitReport("a dead disk, though WAL is written", func(r pgcluster.Report) bool {
		return r.DataStalled >= 2*time.Second && r.WriteStalled == 0 && r.Running()
	})
	thaw()
	if err := <-ended; err != nil {
		t.Errorf("checkpoint: %v", err)
	}
	n.awaitReport("its recovery", func(r pgcluster.Report) bool { return r.DataStalled == 0 })
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(3, 1)}) // A running server would block the unmount.
}

// newFreezableDisk mounts a loop device whose image is on a second file system. The function freeze freezes that second
// file system, which blocks the next write to the disk and all I/O after that write, until thaw is called.
func newFreezableDisk(t *testing.T) (dir string, freeze func() (thaw func())) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting a small disk takes root")
	}
	top := pgtest.Dir(t)
	within := top
	for _, size := range []string{"500M", "400M"} {
		image, at := filepath.Join(within, "image"), filepath.Join(top, size)
		if err := errors.Join(os.Mkdir(at, 0o755), runCommand("truncate", "-s", size, image), runCommand("mkfs.ext4", "-q", "-F", image)); err != nil {
			t.Fatal(err)
		}
		if err := runCommand("mount", "-o", "loop", image, at); err != nil {
			t.Skipf("this kernel has no loop devices to make a disk that dies: %v", err)
		}
		t.Cleanup(func() {
			if err := runCommand("umount", at); err != nil {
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
		if err := runCommand("fsfreeze", "-f", outer); err != nil {
			t.Fatal(err)
		}
		return func() { _ = runCommand("fsfreeze", "-u", outer) } // A second call is harmless.
	}
}

func runCommand(name string, args ...string) error {
	out, err := osexec.Command(name, args...).CombinedOutput()
	if err != nil {
		return errors.New(name + ": " + err.Error() + ": " + string(out))
	}
	return nil
}
