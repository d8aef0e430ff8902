package sites

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestStandbySite_followsFailoversAndReplacesRelay(t *testing.T) { //nolint:paralleltest // a cluster needs the whole machine
	b := startOnHosts(t)
	defer b.forbidClones()()
	// replaceRelay breaks the relay, and waits until another node streams through the only connection between the sites.
	replaceRelay := func(fault func(pgcluster.NodeID) error) pgcluster.NodeID {
		relay, primary := b.statusOf(west).Site.Relay, b.statusOf(east).Primary
		testkit.NoError(b.t, fault(relay))
		b.awaitQuery([]pgcluster.NodeID{primary}, "SELECT count(*) = 1 AND bool_and(state = 'streaming' AND application_name NOT LIKE '%"+
			string(relay)+"') FROM pg_stat_replication WHERE application_name LIKE 'site:%'", "t")
		return relay
	}
	b.runUnderLoad(true, func(step step) {
		step("failover", func() {
			primary := b.statusOf(east).Primary
			testkit.NoError(b.t, b.KillPostgres(primary))
			b.awaitWriter(primary)
		})
		step("relay's host killed", func() {
			testkit.NoError(b.t, b.StartNode(replaceRelay(func(id pgcluster.NodeID) error { return b.KillNode(t.Context(), id) })))
		})
		step("relay's xpd killed, while its PostgreSQL holds the slot", func() { testkit.NoError(b.t, b.StartNode(replaceRelay(b.KillXPD))) })
		step("relay cannot reach PostgreSQL of the primary", func() {
			replaceRelay(func(id pgcluster.NodeID) error {
				return b.network.Block(t.Context(), id, pgcluster.DefaultPGPort, b.nodesOf(east)...)
			})
			b.restoreLinks()
		})
		step("standby site has WAL that a failover discards", func() {
			const exists = "SELECT to_regclass('discarded') IS NOT NULL"
			primary := b.statusOf(east).Primary
			b.pgctl(east, "pause --yes --for 5m --reason test")
			testkit.NoError(b.t, b.network.CutOneWay(t.Context(), primary, b.nodesOf(east, primary)...))
			b.expectQuery(primary, "SET synchronous_commit = local; CREATE TABLE discarded AS SELECT 1", "")
			b.awaitQuery(b.nodesOf(west), exists, "t")
			testkit.NoError(b.t, b.KillNode(t.Context(), primary))
			b.pgctl(east, "resume --yes")
			b.awaitQuery(b.nodesOf(west), exists, "f")
			b.restoreLinks()
			testkit.NoError(b.t, b.StartNode(primary))
		})
	})
}

func TestStandbySite_catchesUpFromBackupRepository(t *testing.T) { //nolint:paralleltest // see above
	b := startOnHosts(t, "max_slot_wal_keep_size=32MB", "wal_keep_size=0")
	b.enableBackups()
	defer b.forbidClones()()
	primary := b.statusOf(east).Primary
	b.cutLink()
	segment := b.query(primary, "CREATE TABLE filler (n int); SELECT pg_walfile_name(pg_current_wal_lsn())")
	// The slot passes its limit while the walsender still writes to the dead link. The checkpoint must not wait for the link.
	b.expectQuery(primary, strings.Repeat("INSERT INTO filler VALUES (1); SELECT pg_switch_wal();", 12)+"CHECKPOINT", "")
	b.awaitOutput(east, "doctor", "XPD-D112")
	b.await("the primary has removed WAL that the standby site needs", func() bool {
		b.expectQuery(primary, "INSERT INTO filler VALUES (1); SELECT pg_switch_wal(); CHECKPOINT", "")
		return b.query(primary, "SELECT count(*) FROM pg_ls_waldir() WHERE name = '"+segment+"'") == "0"
	})
	b.restoreLinks()
	b.awaitQuery(b.nodesOf(west), "SELECT count(*) FROM filler", b.query(primary, "SELECT count(*) FROM filler"))
	b.awaitHealthy()
}
