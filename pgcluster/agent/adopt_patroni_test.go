package agent_test

import (
	"os"
	osexec "os/exec"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Patroni copies the primary's permanent logical slots to the standbys. After an adoption, nothing would advance these copies.
func TestAgent_adoptionDropsPatronisSlotCopies(t *testing.T) {
	t.Parallel()
	skipUnlessSupported(t, testedVersion(t).DecodesOnStandby) // on other versions, the agent drops every logical slot of a standby
	nodes := newNodes(t, 2)
	n1, n2 := nodes[0], nodes[1]
	s := startExistingCluster(t, []int{n1.member.PGPort, n2.member.PGPort})
	restartAll := func() {
		for _, data := range s.data {
			runAsPostgres(t, "pg_ctl", "-D", data, "-w", "-l", data+".log", "restart")
		}
	}
	for _, data := range s.data {
		appendTo(t, filepath.Join(data, "postgresql.conf"), "wal_level = logical\nhot_standby_feedback = on\n")
		const config = `{"loop_wait": 10, "slots": {"cdc": {"type": "logical", "database": "shop", "plugin": "pgoutput"}, "archiver": null}}`
		if err := os.WriteFile(filepath.Join(data, "patroni.dynamic.json"), []byte(config), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	restartAll()
	primary := s.connect(t, s.socketDSN("user=dba dbname=shop", n1.member.PGPort))
	exec(t, primary, "SELECT pg_create_logical_replication_slot(name, 'pgoutput') FROM unnest(ARRAY['cdc', 'own']) name")
	exec(t, primary, "CHECKPOINT")
	// Like Patroni, copy the slots' files, which the standby loads when it starts.
	for _, name := range []string{"cdc", "own"} {
		cp := osexec.CommandContext(t.Context(), "cp", "-a", filepath.Join(s.data[0], "pg_replslot", name), filepath.Join(s.data[1], "pg_replslot"))
		if out, err := cp.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	restartAll()
	restartToAdopt(nodes, s)

	isFound := func(r pgcluster.Report) bool { return r.Process == pgcluster.ProcessForeign && r.SystemID != "" }
	system := n1.awaitReport("the primary", isFound).SystemID
	n2.awaitReport("the standby", isFound)
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 1), SystemID: system})
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 2), SystemID: system, Upstream: n1.member.ID})

	const logicalSlots = "SELECT coalesce(string_agg(slot_name, ' ' ORDER BY slot_name), '') FROM pg_replication_slots WHERE slot_type = 'logical'"
	for n, want := range map[*node]string{n1: "cdc own", n2: "own"} {
		if got := query[string](t, n.connectAdmin(), logicalSlots); got != want {
			t.Errorf("%s has the logical slots %q, want %q", n.member.ID, got, want)
		}
	}
}
