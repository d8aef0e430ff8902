package agent_test

import (
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// Names as hosts have them are those of slots, of walsenders and of the standbys that commits wait for.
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
		n.m.ID = n.o.Node
	}
	initialize(nodes, true)
	primary, standby := nodes[0], nodes[1]
	exec(t, primary.service(), "CREATE TABLE named (n int)")
	primary.await("a standby that counts", func(r pgcluster.Report) bool {
		s, ok := r.Sender("DB-2")
		return ok && s.Streaming && s.SyncPriority > 0
	})
	streamWithoutSlot(t, primary, standby.m.ID)
}
