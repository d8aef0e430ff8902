package agent_test

import (
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// A new node starts with settings that suit its host, whether its data comes from initdb or from a clone. The
// operator's settings take precedence, and a node with existing data keeps its settings.
func TestAgent_usesHostSpecificInitialSettings(t *testing.T) {
	t.Parallel()
	initialSettings := func(data string, chosen map[string]string) (map[string]string, error) { //nolint:unparam // Options.Initial requires this signature
		if data == "" || chosen["min_wal_size"] != "32MB" {
			t.Errorf("asked for %q with %v chosen", data, chosen)
		}
		return map[string]string{"shared_buffers": "24MB", "work_mem": "5MB", "wal_compression": "of another build", "wal_keep_size": "1GB"}, nil
	}
	nodes := newNodesWith(t, 3, func(o *agent.Options) {
		o.Initial = initialSettings
		switch o.Node {
		case "n1":
			delete(o.Settings, "shared_buffers")
			delete(o.Settings, "wal_keep_size")
		case "n2": // n2 is created by an older xpd without initial settings.
			delete(o.Settings, "shared_buffers")
			o.Initial = nil
		case "n3":
			o.Settings["shared_buffers"] = "20MB"
		}
	})
	initCluster(nodes, true)
	check := func(n *node, buffers, work string) {
		t.Helper()
		got := query[string](t, n.connectAdmin(), "SELECT concat_ws(' ', current_setting('shared_buffers'), current_setting('work_mem'), current_setting('wal_compression'))")
		if want := buffers + " " + work + " pglz"; got != want {
			t.Errorf("%s runs with %s, want %s", n.member.ID, got, want)
		}
		if refused := n.Report().Refused; len(refused) > 0 {
			t.Errorf("%s reports refused settings that the operator did not set: %q", n.member.ID, refused)
		}
	}
	check(nodes[0], "24MB", "5MB")
	if got := query[string](t, nodes[0].connectAdmin(), "SHOW wal_keep_size"); got == "1GB" { // Earlier versions of xpd saved this setting, which must be ignored.
		t.Errorf("n1 keeps %s of WAL, regardless of its disk size", got)
	}
	check(nodes[1], "128MB", "4MB")
	check(nodes[2], "20MB", "5MB")

	n2 := nodes[1]
	n2.stopAgent(false)
	n2.opts.Initial = initialSettings
	n2.startAgent()
	n2.awaitReport("the server that runs", pgcluster.Report.Running)
	n2.kill9()
	n2.awaitReport("its end", pgcluster.Report.Down)
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 20), Upstream: "n1"})
	check(n2, "128MB", "4MB")
}
