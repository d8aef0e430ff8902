package agent_test

import (
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// A new cluster loads pg_stat_statements on the primary and on its clones. The operator's shared_preload_libraries
// replaces this default.
func TestAgent_countsStatements(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	for _, n := range nodes {
		conn := n.connect(agent.AdminRole, n.opts.Secrets.Admin, agent.Database)
		if !query[bool](t, conn, "SELECT count(*) > 0 FROM public.pg_stat_statements") {
			t.Errorf("%s counts no statements", n.member.ID)
		}
	}
	n2 := nodes[1]
	n2.Configure(pgcluster.Config{Version: 2, Members: n2.opts.Members, Settings: map[string]string{"shared_preload_libraries": "auto_explain"}})
	n2.kill9()
	n2.awaitReport("crash", pgcluster.Report.Down)
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 20), Upstream: "n1"})
	n2.awaitSetting("shared_preload_libraries", "auto_explain")
}
