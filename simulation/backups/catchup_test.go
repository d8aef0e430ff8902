package backups_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// A standby that returns after its slot was lost catches up from the backup repository, and is then fit to be the primary. If the
// repository lacks a segment too, the standby is cloned.
func TestF41_StandbyCatchesUpFromTheRepository(t *testing.T) {
	t.Parallel()
	slow(t)
	b, repository := startWithLittleWAL(t)
	b.expectCatchUp(b.findStandby(), repository, "first", "first")

	standby := b.findStandby()
	before := b.statData(standby)
	testkit.NoError(t, os.Remove(b.loseSlot(standby, repository, "second")))
	testkit.NoError(t, b.StartNode(standby))
	b.await("the orders on "+string(standby), func() bool {
		b.ready()
		return queryNode[string](b, standby, ordersSQL) == "first second"
	})
	if os.SameFile(before, b.statData(standby)) {
		t.Errorf("%s was not cloned, although a segment is missing", standby)
	}
}

// A crashed primary is rewound, and then needs the WAL since the failover before it accepts connections.
func TestF41_RewoundPrimaryCatchesUpFromTheRepository(t *testing.T) {
	t.Parallel()
	slow(t)
	b, repository := startWithLittleWAL(t)
	former := b.primary()
	b.insertOrders("first")
	b.sql("UPDATE public.orders SET what = what") // The timelines then fork in the middle of a segment.
	b.diverge(former)
	b.expectCatchUp(former, repository, "second", "first second")
}

// expectCatchUp lets a node lose its slot and miss some orders. The node must then return without a clone, and become a primary with
// the orders want.
func (b *bed) expectCatchUp(node pgcluster.NodeID, repository, missed, want string) {
	b.t.Helper()
	before := b.statData(node)
	b.loseSlot(node, repository, missed)
	testkit.NoError(b.t, b.StartNode(node))
	b.ready()
	if !os.SameFile(before, b.statData(node)) {
		b.t.Errorf("%s was cloned, although the repository has its WAL", node)
	}
	b.pgctl("switchover", "-y", "--to", string(node))
	b.ready()
	if got := queryNode[string](b, node, ordersSQL); got != want || b.primary() != node {
		b.t.Errorf("the primary is %s, and %s has the orders %q", b.primary(), node, got)
	}
}

// diverge suspends the primary's WAL senders, and commits an order that no standby gets.
func (b *bed) diverge(primary pgcluster.NodeID) {
	b.t.Helper()
	for _, pid := range queryNode[[]int](b, primary, "SELECT array_agg(pid) FROM pg_stat_replication") {
		testkit.NoError(b.t, syscall.Kill(pid, syscall.SIGSTOP))
	}
	b.sql("SET synchronous_commit = local", "INSERT INTO public.orders (what) VALUES ('diverged')")
}

// startWithLittleWAL starts a cluster with backups, whose slots keep only four segments.
func startWithLittleWAL(t *testing.T) (b *bed, repository string) {
	t.Helper()
	b = newBed(t, localcluster.Options{Settings: []string{
		"archive_mode=on", "max_slot_wal_keep_size=16MB", "wal_keep_size=0", "max_wal_size=32MB", "min_wal_size=32MB",
	}}).start()
	repository = b.makeRepositoryDir()
	b.pgctl("backup", "set", "-y", "--test-every=0", "--repository", repository)
	b.awaitAnyBackup(time.Time{})
	return b, repository
}

// slow has the name by which the check of the fault table recognizes a slow test.
func slow(t *testing.T) {
	t.Helper()
	faulttest.Slow(t)
}

func (b *bed) findStandby() pgcluster.NodeID {
	primary, members := b.primary(), b.Members()
	return members[slices.IndexFunc(members, func(m pgcluster.Member) bool { return m.ID != primary })].ID
}

func (b *bed) statData(id pgcluster.NodeID) os.FileInfo {
	return testkit.Must(os.Stat(filepath.Join(b.Dir(), string(id), "pg", "data")))(b.t)
}

// loseSlot kills a node, inserts orders, and writes WAL until the primary has removed the next segment. It returns the archived
// file of that segment.
func (b *bed) loseSlot(node pgcluster.NodeID, repository, orders string) (file string) {
	b.t.Helper()
	testkit.NoError(b.t, b.KillNode(b.timeoutContext(), node))
	b.await("a primary other than "+string(node), func() bool { return b.primary() != node })
	b.insertOrders(orders)
	segment := b.switchWAL()
	b.await("the removal of "+segment, func() bool {
		for range 8 {
			b.switchWAL()
		}
		b.awaitArchived(repository, b.switchWAL())
		b.sql("CHECKPOINT")
		return queryNode[bool](b, b.primary(), fmt.Sprintf("SELECT NOT EXISTS (SELECT FROM pg_ls_waldir() WHERE name = '%s')", segment))
	})
	return b.awaitArchived(repository, segment)
}
