package agent_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// hasKeyInDataDir reports whether a base backup of the node would hold the adopted environment.
func (n *node) hasKeyInDataDir() bool {
	n.t.Helper()
	b, err := os.ReadFile(filepath.Join(n.DataDir(), "xpd.adopted.json"))
	if err != nil {
		n.t.Fatal(err)
	}
	return bytes.Contains(b, []byte("ARCHIVE_KEY"))
}

func TestAgent_movesAnAdoptedEnvironmentOutOfTheData(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, false)
	n1, n2 := nodes[0], nodes[1]
	for _, n := range nodes {
		n.stopAgent(false)
		const older = `{"data_dir": "/elsewhere", "settings": {"work_mem": "7MB"}, "environment": {"ARCHIVE_KEY": "secret"}}`
		if err := os.WriteFile(filepath.Join(n.DataDir(), "xpd.adopted.json"), []byte(older), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	n1.startAgent()
	n1.awaitReport("a round of upkeep", func(r pgcluster.Report) bool { return r.DataBytes > 0 })
	if !n1.hasKeyInDataDir() {
		t.Error("the environment left the data while n2, which is not upgraded, would look for it there")
	}
	n2.startAgent()
	for _, n := range nodes {
		n.awaitReport("data without the key", func(pgcluster.Report) bool { return !n.hasKeyInDataDir() })
	}
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(1, 11)})
	n2.stopAgent(false)
	n2.startAgent()
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 12), Upstream: "n1"})
	n2.awaitSetting("work_mem", "7MB")
	if got := n2.readArchiveKey(); got != "secret" {
		t.Errorf("after a restart an archive_command finds the key %q", got)
	}
}
