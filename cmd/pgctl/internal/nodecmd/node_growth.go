package nodecmd

import (
	"context"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
)

// isOutgrowingSingleNode reports whether enough nodes are healthy for single-node mode to end.
func isOutgrowingSingleNode(c client.Cluster) bool {
	standbys, witnesses := 0, 0
	for _, m := range c.Members {
		switch n := command.FindNode(c, m.ID); {
		case m.Leaving || n.Absent != nil:
		case c.Site.IsStandby() && m.ID == c.Site.Relay: // The relay takes the place of the primary.
		case n.State == failover.StateWitness:
			witnesses++
		case n.State == failover.StateStreaming && !m.NoSync:
			standbys++
		}
	}
	return standbys > 0 && standbys+witnesses > 1
}

// awaitGrowth describes the protection of a cluster that was in single-node mode before a node was added. If the mode has
// ended, awaitGrowth first waits until a failover is possible.
func awaitGrowth(ctx context.Context, env *command.Env) (string, error) {
	now, err := env.PollCluster(ctx, "a failover was possible", func(now client.Cluster) (bool, string) {
		isAsync := func(l failover.Loss) bool { return l.Outcome == explain.AwaitPrimary{Alone: true}.String() }
		isSynchronous := len(now.IfDies) > 0 && !slices.ContainsFunc(now.IfDies, isAsync)
		protected := now.Voters > 2 && (now.Site.IsStandby() || isSynchronous)
		return now.SingleNode != "" || protected, "the nodes are becoming Raft voters and synchronous standbys"
	})
	var b strings.Builder
	switch {
	case now.SingleNode != "":
		display.WriteWrapped(&b, "  ", "single-node mode continues: %s", now.SingleNode)
	case now.Site.IsStandby():
		display.WriteWrapped(&b, "  ", "single-node mode has ended: a failed relay is replaced automatically")
	default:
		display.WriteWrapped(&b, "  ", "single-node mode has ended: replication is synchronous, and failover is automatic")
	}
	clustertext.PrintLosses(&b, now)
	return b.String(), err
}
