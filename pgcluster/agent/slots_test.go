package agent_test

import (
	"context"
	"errors"
	"os"
	osexec "os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// slotNames lists the slots of a node.
func slotNames(t *testing.T, n *node) []string {
	t.Helper()
	rows, err := n.connectAdmin().Query(t.Context(), "SELECT slot_name::text FROM pg_replication_slots ORDER BY 1")
	if err != nil {
		t.Fatal(err)
	}
	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// awaitSlots waits until a node has these slots and no other.
func awaitSlots(t *testing.T, n *node, want ...string) {
	t.Helper()
	n.awaitReport("the slots", func(pgcluster.Report) bool { return slices.Equal(slotNames(t, n), want) })
}

// recycleWAL writes several WAL segments on the primary and runs checkpoints on n, so that n removes all WAL that no
// slot retains.
func recycleWAL(t *testing.T, n *node, primary *node) {
	t.Helper()
	admin := primary.connect(agent.AdminRole, primary.opts.Secrets.Admin, agent.Database)
	for range 4 {
		exec(t, admin, "SET synchronous_commit = local")
		exec(t, admin, "SET default_transaction_read_only = off")
		exec(t, admin, "INSERT INTO t VALUES (1)")
		exec(t, admin, "SELECT pg_switch_wal()")
		exec(t, admin, "CHECKPOINT")
		if n != primary {
			n.awaitReport("replay", caughtUp(primary))
		}
		exec(t, n.connectAdmin(), "CHECKPOINT")
	}
}

// streamWithoutSlot streams from n under a member's name but without the member's slot, and checks that n terminates
// the walsender.
func streamWithoutSlot(t *testing.T, n *node, member pgcluster.NodeID) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	from := query[string](t, n.connectAdmin(), "SELECT pg_current_wal_flush_lsn()::text")
	conn, err := pgconn.Connect(ctx, n.dsn(agent.AdminRole, n.opts.Secrets.Admin, agent.Database)+" replication=database application_name="+string(member))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(ctx)
	conn.Frontend().Send(&pgproto3.Query{String: "START_REPLICATION PHYSICAL " + from})
	for err = conn.Frontend().Flush(); err == nil; {
		var m pgproto3.BackendMessage
		m, err = conn.ReceiveMessage(ctx)
		if refusal, ok := m.(*pgproto3.ErrorResponse); ok {
			err = pgconn.ErrorResponseToPgError(refusal)
		}
	}
	const terminated = "57P01"
	if end, ok := errors.AsType[*pgconn.PgError](err); !ok || end.Code != terminated {
		t.Errorf("a walsender without a slot was not ended: %v", err)
	}
}

func statDataDir(t *testing.T, n *node) os.FileInfo {
	t.Helper()
	info, err := os.Stat(filepath.Join(n.opts.Dir, "pg", "data"))
	if err != nil {
		t.Fatal(err)
	}
	return info
}

// A standby's xpd is down while the primary moves to the next epoch. With its old order, the standby must neither
// stream nor acknowledge commits.
func TestAgent_slotsOfAnEpoch(t *testing.T) { //nolint:tparallel // the steps build on each other
	t.Parallel()
	nodes := startCluster(t, 3, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	if got, want := slotNames(t, n1), []string{"xpd_1_n2", "xpd_1_n3"}; !slices.Equal(got, want) {
		t.Errorf("slots of the primary: %v, want %v", got, want)
	}
	awaitSlots(t, n2, "xpd_2_n1", "xpd_2_n3")
	n3.stopAgent(false) // PostgreSQL on n3 keeps running.

	t.Run("a backup of a standby on its host", func(t *testing.T) { //nolint:paralleltest // a step
		cmd := osexec.CommandContext(t.Context(), filepath.Join(n2.opts.BinDir, "pg_basebackup"), "-h", filepath.Join(n2.opts.Dir, "pg", "run"),
			"-p", itoa(n2.member.PGPort), "-U", agent.AdminRole, "-D", filepath.Join(t.TempDir(), "backup"), "-X", "fetch", "--checkpoint=fast")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	t.Run("a primary that is started in place", func(t *testing.T) { //nolint:paralleltest // a step
		n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 20)})
		lead := pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Sync: anyOf(2, "n2", "n3"), Barrier: true}
		n1.submitOrder(lead)
		n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 22), Upstream: "n1"})
		if got, want := slotNames(t, n1), []string{"xpd_2_n2", "xpd_2_n3"}; !slices.Equal(got, want) {
			t.Errorf("slots: %v, want %v", got, want)
		}
		r := n1.awaitReport("its standby", func(r pgcluster.Report) bool {
			s, ok := r.Sender("n2")
			return ok && s.Streaming
		})
		// A walsender for n3 may appear briefly while its connection is rejected.
		if s, ok := r.Sender("n3"); (ok && s.Streaming) || r.Barrier == 2 {
			t.Errorf("a standby streams on the orders of epoch 1: %+v", r)
		}
	})
	t.Run("a primary that goes on", func(t *testing.T) { //nolint:paralleltest // a step
		lead := pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(3, 30), Sync: anyOf(1, "n2", "n3"), Barrier: true}
		n1.submitOrder(lead)
		n1.awaitReport("the new slots", func(pgcluster.Report) bool { return slices.Equal(slotNames(t, n1), []string{"xpd_3_n2", "xpd_3_n3"}) })
		if r := n1.Report(); r.Barrier == 3 {
			t.Error("the standby of epoch 2 acknowledged the barrier of epoch 3")
		}
		n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(3, 31), Upstream: "n1"})
		n1.runOrder(lead)
	})
	t.Run("dropped by hand", func(t *testing.T) { //nolint:paralleltest // a step
		exec(t, n1.connectAdmin(), "SELECT pg_drop_replication_slot('xpd_3_n3')")
		awaitSlots(t, n1, "xpd_3_n2", "xpd_3_n3")
	})
	t.Run("a walsender without a slot", func(t *testing.T) { //nolint:paralleltest // a step
		streamWithoutSlot(t, n1, "n3")
	})
	n3.startAgent()
	n3.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(3, 32), Upstream: "n1"})
}

// A standby that was down during a failover follows the new primary without a clone. The promoted standby has retained
// the missing WAL in slots for the next epoch, and copies those slots if that epoch fails.
func TestAgent_F41_aStandbyAwayThroughAFailover(t *testing.T) {
	t.Parallel()
	for name, epoch := range map[string]uint64{"to the next epoch": 2, "to the one after it": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := startCluster(t, 3, false)
			n1, n2, n3 := nodes[0], nodes[1], nodes[2]
			exec(t, n1.connectService(), "CREATE TABLE t (v int)")
			n3.awaitReport("replay", caughtUp(n1))
			awaitSlots(t, n2, "xpd_2_n1", "xpd_2_n3")
			n3.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(1, 20)})
			before := statDataDir(t, n3)
			recycleWAL(t, n2, n1)

			n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(epoch, 30)})
			n1.kill9()
			n1.awaitReport("crash", pgcluster.Report.Down)
			r := n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(epoch, 31), Barrier: true, Open: true})
			awaitSlots(t, n2, pgcluster.SlotName(epoch, "n1"), pgcluster.SlotName(epoch, "n3"))
			recycleWAL(t, n2, n2)
			n3.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(epoch, 32), Upstream: "n2", Lineage: r.Lineage})
			n3.awaitReport("replay", caughtUp(n2))
			if !os.SameFile(before, statDataDir(t, n3)) {
				t.Error("the standby was cloned")
			}
		})
	}
}

// A standby in maintenance mode keeps streaming. Its slots must keep advancing, so that they release the WAL that the
// other nodes already have.
func TestAgent_releasesWALUnderRestOrder(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, false)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	awaitSlots(t, n2, "xpd_2_n1", "xpd_2_n3")
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRest, Stamp: stamp(1, 20)})
	end := query[string](t, n1.connectAdmin(), "SELECT pg_current_wal_flush_lsn()::text")
	recycleWAL(t, n1, n1) // The test runs no checkpoint on n2.
	admin := n2.connectAdmin()
	n2.awaitReport("release of WAL", func(pgcluster.Report) bool {
		return query[bool](t, admin, "SELECT bool_and(restart_lsn > $1::text::pg_lsn) FROM pg_replication_slots", end)
	})
}

// While a standby is down, the primary writes more WAL than max_slot_wal_keep_size. The standby is cloned, and its slot
// becomes usable again.
func TestAgent_F41_aStandbyAwayForTooLong(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, false)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	exec(t, n1.connectAdmin(), "ALTER SYSTEM SET max_slot_wal_keep_size = '4MB'")
	exec(t, n1.connectAdmin(), "SELECT pg_reload_conf()")
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(1, 20)})
	before := statDataDir(t, n2)
	recycleWAL(t, n1, n1)
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 21), Upstream: "n1"})
	n2.awaitReport("replay", caughtUp(n1))
	if os.SameFile(before, statDataDir(t, n2)) {
		t.Error("the standby is streaming, although the WAL that it needs should be gone")
	}
	if !query[bool](t, n1.connectAdmin(), "SELECT active AND wal_status <> 'lost' FROM pg_replication_slots WHERE slot_name = 'xpd_1_n2'") {
		t.Error("the slot is not in use")
	}
}
