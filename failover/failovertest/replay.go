package failovertest

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// hasArchive reports whether the forced promotions of this history replay archived WAL.
func (c *cluster) hasArchive() bool { return c.seed%2 == 1 && c.replacing == nil }

// listArchivedWAL returns the WAL in the backup repository that continues n's WAL along the lineage of its order. Only an open
// primary archives, so the archive is the WAL of that lineage up to its last acknowledged commit.
func (n *node) listArchivedWAL() (archived []*record) {
	nodes := n.c.nodes
	if n.c.site != nil {
		nodes = n.c.site.allNodes
	}
	own := &n.pg
	if len(own.wal) == 0 || !slices.Equal(own.lineage, n.order.Lineage) {
		return nil
	}
	for _, o := range nodes {
		if !o.pg.has(own.wal[len(own.wal)-1]) {
			continue
		}
		for i := len(o.pg.wal); i > len(own.wal)+len(archived); i-- {
			if r := o.pg.wal[i-1]; r.acked && r.timeline == own.lineage.Current() {
				archived = o.pg.wal[len(own.wal):i]
			}
		}
	}
	return archived
}

// replayArchive takes the next step of a recruit order with a replay. Some repositories are so slow that the limit ends the replay.
func (n *node) replayArchive() {
	slowest := 500 * time.Millisecond
	if n.c.chance(4) {
		slowest = 3 * n.c.policy.MaxReplay
	}
	incarnation := n.pg.incarnation
	n.startTask(10*time.Millisecond, slowest, func() {
		if p := &n.pg; p.incarnation == incarnation && p.running() {
			if archived := n.listArchivedWAL(); len(archived) > 0 {
				p.wal = slices.Concat(p.wal, archived)
				if n.c.site != nil {
					n.c.reachMilestone("archived WAL replayed")
				}
			}
			n.recordPledge()
		}
	})
}

// checkLossyOrders checks that a node is told to hold its subscriptions exactly if its promotion may lose commits.
func (c *cluster) checkLossyOrders(s failover.State, orders []pgcluster.Order) {
	isLossy := isForcingTakeover(s) || s.Op != nil && (s.Op.Kind == failover.KindRestore || s.Op.Forced != nil && s.Op.Forced.Loss != nil)
	for _, o := range orders {
		if o.Kind == pgcluster.OrderLead && o.Lossy != (isLossy && o.Stamp.Epoch == s.Op.Epoch) {
			c.fail("the lead order of %s in epoch %d has lossy = %t in the state %s", o.Node, o.Stamp.Epoch, o.Lossy, describeState(s))
		}
	}
}
