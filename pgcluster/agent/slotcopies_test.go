package agent_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

func (n *node) adminOfXpd() *pgx.Conn {
	n.t.Helper()
	return n.connect(agent.AdminRole, n.o.Secrets.Admin, agent.Database)
}

// changes returns what the reader of the slot feed has not confirmed, and confirms it
// if get is set.
func changes(t *testing.T, n *node, get bool) []string {
	t.Helper()
	fn := "pg_logical_slot_peek_changes"
	if get {
		fn = "pg_logical_slot_get_changes"
	}
	conn := n.adminOfXpd()
	defer conn.Close(t.Context())
	return query[[]string](t, conn, "SELECT coalesce(array_agg(data), '{}') FROM "+fn+
		"('feed', NULL, NULL, 'skip-empty-xacts', 'on', 'include-xids', 'off')")
}

// keepReading writes, reads and has checkpoints made on the primary, as an application
// does, until the standby has a copy of the slot that could go on there.
func keepReading(t *testing.T, primary, standby *node) {
	t.Helper()
	conn := primary.adminOfXpd()
	standby.await("a copy of the slot that is good", func(r pgcluster.Report) bool {
		exec(t, conn, "INSERT INTO t (v) VALUES (0)")
		changes(t, primary, true)
		exec(t, conn, "CHECKPOINT")
		return slices.Equal(r.CopiedSlots, []string{"feed"})
	})
}

// TestAgent_copiesLogicalSlots lets two primaries be lost, one after the other: who reads
// changes from a slot misses none.
func TestAgent_copiesLogicalSlots(t *testing.T) { //nolint:tparallel // the steps build on each other
	t.Parallel()
	needs(t, !version(t).DecodesOnStandby)
	nodes := newNodesWith(t, 3, func(o *agent.Options) {
		o.Settings["wal_level"], o.Settings["xpd.copy_logical_slots"] = "logical", "on"
	})
	initialize(nodes, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	exec(t, n1.service(), "CREATE TABLE t (v int)")
	for _, slot := range []string{"feed", "idle"} { // nobody reads the second
		exec(t, n1.adminOfXpd(), "SELECT pg_create_logical_replication_slot($1, 'test_decoding')", slot)
	}
	for _, standby := range nodes[1:] {
		standby.await("slots that wait for a restart", func(r pgcluster.Report) bool {
			return slices.Equal(r.UncopiedSlots, []string{"feed", "idle"}) && len(r.CopiedSlots) == 0
		})
	}
	restart := pgcluster.Order{Kind: pgcluster.OrderRestart, Stamp: stamp(1, 20), Restart: 1}
	n2.do(restart)
	n2.await("nothing left to copy", func(r pgcluster.Report) bool { return len(r.UncopiedSlots) == 0 })
	keepReading(t, n1, n2)

	// The catalogs change under what is not read yet, and forget what they were.
	for _, sql := range []string{
		"INSERT INTO t VALUES (1)", "ALTER TABLE t ADD COLUMN w text", "INSERT INTO t VALUES (2, 'two')",
		"ALTER TABLE t RENAME COLUMN w TO x", "INSERT INTO t VALUES (3, 'three')", "ALTER TABLE t DROP COLUMN x", "INSERT INTO t VALUES (4)",
		"VACUUM pg_attribute", "VACUUM pg_class",
	} {
		exec(t, n1.adminOfXpd(), sql)
	}
	want := changes(t, n1, false)
	for _, standby := range nodes[1:] {
		standby.await("replay", caughtUp(n1))
	}
	n1.end(false)
	n1.kill9()

	r := promote(t, 2, n2, n3)
	checkNoChangeMissed(t, n2, want)
	if got := query[int](t, n2.admin(), "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'idle'"); got != 0 {
		t.Error("a copy that is behind its original outlived the promotion")
	}

	t.Run("those who follow have copies anew", func(t *testing.T) { //nolint:paralleltest // a step
		was := inode(t, n1)
		n1.start()
		for i, standby := range []*node{n3, n1} {
			standby.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 50+uint64(i)), Upstream: n2.m.ID, Lineage: r.Lineage})
		}
		// Its postmaster is a zombie: nobody here has waited for it.
		if !os.SameFile(was, inode(t, n1)) {
			t.Error("a former primary that could have been rewound was cloned")
		}
		for range 3 { // the reader gets on, or the slot needs WAL that the standby has not got
			exec(t, n2.adminOfXpd(), "INSERT INTO t (v) VALUES (0)")
			changes(t, n2, true)
			exec(t, n2.adminOfXpd(), "CHECKPOINT")
			n3.await("replay", caughtUp(n2))
		}
		restart.Stamp = stamp(2, 60)
		n3.do(restart)
		keepReading(t, n2, n3)
		keepReading(t, n2, n1)
	})
	t.Run("and outlive the next loss", func(t *testing.T) { //nolint:paralleltest // a step
		exec(t, n2.adminOfXpd(), "INSERT INTO t VALUES (5)")
		exec(t, n2.adminOfXpd(), "INSERT INTO t VALUES (6)")
		want := changes(t, n2, false)
		for _, standby := range []*node{n3, n1} {
			standby.await("replay", caughtUp(n2))
		}
		n2.end(false)
		n2.kill9()
		r := promote(t, 3, n3, n1)
		checkNoChangeMissed(t, n3, want)
		// Its copy is compared with the new original.
		n1.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(3, 50), Upstream: n3.m.ID, Lineage: r.Lineage})
		keepReading(t, n3, n1)
		n2.start()
	})
	t.Run("without the option standbys have none", func(t *testing.T) { //nolint:paralleltest // a step
		n1.configured(1, n1.o.Members, map[string]string{"xpd.copy_logical_slots": "off"})
		n1.await("no copy", func(r pgcluster.Report) bool {
			return len(r.CopiedSlots) == 0 && query[int](t, n1.admin(), "SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'") == 0
		})
	})
}

// A server with more slots than max_replication_slots does not start, and a promotion needs
// some; and one with a logical slot does not start without wal_level = logical.
func TestAgent_copiesNoMoreThanFits(t *testing.T) {
	t.Parallel()
	needs(t, !version(t).DecodesOnStandby)
	nodes := newNodesWith(t, 2, func(o *agent.Options) {
		o.Settings["wal_level"], o.Settings["xpd.copy_logical_slots"], o.Settings["max_replication_slots"] = "logical", "on", "17"
	})
	initialize(nodes, true)
	n1, n2 := nodes[0], nodes[1]
	for _, slot := range []string{"a", "b"} {
		exec(t, n1.adminOfXpd(), "SELECT pg_create_logical_replication_slot($1, 'test_decoding')", slot)
	}
	restart := pgcluster.Order{Kind: pgcluster.OrderRestart, Stamp: stamp(1, 20), Restart: 1}
	n2.do(restart)
	n2.await("one copy", func(r pgcluster.Report) bool { return slices.Equal(r.UncopiedSlots, []string{"b"}) })

	n2.configured(1, n2.o.Members, map[string]string{"wal_level": "replica"})
	restart.Stamp, restart.Restart = stamp(1, 21), 2
	n2.do(restart)
	if got := query[int](t, n2.admin(), "SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'"); got != 0 {
		t.Errorf("%d logical slots are left", got)
	}
}

// promote makes standby the open primary of an epoch whose only other node is follower.
func promote(t *testing.T, epoch uint64, standby, follower *node) pgcluster.Report {
	t.Helper()
	for i, n := range []*node{standby, follower} {
		n.do(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(epoch, uint64(30+i))})
	}
	lead := pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(epoch, 40), Sync: anyOf(1, follower.m.ID), Barrier: true, Open: true}
	standby.submit(lead)
	r := standby.await("promotion", func(r pgcluster.Report) bool {
		return r.Role == pgcluster.RolePrimary && r.Position.Timeline == pgcluster.Timeline(epoch)
	})
	follower.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(epoch, 41), Upstream: standby.m.ID, Lineage: r.Lineage})
	return standby.await("opening", func(r pgcluster.Report) bool { return r.Open == epoch })
}

// checkNoChangeMissed checks that the slot's reader gets all of want, after what it may get twice.
func checkNoChangeMissed(t *testing.T, n *node, want []string) {
	t.Helper()
	got := changes(t, n, false)
	if len(got) < len(want) || !slices.Equal(got[len(got)-len(want):], want) {
		t.Fatalf("%s: the slot's reader gets\n%s\nand should at the end get\n%s", n.m.ID, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if len(want) == 0 {
		t.Fatal("nothing was left to read")
	}
}
