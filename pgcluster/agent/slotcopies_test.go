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

func (n *node) connectAdminToXpd() *pgx.Conn {
	n.t.Helper()
	return n.connect(agent.AdminRole, n.opts.Secrets.Admin, agent.Database)
}

// readSlotChanges returns the unconfirmed changes in the logical slot feed. If consume is set, it also confirms the
// changes.
func readSlotChanges(t *testing.T, n *node, consume bool) []string {
	t.Helper()
	fn := "pg_logical_slot_peek_changes"
	if consume {
		fn = "pg_logical_slot_get_changes"
	}
	conn := n.connectAdminToXpd()
	defer conn.Close(t.Context())
	return query[[]string](t, conn, "SELECT coalesce(array_agg(data), '{}') FROM "+fn+
		"('feed', NULL, NULL, 'skip-empty-xacts', 'on', 'include-xids', 'off')")
}

// consumeUntilSlotCopied writes rows, consumes the slot and runs checkpoints on the primary, until the standby has a
// usable copy of the slot.
func consumeUntilSlotCopied(t *testing.T, primary, standby *node) {
	t.Helper()
	conn := primary.connectAdminToXpd()
	standby.awaitReport("a copy of the slot that is good", func(r pgcluster.Report) bool {
		exec(t, conn, "INSERT INTO t (v) VALUES (0)")
		readSlotChanges(t, primary, true)
		exec(t, conn, "CHECKPOINT")
		return slices.Equal(r.CopiedSlots, []string{"feed"})
	})
}

// The consumer of a logical slot misses no change across two consecutive failovers.
func TestAgent_copiesLogicalSlots(t *testing.T) { //nolint:tparallel // the steps build on each other
	t.Parallel()
	skipUnlessSupported(t, !testedVersion(t).DecodesOnStandby)
	nodes := newNodesWith(t, 3, func(o *agent.Options) {
		o.Settings["wal_level"], o.Settings["xpd.copy_logical_slots"] = "logical", "on"
	})
	initCluster(nodes, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	for _, slot := range []string{"feed", "idle"} { // The slot idle has no consumer.
		exec(t, n1.connectAdminToXpd(), "SELECT pg_create_logical_replication_slot($1, 'test_decoding')", slot)
	}
	for _, standby := range nodes[1:] {
		standby.awaitReport("slots that wait for a restart", func(r pgcluster.Report) bool {
			return slices.Equal(r.UncopiedSlots, []string{"feed", "idle"}) && len(r.CopiedSlots) == 0
		})
	}
	restart := pgcluster.Order{Kind: pgcluster.OrderRestart, Stamp: stamp(1, 20), Restart: 1}
	n2.runOrder(restart)
	n2.awaitReport("nothing left to copy", func(r pgcluster.Report) bool { return len(r.UncopiedSlots) == 0 })
	consumeUntilSlotCopied(t, n1, n2)

	// Change the schema while changes are still unconsumed, and vacuum the catalogs. Decoding still needs the old
	// catalog rows.
	for _, sql := range []string{
		"INSERT INTO t VALUES (1)", "ALTER TABLE t ADD COLUMN w text", "INSERT INTO t VALUES (2, 'two')",
		"ALTER TABLE t RENAME COLUMN w TO x", "INSERT INTO t VALUES (3, 'three')", "ALTER TABLE t DROP COLUMN x", "INSERT INTO t VALUES (4)",
		"VACUUM pg_attribute", "VACUUM pg_class",
	} {
		exec(t, n1.connectAdminToXpd(), sql)
	}
	want := readSlotChanges(t, n1, false)
	for _, standby := range nodes[1:] {
		standby.awaitReport("replay", caughtUp(n1))
	}
	n1.stopAgent(false)
	n1.kill9()

	r := promoteStandby(t, 2, n2, n3)
	checkNoChangeMissed(t, n2, want)
	if got := query[int](t, n2.connectAdmin(), "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'idle'"); got != 0 {
		t.Error("a copy that is behind its original outlived the promotion")
	}

	t.Run("those who follow have copies anew", func(t *testing.T) { //nolint:paralleltest // a step
		was := statDataDir(t, n1)
		n1.startAgent()
		for i, standby := range []*node{n3, n1} {
			standby.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 50+uint64(i)), Upstream: n2.member.ID, Lineage: r.Lineage})
		}
		// The old postmaster is a zombie, because the test has not reaped it. The zombie must not prevent a rewind.
		if !os.SameFile(was, statDataDir(t, n1)) {
			t.Error("a former primary that could have been rewound was cloned")
		}
		for range 3 { // Advance the slot, which otherwise needs WAL that the standby does not have.
			exec(t, n2.connectAdminToXpd(), "INSERT INTO t (v) VALUES (0)")
			readSlotChanges(t, n2, true)
			exec(t, n2.connectAdminToXpd(), "CHECKPOINT")
			n3.awaitReport("replay", caughtUp(n2))
		}
		restart.Stamp = stamp(2, 60)
		n3.runOrder(restart)
		consumeUntilSlotCopied(t, n2, n3)
		consumeUntilSlotCopied(t, n2, n1)
	})
	t.Run("and outlive the next loss", func(t *testing.T) { //nolint:paralleltest // a step
		exec(t, n2.connectAdminToXpd(), "INSERT INTO t VALUES (5)")
		exec(t, n2.connectAdminToXpd(), "INSERT INTO t VALUES (6)")
		want := readSlotChanges(t, n2, false)
		for _, standby := range []*node{n3, n1} {
			standby.awaitReport("replay", caughtUp(n2))
		}
		n2.stopAgent(false)
		n2.kill9()
		r := promoteStandby(t, 3, n3, n1)
		checkNoChangeMissed(t, n3, want)
		// The copy on n1 is now compared with the slot on the new primary.
		n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(3, 50), Upstream: n3.member.ID, Lineage: r.Lineage})
		consumeUntilSlotCopied(t, n3, n1)
		n2.startAgent()
	})
	t.Run("without the option standbys have none", func(t *testing.T) { //nolint:paralleltest // a step
		n1.applyConfig(1, n1.opts.Members, map[string]string{"xpd.copy_logical_slots": "off"})
		n1.awaitReport("no copy", func(r pgcluster.Report) bool {
			return len(r.CopiedSlots) == 0 && query[int](t, n1.connectAdmin(), "SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'") == 0
		})
	})
}

// The agent copies only as many slots as leave room for the slots of a promotion, because PostgreSQL does not start
// with more than max_replication_slots. Below wal_level = logical, the agent drops the copies, which would also prevent
// a start.
func TestAgent_copiesNoMoreThanFits(t *testing.T) {
	t.Parallel()
	skipUnlessSupported(t, !testedVersion(t).DecodesOnStandby)
	nodes := newNodesWith(t, 2, func(o *agent.Options) {
		o.Settings["wal_level"], o.Settings["xpd.copy_logical_slots"], o.Settings["max_replication_slots"] = "logical", "on", "17"
	})
	initCluster(nodes, true)
	n1, n2 := nodes[0], nodes[1]
	for _, slot := range []string{"a", "b"} {
		exec(t, n1.connectAdminToXpd(), "SELECT pg_create_logical_replication_slot($1, 'test_decoding')", slot)
	}
	restart := pgcluster.Order{Kind: pgcluster.OrderRestart, Stamp: stamp(1, 20), Restart: 1}
	n2.runOrder(restart)
	n2.awaitReport("one copy", func(r pgcluster.Report) bool { return slices.Equal(r.UncopiedSlots, []string{"b"}) })

	n2.applyConfig(1, n2.opts.Members, map[string]string{"wal_level": "replica"})
	restart.Stamp, restart.Restart = stamp(1, 21), 2
	n2.runOrder(restart)
	if got := query[int](t, n2.connectAdmin(), "SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'"); got != 0 {
		t.Errorf("%d logical slots are left", got)
	}
}

// promoteStandby makes standby the writable primary of the epoch, with follower as its only standby.
func promoteStandby(t *testing.T, epoch uint64, standby, follower *node) pgcluster.Report {
	t.Helper()
	for i, n := range []*node{standby, follower} {
		n.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(epoch, uint64(30+i))})
	}
	lead := pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(epoch, 40), Sync: anyOf(1, follower.member.ID), Barrier: true, Open: true}
	standby.submitOrder(lead)
	r := standby.awaitReport("promotion", func(r pgcluster.Report) bool {
		return r.Role == pgcluster.RolePrimary && r.Position.Timeline == pgcluster.Timeline(epoch)
	})
	follower.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(epoch, 41), Upstream: standby.member.ID, Lineage: r.Lineage})
	return standby.awaitReport("opening", func(r pgcluster.Report) bool { return r.Open == epoch })
}

// checkNoChangeMissed checks that the slot's changes end with want. Earlier changes may be delivered again.
func checkNoChangeMissed(t *testing.T, n *node, want []string) {
	t.Helper()
	got := readSlotChanges(t, n, false)
	if len(got) < len(want) || !slices.Equal(got[len(got)-len(want):], want) {
		t.Fatalf("%s: the slot's consumer receives\n%s\nwhich should end with\n%s", n.member.ID, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if len(want) == 0 {
		t.Fatal("nothing was left to read")
	}
}
