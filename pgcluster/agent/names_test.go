package agent_test

import (
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// Node names with capitals and hyphens, as in host names, work in replication slots, walsender names and
// synchronous_standby_names.
func TestAgent_namesWithCapitalsAndHyphens(t *testing.T) {
	t.Parallel()
	names := map[pgcluster.NodeID]pgcluster.NodeID{"n1": "db-1", "n2": "DB-2"}
	nodes := newNodesWith(t, 2, func(o *agent.Options) {
		o.Node, o.Members = names[o.Node], slices.Clone(o.Members)
		for i, m := range o.Members {
			o.Members[i].ID = names[m.ID]
		}
	})
	for _, n := range nodes {
		n.member.ID = n.opts.Node
	}
	initCluster(nodes, true)
	primary, standby := nodes[0], nodes[1]
	exec(t, primary.connectService(), "CREATE TABLE named (n int)")
	primary.awaitReport("a standby that counts", func(r pgcluster.Report) bool {
		s, ok := r.Sender("DB-2")
		return ok && s.Streaming && s.SyncPriority > 0
	})
	streamWithoutSlot(t, primary, standby.member.ID)
}
