package failovertest

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// raftState is Raft's committed state. Nodes see it only through their own replicas.
type raftState struct {
	index, term uint64
	barrierTerm uint64 // The last term whose leader has committed its Raft barrier, an entry that follows all earlier entries.
	state       failover.State
	leader      int              // The leader's node number, or -1 if there is none.
	incarnation int              // How often the leader's xpd had died at its election, to detect a later restart.
	past        []failover.State // Earlier states, by index.
}

// canLead reports whether n reaches a majority.
func (c *cluster) canLead(n *node) bool {
	reached, voters := 0, 0
	for _, o := range c.nodes {
		if !o.voter {
			continue
		}
		voters++
		if o == n || (o.alive() && o.isAwake() && c.canConnect(n, o)) {
			reached++
		}
	}
	return n.voter && n.alive() && n.isAwake() && reached > voters/2
}

// checkLeader eventually replaces a leader that has died or lost its majority.
func (c *cluster) checkLeader() {
	if c.raft.leader >= 0 {
		if n := c.nodes[c.raft.leader]; n.incarnation == c.raft.incarnation && c.canLead(n) {
			return
		}
	}
	if c.chance(3) {
		c.electLeader()
	}
}

// electLeader makes a random node the leader, if that node can lead. The previous leader still believes for a while that
// it leads.
func (c *cluster) electLeader() {
	n := c.randomNode()
	for c.resizes && !n.voter {
		n = c.randomNode()
	}
	if !c.canLead(n) {
		return
	}
	if c.raft.leader >= 0 {
		old, incarnation := c.nodes[c.raft.leader], c.nodes[c.raft.leader].incarnation
		term := old.leading
		c.after(c.randomDuration(0, 1500*time.Millisecond), func() {
			if old.incarnation == incarnation && old.leading == term {
				old.leading = 0
			}
		})
	}
	c.raft.term++
	c.raft.leader, c.raft.incarnation = n.i, n.incarnation
	term, incarnation := c.raft.term, n.incarnation
	c.logf("%s leads term %d", n.id, term)
	c.after(c.randomDuration(5*time.Millisecond, 60*time.Millisecond), func() { n.passRaftBarrier(term, incarnation) })
}

// passRaftBarrier lets n act as leader once it has applied all committed entries.
func (n *node) passRaftBarrier(term uint64, incarnation int) {
	switch {
	case n.c.raft.term != term || n.incarnation != incarnation:
	case !n.c.canLead(n):
		n.c.after(100*time.Millisecond, func() { n.passRaftBarrier(term, incarnation) })
	default:
		n.leading, n.saving, n.c.raft.barrierTerm = term, false, term
		n.applyCommitted()
	}
}

// applyCommitted updates n's replica to the committed state. A former leader that applies an entry of a later term has seen
// that term, and sends no more orders.
func (n *node) applyCommitted() {
	if n.index < n.c.raft.index && n.leading < n.c.raft.barrierTerm {
		n.leading = 0
	}
	old := n.replica.Primary
	n.replica, n.index = n.c.raft.state, n.c.raft.index
	n.retargetPool(old, n.replica.Primary)
	n.trackPhase()
	n.trackFailovers(old)
}

// trackFailovers remembers when this node saw the last 30 failovers end, as the real observer does.
func (n *node) trackFailovers(old failover.Primary) {
	h := n.replica.History
	if n.replica.Primary.Epoch <= old.Epoch || len(h) == 0 || h[len(h)-1].Kind != string(failover.KindFailover) {
		return
	}
	n.view.Opened = append(slices.Clone(n.view.Opened), n.clock())
	if excess := len(n.view.Opened) - 30; excess > 0 {
		n.view.Opened = n.view.Opened[excess:]
	}
}

// trackPhase restarts the phase's timer (View.PhaseSince) if the operation in n's replica has entered another phase.
func (n *node) trackPhase() {
	var key phaseKey
	if op := n.replica.Op; op != nil {
		key = phaseKey{op.ID, op.Epoch, op.Phase, op.To}
	}
	if key != n.phase {
		n.phase, n.view.PhaseSince = key, n.clock()
	}
}

// replicateFrom applies the committed state if the leader is reachable and n is not lagging. A leader never lags,
// because it has passed its barrier.
func (n *node) replicateFrom(leader *node) {
	isLagging := n.c.now < n.raftLagUntil && n.leading == 0
	if n.alive() && n.isAwake() && n.c.canConnect(leader, n) && !isLagging {
		n.applyCommitted()
	}
}

// loadSnapshot resets a restarted node's replica to its last snapshot, which may be a few entries old.
func (n *node) loadSnapshot() {
	if back := n.c.rng.Uint64N(8); n.c.chance(3) && back < n.index {
		n.index -= back
	}
	n.replica = n.c.raft.state
	if n.index < uint64(len(n.c.raft.past)) {
		n.replica = n.c.raft.past[n.index]
	}
	n.retargetPool(failover.Primary{}, n.replica.Primary)
}

// catchUp models Raft's replication to a follower that has missed entries.
func (n *node) catchUp() {
	if n.c.raft.leader >= 0 {
		n.replicateFrom(n.c.nodes[n.c.raft.leader])
	}
}

// runController runs one round of the controller on a node that believes that it leads. The controller decides on the next
// cluster state, and sends orders (commands) to the nodes.
func (n *node) runController() {
	if !n.alive() || !n.isAwake() || n.leading == 0 || n.saving {
		return
	}
	n.refreshView()
	next, orders := failover.Decide(n.replica, n.view, n.c.policy)
	next = failover.AdvanceTrial(next, n.view, n.c.policy)
	next = failover.AdvanceBackups(next, n.view, n.c.policy)
	if next.SingleNode && !n.replica.SingleNode {
		n.c.fail("I5: the cluster entered single-node mode without an operator")
	}
	n.c.checkAbsentOrders(next, orders)
	n.c.checkLossyOrders(next, orders)
	if unchanged(&n.replica, &next) {
		n.sendOrders(orders, pgcluster.Stamp{Term: n.leading, Index: n.index})
		return
	}
	n.c.checkForcedChoice(n, next)
	n.saveState(next, orders)
}

// unchanged reports whether two states are equal. It avoids reflection where possible, because it runs after every
// step. Append-only lists are compared by length.
func unchanged(a, b *failover.State) bool {
	return len(a.History) == len(b.History) && len(a.Epochs) == len(b.Epochs) && len(a.Audit) == len(b.Audit) &&
		a.Ops == b.Ops && a.SingleNode == b.SingleNode && a.SystemID == b.SystemID && a.Primary == b.Primary && a.Floor == b.Floor &&
		slices.Equal(a.Lineage, b.Lineage) && slices.Equal(a.Members, b.Members) && slices.Equal(a.Gone, b.Gone) &&
		maps.Equal(a.Absent, b.Absent) && maps.Equal(a.Aside, b.Aside) && maps.Equal(a.Folders, b.Folders) && reflect.DeepEqual(a.Paused, b.Paused) &&
		reflect.DeepEqual(a.Op, b.Op) && reflect.DeepEqual(a.Trial, b.Trial) && reflect.DeepEqual(a.LogicalSlots, b.LogicalSlots) &&
		sameSync(&a.Sync, &b.Sync) && sameSettings(&a.Settings, &b.Settings) && a.Restored == b.Restored && reflect.DeepEqual(a.Backups, b.Backups) &&
		a.Roster == b.Roster && a.HBA == b.HBA && a.Generation == b.Generation && a.Origin == b.Origin && reflect.DeepEqual(a.Upgrade, b.Upgrade) &&
		reflect.DeepEqual(a.Site, b.Site) && slices.Equal(a.Forks, b.Forks)
}

func sameSync(a, b *failover.Sync) bool {
	return a.Seq == b.Seq && a.Past == b.Past && a.Mark == b.Mark && a.Durable.Equal(b.Durable) && reflect.DeepEqual(a.Pending, b.Pending)
}

func sameSettings(a, b *failover.Settings) bool {
	return a.Mode == b.Mode && a.K == b.K && a.Version == b.Version && maps.Equal(a.Postgres, b.Postgres)
}

// refreshView updates the view from the node's own clocks and the received reports.
func (n *node) refreshView() {
	n.view.Now = n.clock()
	n.view.Wall = time.Unix(0, 0).Add(n.clock() + n.wallOffset)
	n.view.Voters = n.view.Voters[:0]
	for _, o := range n.c.nodes {
		if o.voter {
			n.view.Voters = append(n.view.Voters, o.id)
		}
	}
	for i := range n.received {
		if h := &n.received[i]; h.fresh {
			n.view.Reports[h.report.Node] = failover.Observation{Report: *h.report, At: h.at}
			h.fresh = false
		}
	}
	if n.c.site != nil {
		n.view.Site = n.viewOtherSite()
	}
	if n.c.replacing != nil || n.c.site != nil {
		n.forgetFormerMembers()
	}
}

// saveState commits next with a compare-and-set, and sends the orders only after that succeeds.
func (n *node) saveState(next failover.State, orders []pgcluster.Order) {
	n.saving = true
	base, term, incarnation := n.index, n.leading, n.incarnation
	n.c.after(n.c.randomDuration(2*time.Millisecond, 30*time.Millisecond), func() {
		if n.incarnation == incarnation {
			n.saving = false
		}
		if n.incarnation != incarnation || n.leading != term || !n.isLeaderOf(term) {
			n.maybeCommitOrphan(base, term, next)
			return
		}
		if n.c.raft.index != base {
			n.applyCommitted()
			return
		}
		n.c.commitState(n, next)
		n.applyCommitted()
		if !n.c.faultsEnded && n.c.chance(200) {
			n.c.loseXpd(n) // xpd dies after the commit and before it sends the orders.
			return
		}
		n.sendOrders(orders, pgcluster.Stamp{Term: term, Index: n.index})
		n.c.after(time.Millisecond, n.runController)
	})
}

// isLeaderOf reports whether n really is the leader of term.
func (n *node) isLeaderOf(term uint64) bool {
	r := &n.c.raft
	return n.isAwake() && r.leader == n.i && r.incarnation == n.incarnation && r.term == term && n.c.canLead(n)
}

// maybeCommitOrphan handles an entry whose leader never learns the outcome. The entry may have reached a majority. In
// that case, it is committed no later than the next leader's barrier.
func (n *node) maybeCommitOrphan(base, term uint64, next failover.State) {
	c := n.c
	if c.chance(2) {
		return
	}
	c.after(c.randomDuration(0, time.Second), func() {
		if c.raft.index != base || c.raft.barrierTerm > term {
			return
		}
		c.result.Orphans++
		c.commitState(n, next)
	})
}

// commitState commits next, which the node by has proposed, and runs the checks on it. It then replicates next to the nodes
// that the current leader reaches.
func (c *cluster) commitState(by *node, next failover.State) {
	prev := c.raft.state
	c.raft.past = append(c.raft.past, prev)
	c.raft.index++
	c.raft.state = next
	if c.trace != nil {
		c.logf("%s saves %d: %s", by.id, c.raft.index, describeState(next))
	}
	if c.site != nil {
		c.checkSiteCommit(prev, next)
	}
	c.onCommit(prev, next)
	leader := c.nodes[c.raft.leader]
	for _, o := range c.nodes {
		c.after(c.randomDuration(time.Millisecond, 40*time.Millisecond), func() {
			o.replicateFrom(leader)
		})
	}
}

// sendOrders sends orders over the simulated network. Each order's stamp gets the Raft term and the Raft index of s.
func (n *node) sendOrders(orders []pgcluster.Order, s pgcluster.Stamp) {
	for _, o := range orders {
		s.Epoch = o.Stamp.Epoch
		o.Stamp = s
		n.sendOrder(o, n.c.randomDuration(time.Millisecond, 20*time.Millisecond))
		if n.c.chance(25) {
			n.sendOrder(o, n.c.randomDuration(0, 3*time.Second)) // Send a late duplicate.
		}
	}
}

// sendOrder delivers o after the delay d. The order is lost if the sender's xpd dies before the order leaves the host.
func (n *node) sendOrder(o pgcluster.Order, d time.Duration) {
	to, incarnation, departure := n.c.nodeOf(o.Node), n.incarnation, n.c.now+n.c.randomDuration(0, min(d, 10*time.Millisecond))
	n.c.after(d, func() {
		if (n.incarnation != incarnation && n.died < departure) || (to != n && n.c.dropsMessage()) {
			return
		}
		if to == n || n.c.canSend(n, to) {
			to.acceptOrder(o)
		}
	})
}
