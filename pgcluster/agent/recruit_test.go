package agent_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// A node does not count as recruited until its walreceiver has exited. The agent also deletes the upstream's password
// file, so that no new walreceiver can log in.
func TestAgent_recruitEndsItsReceiver(t *testing.T) {
	t.Parallel()
	n2 := startCluster(t, 2, true)[1]
	pid := query[int](t, n2.connectAdmin(), "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walreceiver'")
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
	key := filepath.Join(n2.opts.Dir, "pg", "conf", "upstream.pgpass")
	if _, err := os.Stat(key); err != nil {
		t.Fatal(err)
	}
	n2.submitOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	expectNotRecruited(t, n2, "its walreceiver is still there")
	if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	n2.awaitReport("recruited", func(r pgcluster.Report) bool { return r.Recruited == 2 })
	if _, err := os.Stat(key); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a recruit still has the password for its upstream: %v", err)
	}
}

// After a crash, a standby accepts queries before it has replayed all flushed WAL, and so before it knows where its WAL
// ends. The node must not count as recruited until the replay is complete.
func TestAgent_recruitIsAtTheEndOfItsWAL(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	conn := n1.connectService()
	exec(t, conn, "CREATE TABLE t (v int)")
	n2.awaitReport("replay of the table", caughtUp(n1))
	admin := n2.connectAdmin()
	exec(t, admin, "ALTER SYSTEM SET recovery_min_apply_delay = '1h'")
	exec(t, admin, "SELECT pg_reload_conf()")
	exec(t, conn, "INSERT INTO t VALUES (1)") // The commit is acknowledged, because n2 has flushed it.
	end, err := pgcluster.ParseLSN(query[string](t, n1.connectAdmin(), "SELECT pg_current_wal_flush_lsn()::text"))
	if err != nil {
		t.Fatal(err)
	}
	n2.awaitReport("all of it", func(r pgcluster.Report) bool { return r.Position.LSN >= end })
	n2.kill9()
	n2.awaitReport("crash", pgcluster.Report.Down)
	n2.submitOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	n2.awaitReport("answers", pgcluster.Report.Running)
	expectNotRecruited(t, n2, "it has not replayed what it has")
	admin = n2.connectAdmin()
	exec(t, admin, "ALTER SYSTEM RESET recovery_min_apply_delay")
	exec(t, admin, "SELECT pg_reload_conf()")
	r := n2.awaitReport("recruited", func(r pgcluster.Report) bool { return r.Recruited == 2 })
	if !r.PositionKnown || r.Position.LSN < end {
		t.Errorf("recruited at %v, known %v; it has acknowledged up to %v", r.Position, r.PositionKnown, end)
	}
}

// A standby that has received only the beginning of a record reports where its complete records end. After a restart, its WAL
// ends exactly there.
func TestAgent_recruitReportsAPartialRecord(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	conn := n1.connectService()
	exec(t, conn, "CREATE TABLE acknowledged ()")
	acknowledged := query[int64](t, conn, "SELECT (pg_current_wal_flush_lsn() - '0/0')::int8")

	// The standby cannot create WAL files, so its WAL ends within a record that is longer than its existing files.
	walDir := filepath.Join(n2.opts.Dir, "pg", "data", "pg_wal")
	t.Cleanup(func() { _ = os.Chmod(walDir, 0o700) })
	if err := os.Chmod(walDir, 0o500); err != nil {
		t.Fatal(err)
	}
	exec(t, conn, "SET synchronous_commit = local")
	exec(t, conn, "SELECT pg_logical_emit_message(true, 'long', repeat('x', 24 << 20))")
	n2.awaitReport("the beginning of the record", func(r pgcluster.Report) bool {
		return int64(r.Position.LSN) > acknowledged && r.Position.LSN%wal.NewSegmentSize == 0
	})

	before := n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	if err := os.Chmod(walDir, 0o700); err != nil {
		t.Fatal(err)
	}
	if p := before.Partial; p.Received != before.Position || p.Start >= before.Position.LSN || int64(p.Start) < acknowledged {
		t.Fatalf("the WAL ends at %v with the partial record %+v; the last commit ends at or before %d", before.Position, p, acknowledged)
	}
	n2.kill9()
	n2.awaitReport("crash", pgcluster.Report.Down)
	after := n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(3, 21)})
	if after.Position.LSN != before.Partial.Start || after.Partial != (pgcluster.PartialRecord{}) {
		t.Errorf("after a restart, the WAL ends at %v with the partial record %+v, want %v and none", after.Position, after.Partial, before.Partial.Start)
	}
}

// expectNotRecruited fails the test if n reports within one second that it is recruited for epoch 2.
func expectNotRecruited(t *testing.T, n *node, why string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	for r := n.Report(); ctx.Err() == nil; r = n.Changed(ctx, r.Seq) {
		if r.Recruited == 2 {
			t.Fatalf("recruited at %v, though %s", r.Position, why)
		}
	}
}
