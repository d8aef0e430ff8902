package agent_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// PostgreSQL's OS user can replace any file in its directories with a symbolic link. An agent that runs as root must
// not follow such a link with root's privileges.
func TestAgent_asRootFollowsNoLinkToRootOwnedFiles(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root has more rights than PostgreSQL's user")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	rootOwnedDir := filepath.Join(pgtest.Dir(t), "roots")
	secret := filepath.Join(rootOwnedDir, "secret")
	must(os.Mkdir(rootOwnedDir, 0o755))
	must(os.WriteFile(secret, []byte("for root alone"), 0o640))
	n := newNodes(t, 2)[0]
	initCluster([]*node{n}, false)
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	pg := filepath.Join(n.opts.Dir, "pg")
	failed := func(r pgcluster.Report) bool { return r.Order.Error != "" || r.Order.Done }

	// A former primary copies the files that are not archived yet.
	must(os.Symlink(secret, filepath.Join(pg, "data", "pg_wal", "linked")))
	must(os.WriteFile(filepath.Join(pg, "data", "pg_wal", "archive_status", "linked.ready"), nil, 0o644))
	must(os.Rename(filepath.Join(pg, "conf"), filepath.Join(pg, "conf.was")))
	must(os.Symlink(rootOwnedDir, filepath.Join(pg, "conf")))
	n.submitOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 2), Upstream: "n2"})
	n.awaitReport("an attempt to follow", failed)
	// A start writes the configuration.
	n.submitOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(3, 1)})
	r := n.awaitReport("an attempt to lead", failed)

	if copied, err := os.ReadFile(filepath.Join(pg, "unarchived", "linked")); err == nil {
		t.Errorf("PostgreSQL's user got a copy of %q", copied)
	}
	if files, err := os.ReadDir(rootOwnedDir); err != nil || len(files) != 1 {
		t.Errorf("root's directory contains %v (%v), want only its own file", files, err)
	}
	if !strings.Contains(r.Order.Error, "permission denied") {
		t.Errorf("the order failed with %q, want permission denied", r.Order.Error)
	}
}

func TestAgent_handsOverADiskButNotThroughALink(t *testing.T) {
	t.Parallel()
	dir := pgtest.Dir(t)
	mount, link := filepath.Join(dir, "disk"), filepath.Join(dir, "link")
	if err := errors.Join(os.Mkdir(mount, 0o700), os.Symlink(mount, link)); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("tmpfs", mount, "tmpfs", 0, "mode=0700"); err != nil {
		t.Skipf("no disk can be mounted here: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(mount, syscall.MNT_DETACH) })
	n := newNodes(t, 1)[0]
	n.stopAgent(false)
	n.opts.DataDir = link
	if _, err := agent.New(n.opts); err == nil || !strings.Contains(err.Error(), "is a symbolic link to the root-owned mount point") {
		t.Errorf("New() with a link to root's disk = %v, want a refusal", err)
	}
	n.opts.DataDir, n.opts.StopOnExit = mount, true
	n.startAgent()
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderInit, Stamp: stamp(1, 1)})
}
