package agent_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
)

// PostgreSQL's user may put a link in the place of anything in its folders.
func TestAgent_asRootFollowsNoLinkToWhatIsRoots(t *testing.T) {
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
	roots := filepath.Join(pgtest.Dir(t), "roots")
	secret := filepath.Join(roots, "secret")
	must(os.Mkdir(roots, 0o755))
	must(os.WriteFile(secret, []byte("for root alone"), 0o640))
	n := newNodes(t, 2)[0]
	initialize([]*node{n}, false)
	n.do(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	pg := filepath.Join(n.o.Dir, "pg")
	failed := func(r pgcluster.Report) bool { return r.Order.Error != "" || r.Order.Done }

	// A former primary saves what waits for its archiver.
	must(os.Symlink(secret, filepath.Join(pg, "data", "pg_wal", "linked")))
	must(os.WriteFile(filepath.Join(pg, "data", "pg_wal", "archive_status", "linked.ready"), nil, 0o644))
	must(os.Rename(filepath.Join(pg, "conf"), filepath.Join(pg, "conf.was")))
	must(os.Symlink(roots, filepath.Join(pg, "conf")))
	n.submit(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 2), Upstream: "n2"})
	n.await("an attempt to follow", failed)
	// A start writes the configuration.
	n.submit(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(3, 1)})
	r := n.await("an attempt to lead", failed)

	if copied, err := os.ReadFile(filepath.Join(pg, "unarchived", "linked")); err == nil {
		t.Errorf("PostgreSQL's user got a copy of %q", copied)
	}
	if files, err := os.ReadDir(roots); err != nil || len(files) != 1 {
		t.Errorf("root's folder holds %v (%v), want its one file", files, err)
	}
	if !strings.Contains(r.Order.Error, "permission denied") {
		t.Errorf("the order failed with %q, want permission denied", r.Order.Error)
	}
}
