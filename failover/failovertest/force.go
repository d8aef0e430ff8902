package failovertest

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
)

// maybeEnableForcedFailovers adds, to some simulated runs, an operator who keeps requesting forced failovers, which accept data
// loss, and a fault that makes such a failover necessary.
func (c *cluster) maybeEnableForcedFailovers() {
	if !c.chance(8) {
		return
	}
	c.every(500*time.Millisecond, 2*time.Second, c.requestForcedFailover)
	c.after(c.randomDuration(6*time.Second, 15*time.Second), c.breakQuorum)
}

// breakQuorum takes down the primary's host, and PostgreSQL on enough standbys to break the failover quorum, for longer
// than the operator waits. Raft keeps its majority, which even a forced failover needs.
func (c *cluster) breakQuorum() {
	p := c.nodeOf(c.raft.state.Primary.Node)
	if c.faultsEnded || p == nil {
		return
	}
	d := c.randomDuration(8*time.Second, 15*time.Second)
	p.killHost()
	c.after(d, p.startHost)
	set := c.raft.state.Sync.Durable
	for _, id := range set.Members[:min(set.K, len(set.Members))] {
		c.keepDown(c.nodeOf(id), c.now+d)
	}
}

// keepDown kills n's PostgreSQL whenever it starts, until the given time.
func (c *cluster) keepDown(n *node, until time.Duration) {
	if c.now < until && !c.faultsEnded {
		n.killPostgres()
		c.after(200*time.Millisecond, func() { c.keepDown(n, until) })
	}
}

// requestForcedFailover requests a forced failover, which the rules usually refuse.
func (c *cluster) requestForcedFailover() {
	if c.faultsEnded {
		return
	}
	c.submitRequest("failover with data loss", func(s failover.State, v failover.View) (failover.State, error) {
		return failover.ForceFailover(s, v, c.policy, "", "operator request")
	})
}

// excuseAcceptedLoss exempts from the checks the commits that a forced failover discards: those that the promoted node
// lacks, and those that an older epoch acknowledges later. All other checks continue to apply.
func (c *cluster) excuseAcceptedLoss(prev, next failover.State) {
	op := next.Op
	isNewChoice := op != nil && op.Phase == failover.PhasePromote && !isAlreadyChosen(prev, op)
	if !isNewChoice {
		return
	}
	acceptsNewLoss := op.Forced != nil && op.Forced.Loss != nil && (prev.Op == nil || prev.Op.Forced != op.Forced)
	if !acceptsNewLoss {
		return
	}
	to := c.nodeOf(op.To)
	before := len(c.acked)
	c.acked = slices.DeleteFunc(c.acked, func(r *record) bool {
		if c.dataOf(to).has(r) {
			return false
		}
		delete(c.byLSN, r.lsn)
		return true
	})
	lost := before - len(c.acked)
	c.forcedEpoch = op.Epoch
	c.ackedAtHeal = max(0, c.ackedAtHeal-lost)
	c.result.Forced++
	c.result.Lost += lost
	c.logf("the forced failover discards %d commits: %s", lost, op.Forced.Loss)
}
