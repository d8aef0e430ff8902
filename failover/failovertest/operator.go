package failovertest

import (
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// randomizeTopology varies the cluster with witnesses, zones, tags, modes, and hosts that join later. Half of the
// simulated runs use the plain default.
func (c *cluster) randomizeTopology() {
	s := &c.raft.state
	if c.chance(2) {
		return
	}
	if c.chance(4) {
		s.Settings.Mode = failover.ModeAvailable
	}
	zoned := c.chance(3)
	for i := range s.Members {
		m := &s.Members[i]
		switch {
		case len(s.Members) > 2 && i == len(s.Members)-1 && c.chance(4):
			m.Witness = true
			continue
		case i > 1:
			c.randomizeTags(m)
		}
		if zoned {
			m.Zone = []string{"a", "b", "c"}[c.rng.IntN(3)]
		}
	}
	if c.chance(5) {
		s.Settings.K = 1 + c.rng.IntN(max(1, len(s.Members)-2))
	}
	if c.chance(3) {
		c.addHost() // The host is not a member yet.
	}
}

func (c *cluster) randomizeTags(m *pgcluster.Member) {
	m.Priority = c.rng.IntN(3)
	m.NoFailover, m.NoSync = c.chance(8), c.chance(8)
}

// submitRequest submits an operator's change to every node that believes that it leads. description is for the trace.
func (c *cluster) submitRequest(description string, change func(failover.State, failover.View) (failover.State, error)) {
	for _, n := range c.nodes {
		if !n.alive() || n.leading == 0 || n.saving {
			continue
		}
		n.refreshView()
		next, err := change(n.replica, n.view)
		if err == nil {
			err = failover.CheckSiteChange(n.replica, next)
		}
		if err != nil {
			c.logf("%s refuses the request for %s: %v", n.id, description, err)
			continue
		}
		c.logf("%s accepts the request for %s", n.id, description)
		c.result.Changes++
		n.saveState(next, nil)
	}
}

// submitRandomRequest submits a random operator request.
func (c *cluster) submitRandomRequest() {
	switch c.rng.IntN(17) {
	case 0, 1, 2:
		c.requestSwitchover()
	case 3, 4:
		c.requestSettingsChange()
	case 5:
		until := time.Unix(0, 0).Add(c.now + c.randomDuration(time.Second, 5*time.Second))
		c.submitRequest("pause", func(s failover.State, v failover.View) (failover.State, error) {
			return failover.SetPause(s, v, c.policy, until, "operator request")
		})
	case 6:
		n := c.randomNode()
		c.submitRequest("removal of "+string(n.id), func(s failover.State, v failover.View) (failover.State, error) {
			return failover.RemoveMember(s, v, c.policy, n.id)
		})
	case 7:
		for _, n := range c.nodes {
			if _, ok := c.raft.state.Member(n.id); !ok && !c.raft.state.Removed(n.id) {
				c.submitRequest("addition of "+string(n.id), func(s failover.State, v failover.View) (failover.State, error) {
					return failover.AddMember(s, v, c.policy, n.asMember())
				})
				return
			}
		}
	case 8:
		c.requestTagChange()
	case 9:
		c.requestRestart()
	case 10, 11:
		c.requestMaintenance(c.randomNode())
	case 12:
		c.requestReclone(c.randomNode())
	case 13:
		c.requestFence(c.randomNode())
	case 14, 15, 16:
		requestTrial(c)
	}
}

func (c *cluster) requestSwitchover() {
	var to pgcluster.NodeID
	if c.chance(2) {
		to = c.randomNode().id
	}
	c.submitRequest("switchover to "+string(to), func(s failover.State, v failover.View) (failover.State, error) {
		return failover.Switchover(s, v, c.policy, to, "operator request")
	})
}

func (c *cluster) requestSettingsChange() {
	mode, k := failover.ModeProtect, 0
	if c.chance(2) {
		mode = failover.ModeAvailable
	}
	if c.chance(2) {
		k = 1 + c.rng.IntN(3)
	}
	c.submitRequest("settings", func(s failover.State, v failover.View) (failover.State, error) {
		return failover.Configure(s, v, c.policy, mode, k, s.Settings.Postgres)
	})
}

func (c *cluster) requestTagChange() {
	m, ok := c.raft.state.Member(c.randomNode().id)
	if !ok {
		return
	}
	c.randomizeTags(&m)
	c.submitRequest("tags of "+string(m.ID), func(s failover.State, v failover.View) (failover.State, error) {
		return failover.ChangeMember(s, v, c.policy, m)
	})
}
