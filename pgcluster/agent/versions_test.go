package agent_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

func testedVersion(t *testing.T) pgcluster.Version {
	t.Helper()
	v, err := pgcluster.ParseVersion(pgtest.Major(t))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// skipUnlessSupported skips the test if the PostgreSQL version under test is not one that the test applies to.
func skipUnlessSupported(t *testing.T, has bool) {
	t.Helper()
	if !has {
		t.Skipf("this test needs another PostgreSQL version: it does not apply to %s, and make test-all runs each version", pgtest.Major(t))
	}
}

// The table of settings states correctly which settings exist in this PostgreSQL version.
func TestSettings_ofThisVersion(t *testing.T) {
	t.Parallel()
	var all []string
	if err := pgtest.New(t).QueryRow(t.Context(), "SELECT array_agg(lower(name)) || '{role}' FROM pg_settings").Scan(&all); err != nil {
		t.Fatal(err)
	}
	for _, s := range pgcluster.Settings() {
		if has := slices.Contains(all, s.Name); has != testedVersion(t).Has(s) && !strings.HasPrefix(s.Name, "include") && !strings.Contains(s.Name, ".") {
			t.Errorf("%s: PostgreSQL %s has it: %t", s.Name, pgtest.Major(t), has)
		}
	}
}

func TestAgent_refusesDataOfAnotherVersion(t *testing.T) {
	t.Parallel()
	n := newNodesWith(t, 1, func(*agent.Options) {})[0]
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderInit, Stamp: stamp(1, 1)})
	n.stopAgent(true)
	if err := os.WriteFile(filepath.Join(n.opts.Dir, "pg", "data", "PG_VERSION"), []byte("99\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := agent.New(n.opts); err == nil || !strings.Contains(err.Error(), "requires PostgreSQL 99, but the binaries in") {
		t.Errorf("New() = %v, want a refusal that names both versions", err)
	}
}

func readSetting(t *testing.T, n *node, name string) string {
	t.Helper()
	conn := n.connectAdmin()
	defer conn.Close(t.Context())
	return query[string](t, conn, "SELECT current_setting($1)", name)
}

func enableLogicalWAL(o *agent.Options) { o.Settings["wal_level"] = "logical" }

// A failover slot survives both a failover and a switchover. After the slot is dropped, the agent turns off the
// settings that the slot needed.
func TestAgent_keepsFailoverSlots(t *testing.T) {
	t.Parallel()
	skipUnlessSupported(t, testedVersion(t).SyncsSlots)
	nodes := newNodesWith(t, 3, enableLogicalWAL)
	initCluster(nodes, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	if got := readSetting(t, n2, "hot_standby_feedback"); got != "off" {
		t.Errorf("hot_standby_feedback is %s without a slot", got)
	}
	exec(t, n1.connectAdminToXpd(), "SELECT pg_create_logical_replication_slot('feed', 'test_decoding', failover => true)")
	awaitStandbySlots := func(n *node, want string) {
		n.awaitReport("readers that wait for "+want, func(pgcluster.Report) bool { return readSetting(t, n, "synchronized_standby_slots") == want })
	}
	awaitStandbySlots(n1, pgcluster.SlotName(1, "n2")+","+pgcluster.SlotName(1, "n3"))
	consumeUntilSlotCopied(t, n1, n2)
	consumeUntilSlotCopied(t, n1, n3)
	for _, sql := range []string{"INSERT INTO t VALUES (1)", "ALTER TABLE t ADD COLUMN w text", "INSERT INTO t VALUES (2, 'two')", "VACUUM pg_attribute"} {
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
	awaitStandbySlots(n2, pgcluster.SlotName(2, "n3"))

	n1.startAgent()
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 50), Upstream: n2.member.ID, Lineage: r.Lineage})
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 51), Sync: anyOf(1, "n1", "n3"), SyncSeq: 1, Barrier: true, Open: true})
	n3.stopAgent(true)
	awaitStandbySlots(n2, pgcluster.SlotName(2, "n1")) // An unreachable standby must not block the slot's consumer.
	consumeUntilSlotCopied(t, n2, n1)

	exec(t, n2.connectAdminToXpd(), "INSERT INTO t (v) VALUES (3)")
	want = readSlotChanges(t, n2, false)
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(3, 20)})
	promoteStandby(t, 3, n1, n2)
	checkNoChangeMissed(t, n1, want)
	consumeUntilSlotCopied(t, n1, n2) // n2 was not rewound, so it still had its own slot with this name.

	exec(t, n1.connectAdminToXpd(), "SELECT pg_drop_replication_slot('feed')")
	awaitStandbySlots(n1, "")
	n2.awaitReport("the end of feedback", func(r pgcluster.Report) bool {
		return !r.FailoverSlots && readSetting(t, n2, "hot_standby_feedback") == "off"
	})
}

func TestAgent_keepsClientLogicalSlotOnStandby(t *testing.T) {
	t.Parallel()
	skipUnlessSupported(t, testedVersion(t).DecodesOnStandby)
	nodes := newNodesWith(t, 3, enableLogicalWAL)
	initCluster(nodes, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	n2.awaitReport("replay", caughtUp(n1))
	made, conn, primary := make(chan error, 1), n2.connectAdminToXpd(), n1.connectAdmin()
	go func() {
		_, err := conn.Exec(context.WithoutCancel(t.Context()), "SELECT pg_create_logical_replication_slot('feed', 'test_decoding')")
		made <- err
	}()
	n2.awaitReport("feedback", func(r pgcluster.Report) bool {
		exec(t, primary, "SELECT pg_log_standby_snapshot()") // Slot creation on a standby waits for this record.
		return len(made) > 0 && r.OwnSlots && readSetting(t, n2, "hot_standby_feedback") == "on"
	})
	if err := <-made; err != nil {
		t.Fatal(err)
	}
	exec(t, n1.connectService(), "INSERT INTO t VALUES (1)")
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRestart, Stamp: stamp(1, 20), Restart: 1})
	for _, standby := range nodes[1:] {
		standby.awaitReport("replay", caughtUp(n1))
	}
	n1.stopAgent(false)
	n1.kill9()
	promoteStandby(t, 2, n2, n3)
	checkNoChangeMissed(t, n2, []string{"BEGIN", "table public.t: INSERT: v[integer]:1", "COMMIT"})
}

// A cluster-wide transaction_timeout does not end xpd's sessions, and a failing login trigger does not block them.
func TestAgent_withstandsNewerSettings(t *testing.T) {
	t.Parallel()
	skipUnlessSupported(t, testedVersion(t).Has(pgcluster.SettingNamed("transaction_timeout")))
	nodes := newNodesWith(t, 3, func(*agent.Options) {})
	initCluster(nodes, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	conn := n1.connect(agent.AdminRole, n1.opts.Secrets.Admin, "postgres")
	for _, sql := range []string{
		"CREATE FUNCTION public.nobody() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'not today'; END $$",
		"CREATE EVENT TRIGGER nobody ON login EXECUTE FUNCTION public.nobody()",
		"ALTER ROLE ALL SET transaction_timeout = '1ms'",
	} {
		exec(t, conn, sql)
	}
	end, err := pgcluster.ParseLSN(query[string](t, conn, "SELECT pg_current_wal_lsn()::text")) // The login trigger now rejects new test sessions.
	if err != nil {
		t.Fatal(err)
	}
	for _, standby := range nodes[1:] {
		standby.awaitReport("replay", func(r pgcluster.Report) bool { return r.Replayed >= end })
	}
	n1.stopAgent(false)
	n1.kill9()
	r := promoteStandby(t, 2, n2, n3)
	n1.startAgent()
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 50), Upstream: n2.member.ID, Lineage: r.Lineage})
}
