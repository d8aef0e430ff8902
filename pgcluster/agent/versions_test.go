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

func version(t *testing.T) pgcluster.Version {
	t.Helper()
	v, err := pgcluster.ParseVersion(pgtest.Major(t))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func needs(t *testing.T, has bool) {
	t.Helper()
	if !has {
		t.Skipf("this test needs another PostgreSQL version: it does not apply to %s, and make test-all runs each version", pgtest.Major(t))
	}
}

// The table of settings says of each which versions have it.
func TestSettings_ofThisVersion(t *testing.T) {
	t.Parallel()
	var all []string
	if err := pgtest.New(t).QueryRow(t.Context(), "SELECT array_agg(lower(name)) || '{role}' FROM pg_settings").Scan(&all); err != nil {
		t.Fatal(err)
	}
	for _, s := range pgcluster.Settings() {
		if has := slices.Contains(all, s.Name); has != version(t).Has(s) && !strings.HasPrefix(s.Name, "include") && !strings.Contains(s.Name, ".") {
			t.Errorf("%s: PostgreSQL %s has it: %t", s.Name, pgtest.Major(t), has)
		}
	}
}

func TestAgent_refusesDataOfAnotherVersion(t *testing.T) {
	t.Parallel()
	n := newNodesWith(t, 1, func(*agent.Options) {})[0]
	n.do(pgcluster.Order{Kind: pgcluster.OrderInit, Stamp: stamp(1, 1)})
	n.end(true)
	if err := os.WriteFile(filepath.Join(n.o.Dir, "pg", "data", "PG_VERSION"), []byte("16\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := agent.New(n.o); err == nil || !strings.Contains(err.Error(), "requires PostgreSQL 16, but the binaries in") {
		t.Errorf("New() = %v, want a refusal that names both versions", err)
	}
}

func setting(t *testing.T, n *node, name string) string {
	t.Helper()
	conn := n.admin()
	defer conn.Close(t.Context())
	return query[string](t, conn, "SELECT current_setting($1)", name)
}

func logical(o *agent.Options) { o.Settings["wal_level"] = "logical" }

// A failover slot outlives a primary that is lost and one that hands over, and costs nothing once it is gone.
func TestAgent_keepsFailoverSlots(t *testing.T) {
	t.Parallel()
	needs(t, version(t).SyncsSlots)
	nodes := newNodesWith(t, 3, logical)
	initialize(nodes, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	exec(t, n1.service(), "CREATE TABLE t (v int)")
	if got := setting(t, n2, "hot_standby_feedback"); got != "off" {
		t.Errorf("hot_standby_feedback is %s without a slot", got)
	}
	exec(t, n1.adminOfXpd(), "SELECT pg_create_logical_replication_slot('feed', 'test_decoding', failover => true)")
	awaited := func(n *node, want string) {
		n.await("readers that wait for "+want, func(pgcluster.Report) bool { return setting(t, n, "synchronized_standby_slots") == want })
	}
	awaited(n1, pgcluster.SlotName(1, "n2")+","+pgcluster.SlotName(1, "n3"))
	keepReading(t, n1, n2)
	keepReading(t, n1, n3)
	for _, sql := range []string{"INSERT INTO t VALUES (1)", "ALTER TABLE t ADD COLUMN w text", "INSERT INTO t VALUES (2, 'two')", "VACUUM pg_attribute"} {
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
	awaited(n2, pgcluster.SlotName(2, "n3"))

	n1.start()
	n1.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 50), Upstream: n2.m.ID, Lineage: r.Lineage})
	n2.do(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 51), Sync: anyOf(1, "n1", "n3"), SyncSeq: 1, Barrier: true, Open: true})
	n3.end(true)
	awaited(n2, pgcluster.SlotName(2, "n1")) // who is away holds nobody up
	keepReading(t, n2, n1)

	exec(t, n2.adminOfXpd(), "INSERT INTO t (v) VALUES (3)")
	want = changes(t, n2, false)
	n2.do(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(3, 20)})
	promote(t, 3, n1, n2)
	checkNoChangeMissed(t, n1, want)
	keepReading(t, n1, n2) // which was not rewound, and had a slot of that name

	exec(t, n1.adminOfXpd(), "SELECT pg_drop_replication_slot('feed')")
	awaited(n1, "")
	n2.await("the end of feedback", func(r pgcluster.Report) bool {
		return !r.FailoverSlots && setting(t, n2, "hot_standby_feedback") == "off"
	})
}

func TestAgent_keepsClientLogicalSlotOnStandby(t *testing.T) {
	t.Parallel()
	needs(t, version(t).DecodesOnStandby)
	nodes := newNodesWith(t, 3, logical)
	initialize(nodes, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	exec(t, n1.service(), "CREATE TABLE t (v int)")
	n2.await("replay", caughtUp(n1))
	made, conn, primary := make(chan error, 1), n2.adminOfXpd(), n1.admin()
	go func() {
		_, err := conn.Exec(context.WithoutCancel(t.Context()), "SELECT pg_create_logical_replication_slot('feed', 'test_decoding')")
		made <- err
	}()
	n2.await("feedback", func(r pgcluster.Report) bool {
		exec(t, primary, "SELECT pg_log_standby_snapshot()") // which the slot waits for
		return len(made) > 0 && r.OwnSlots && setting(t, n2, "hot_standby_feedback") == "on"
	})
	if err := <-made; err != nil {
		t.Fatal(err)
	}
	exec(t, n1.service(), "INSERT INTO t VALUES (1)")
	n2.do(pgcluster.Order{Kind: pgcluster.OrderRestart, Stamp: stamp(1, 20), Restart: 1})
	for _, standby := range nodes[1:] {
		standby.await("replay", caughtUp(n1))
	}
	n1.end(false)
	n1.kill9()
	promote(t, 2, n2, n3)
	checkNoChangeMissed(t, n2, []string{"BEGIN", "table public.t: INSERT: v[integer]:1", "COMMIT"})
}

// What people may set for everybody ends no session of xpd's, and keeps none from beginning.
func TestAgent_withstandsNewerSettings(t *testing.T) {
	t.Parallel()
	needs(t, version(t).Has(pgcluster.SettingNamed("transaction_timeout")))
	nodes := newNodesWith(t, 3, func(*agent.Options) {})
	initialize(nodes, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	conn := n1.connect(agent.AdminRole, n1.o.Secrets.Admin, "postgres")
	for _, sql := range []string{
		"CREATE FUNCTION public.nobody() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'not today'; END $$",
		"CREATE EVENT TRIGGER nobody ON login EXECUTE FUNCTION public.nobody()",
		"ALTER ROLE ALL SET transaction_timeout = '1ms'",
	} {
		exec(t, conn, sql)
	}
	end, err := pgcluster.ParseLSN(query[string](t, conn, "SELECT pg_current_wal_lsn()::text")) // nobody else gets in any more
	if err != nil {
		t.Fatal(err)
	}
	for _, standby := range nodes[1:] {
		standby.await("replay", func(r pgcluster.Report) bool { return r.Replayed >= end })
	}
	n1.end(false)
	n1.kill9()
	r := promote(t, 2, n2, n3)
	n1.start()
	n1.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 50), Upstream: n2.m.ID, Lineage: r.Lineage})
}
