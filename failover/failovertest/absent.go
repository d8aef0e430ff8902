package failovertest

import (
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// requestMaintenance puts n into maintenance. Once n has left the sync set, the operator stops its PostgreSQL or,
// sometimes, the whole host.
func (c *cluster) requestMaintenance(n *node) {
	until := time.Unix(0, 0).Add(c.now + c.randomDuration(time.Second, 10*time.Second))
	c.submitRequest("maintenance of "+string(n.id), func(s failover.State, v failover.View) (failover.State, error) {
		return failover.SetMaintenance(s, v, c.policy, n.id, until, "operator request")
	})
	c.after(c.randomDuration(500*time.Millisecond, 3*time.Second), func() {
		if a := c.raft.state.Absent[n.id]; a.Kind != failover.AbsenceMaintenance || c.raft.state.Sync.Durable.Has(n.id) || c.faultsEnded {
			return
		}
		if c.chance(3) {
			c.loseHost(n)
			return
		}
		if n.pg.alive() {
			n.terminate(pgcluster.ProcessCrashed) // To the agent, a manual stop looks like a crash.
		}
	})
	if c.chance(2) {
		c.after(c.randomDuration(time.Second, 6*time.Second), func() {
			c.submitRequest("the end of maintenance of "+string(n.id), func(s failover.State, v failover.View) (failover.State, error) {
				return failover.EndMaintenance(s, v, c.policy, n.id, "operator request")
			})
		})
	}
}

// requestReclone requests a reclone of n, and sometimes cancels it.
func (c *cluster) requestReclone(n *node) {
	discard := c.chance(2)
	c.submitRequest("reclone of "+string(n.id), func(s failover.State, v failover.View) (failover.State, error) {
		return failover.Reclone(s, v, c.policy, n.id, discard, "operator request")
	})
	if c.chance(2) {
		c.after(c.randomDuration(0, 2*time.Second), func() {
			c.submitRequest("cancellation of the reclone of "+string(n.id), func(s failover.State, v failover.View) (failover.State, error) {
				return failover.CancelReclone(s, v, c.policy, n.id, "operator request")
			})
		})
	}
}

// requestFence fences n, and later retries the unfence request until it succeeds. Sometimes it requests a switchover in
// between, which matters if n is the primary.
func (c *cluster) requestFence(n *node) {
	c.submitRequest("fence of "+string(n.id), func(s failover.State, v failover.View) (failover.State, error) {
		return failover.Fence(s, v, c.policy, n.id, "operator request")
	})
	if c.chance(2) {
		c.after(c.randomDuration(500*time.Millisecond, 3*time.Second), c.requestSwitchover)
	}
	c.after(c.randomDuration(time.Second, 8*time.Second), func() { c.unfence(n) })
}

// unfence repeats the request to unfence n for as long as n is fenced.
func (c *cluster) unfence(n *node) {
	if c.raft.state.Absent[n.id].Kind != failover.AbsenceFence {
		return
	}
	c.submitRequest("unfence of "+string(n.id), func(s failover.State, v failover.View) (failover.State, error) {
		return failover.Unfence(s, v, c.policy, n.id, "operator request")
	})
	c.after(c.randomDuration(500*time.Millisecond, 2*time.Second), func() { c.unfence(n) })
}

// checkAbsentOrders checks the orders (the leader's commands) for absent (out-of-service) nodes on which no commit and no
// operation depends. A node in maintenance may only get OrderRest, which leaves its PostgreSQL alone, and a fenced node only
// OrderStop.
func (c *cluster) checkAbsentOrders(s failover.State, orders []pgcluster.Order) {
	for _, o := range orders {
		a, absent := s.Absent[o.Node]
		inSyncSet := s.Sync.Durable.Has(o.Node) || (s.Sync.Pending != nil && s.Sync.Pending.Has(o.Node)) || (s.Op != nil && s.Op.Sync.Has(o.Node))
		inOperation := s.Op != nil && (s.Op.From == o.Node || s.Op.To == o.Node)
		switch {
		case !absent || inSyncSet || inOperation:
		case s.IsStandbySite() && o.Kind == pgcluster.OrderRecruit && !c.nodeOf(o.Node).pg.standby: // A standby site stops every primary.
		case a.Kind == failover.AbsenceMaintenance && o.Kind != pgcluster.OrderRest,
			a.Kind == failover.AbsenceFence && o.Kind != pgcluster.OrderStop:
			c.fail("operator: %s gets a %s order, although the node is out of service: %s", o.Node, o.Kind, a)
		}
	}
}

// checkChosenNotAbsent checks that an absent node is promoted only if an operator forced that choice.
func (c *cluster) checkChosenNotAbsent(s failover.State) {
	op := s.Op
	if a, absent := s.Absent[op.To]; absent && (op.Forced == nil || op.Forced.To != op.To) {
		c.fail("operator: %s is chosen for epoch %d, although the node is out of service: %s", op.To, op.Epoch, a)
	}
}
