package versions_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// A single node aborts an upgrade that takes too long, completes the next one, and restarts on the new version.
func TestUpgrade_singleNode(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	b := startOnPostgres15(t, localcluster.Options{Nodes: 1, SingleNode: true})
	b.importPastExperiment(2000)
	b.sql("CREATE UNLOGGED TABLE scratch AS SELECT 7 AS n")
	b.runUnderLoad(faulttest.Rules{Rate: 20, MayFail: true, Patience: 10 * time.Minute}, func(s *simulation.Session) {
		b.disturb(s, "aborted upgrade", func() { b.expect(false, "upgrade --yes --no-check --max-pause 1s --to "+b.targetMajor, "was aborted") })
		b.runPgctlUnderLoad(s, "upgrade --yes --max-pause 3m --to "+b.targetMajor)
	})
	if got := b.sql("SELECT (n, (SELECT count(*) FROM pg_replication_slots), (SELECT count(*) FROM pg_publication)) FROM scratch"); got != "(7,0,0)" {
		t.Errorf("the unlogged row, slots and publications are %q, want (7,0,0)", got)
	}
	b.expect(false, "upgrade --undo --yes", "no old version")
	testkit.NoError(b.t, b.KillNode(t.Context(), "n1"))
	testkit.NoError(b.t, b.StartNode("n1"))
	b.checkVersionAndData(b.targetMajor)
}
