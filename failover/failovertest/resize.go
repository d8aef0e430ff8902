package failovertest

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// startAsSingleNode makes the first node the only member, and adds an operator who grows and shrinks the cluster. Unlike
// in other histories, the Raft voters follow the real rules.
func (c *cluster) startAsSingleNode() {
	s := &c.raft.state
	s.Members, s.SingleNode = s.Members[:1], true
	for _, n := range c.nodes[1:] {
		n.voter = false
	}
	c.resizes, c.result.Milestones = true, map[string]int{}
	c.faultTime = replacementFaultTime
	c.every(300*time.Millisecond, c.randomDuration(time.Second, 12*time.Second), c.requestResize)
	c.every(400*time.Millisecond, 600*time.Millisecond, c.reconcileVoters)
}

// requestResize adds or removes a random node.
func (c *cluster) requestResize() {
	m := c.randomNode().asMember()
	switch _, member := c.raft.state.Member(m.ID); {
	case c.faultsEnded:
	case !member:
		m.Witness = c.chance(6)
		c.submitRequest("addition of "+m.String(), func(s failover.State, v failover.View) (failover.State, error) {
			return failover.AddMember(s, v, c.policy, m)
		})
	case c.raft.state.SingleNode && !c.chance(4):
		c.requestSwitchover()
	default:
		remove := failover.ShrinkToSingleNode
		if c.chance(2) {
			remove = failover.RemoveMember
		}
		c.submitRequest("shrinking without "+string(m.ID), func(s failover.State, v failover.View) (failover.State, error) {
			return remove(s, v, c.policy, m.ID)
		})
	}
}

// reconcileVoters lets the leader apply one change to the Raft configuration. In the model, every member is a server, and a
// change takes effect on all nodes at once.
func (c *cluster) reconcileVoters() {
	if c.raft.leader < 0 {
		return
	}
	leader, s := c.nodes[c.raft.leader], c.raft.state
	if !leader.isLeaderOf(leader.leading) {
		return
	}
	var servers []failover.Server
	for _, n := range c.nodes {
		if _, member := s.Member(n.id); member || n.voter {
			servers = append(servers, failover.Server{ID: n.id, Addr: n.asMember().RaftAddr(), Voter: n.voter})
		}
	}
	reachable := func(id pgcluster.NodeID) bool { return leader.reachesXpd(c.nodeOf(id)) }
	change, found := s.NextGroupChange(servers, leader.id, reachable, func(pgcluster.NodeID) bool { return c.chance(4) }, reachable)
	if !found {
		return
	}
	c.logf("Raft group: %s %s", change.Step, change.Server.ID)
	c.reachMilestone("Raft " + string(change.Step))
	if change.Step == failover.GroupLeave {
		c.electLeader()
		return
	}
	c.nodeOf(change.Server.ID).voter = change.Step == failover.GroupPromote
	if !slices.ContainsFunc(c.nodes, c.canLead) {
		c.fail("the step %s %s cost Raft its majority", change.Step, change.Server.ID)
	}
}

// describeWrongVoter describes a node whose vote does not match s, or returns "".
func (c *cluster) describeWrongVoter(s failover.State) string {
	for _, n := range c.nodes {
		_, member := s.Member(n.id)
		if want := member && (!s.SingleNode || n.id == s.Primary.Node); c.resizes && n.voter != want {
			return fmt.Sprintf("%s votes: %t, want %t", n.id, n.voter, want)
		}
	}
	return ""
}

// checkResize checks that single-node mode drops no voter, whose connections the primary would refuse. It also
// records the milestones of single-node mode.
func (c *cluster) checkResize(prev, next failover.State) {
	switch {
	case next.SingleNode && len(next.Gone) > len(prev.Gone) && c.nodeOf(next.Gone[len(prev.Gone)]).voter:
		c.fail("%s was dropped while it still votes", next.Gone[len(prev.Gone)])
	case prev.SingleNode && !next.SingleNode:
		c.reachMilestone("single-node mode ended")
	case next.SingleNode && !prev.SingleNode:
		c.reachMilestone("single-node mode chosen")
	case next.SingleNode && prev.Op != nil && next.Op == nil && next.Primary.Epoch > prev.Primary.Epoch:
		c.reachMilestone("single-node " + string(prev.Op.Kind))
	}
}
