package failovertest

import (
	"time"

	"github.com/xpd-platform/xpd/failover"
)

// injectNextFault injects a random fault and schedules the next fault.
func (c *cluster) injectNextFault() {
	if c.faultsEnded {
		return
	}
	c.injectFault(c.randomNode())
	if c.chance(4) {
		c.after(c.randomDuration(0, 300*time.Millisecond), c.injectNextFault) // Sometimes two faults nearly coincide.
		return
	}
	c.after(c.randomDuration(300*time.Millisecond, c.faultGap), c.injectNextFault)
}

// injectFault injects one random fault, usually on n. The number of values in a case sets the fault's probability.
func (c *cluster) injectFault(n *node) {
	switch c.rng.IntN(29) {
	case 0, 1:
		n.killPostgres()
	case 2, 3:
		c.loseHost(n)
	case 4:
		c.loseXpd(n)
	case 5:
		c.partition(n, c.chance(3))
	case 6, 7:
		c.cutLink(n, c.randomNode(), c.randomDuration(300*time.Millisecond, 6*time.Second))
	case 8:
		c.electLeader()
	case 9, 10, 28:
		c.submitRandomRequest()
	case 11:
		c.logf("%s reloads slowly", n.id)
		n.slowUntil = c.now + 5*time.Second
	case 12:
		n.hang = true
	case 13:
		c.powerCycle()
	case 14, 15:
		if p := c.nodeOf(c.raft.state.Upstream()); p != nil {
			c.injectSevereFault(p)
		}
	case 16, 17, 18:
		n.lagUntil, n.maxLag = c.now+c.randomDuration(time.Second, 10*time.Second), c.randomDuration(20*time.Millisecond, 2*time.Second)
		c.logf("%s gets WAL up to %s late until %s", n.id, n.maxLag.Round(time.Millisecond), n.lagUntil.Round(time.Millisecond))
	case 19:
		n.raftLagUntil = c.now + c.randomDuration(time.Second, 8*time.Second)
		c.logf("%s receives no Raft entries until %s", n.id, n.raftLagUntil.Round(time.Millisecond))
	case 21, 22, 23:
		if c.chance(2) {
			if p := c.nodeOf(c.raft.state.Upstream()); p != nil {
				n = p
			}
		}
		n.injectGrayFailure()
	case 24:
		n.wallOffset = c.randomDuration(0, 20*time.Minute) - 10*time.Minute
		c.logf("%s: the wall clock is off by %s", n.id, n.wallOffset.Round(time.Second))
	case 25:
		c.flapLink(n, c.randomNode(), c.now+c.randomDuration(time.Second, 8*time.Second))
	case 26:
		c.lossyUntil = c.now + c.randomDuration(time.Second, 8*time.Second)
		c.logf("messages get lost until %s", c.lossyUntil.Round(time.Millisecond))
	case 27:
		if p := c.nodeOf(c.raft.state.Primary.Node); p != nil {
			p.cancelWaits()
		}
	case 20:
		n.killReceiver()
	}
}

func (n *node) killReceiver() {
	if r := n.pg.receiver; r != nil {
		n.c.logf("%s: walreceiver dies", n.id)
		r.loseReceiver()
	}
}

// scheduleTargetedFault sometimes injects a fault shortly after a critical state change, on the node that the change
// depends on.
func (c *cluster) scheduleTargetedFault(prev, next failover.State) {
	if c.faultsEnded || c.now < 3*time.Second || c.sparesOperation(next) {
		return
	}
	var victim *node
	switch {
	case next.Op != nil && (prev.Op == nil || prev.Op.Phase != next.Op.Phase || prev.Op.Epoch != next.Op.Epoch):
		victim = c.nodeOf(next.Op.To)
		if victim == nil || c.chance(3) {
			victim = c.randomNode()
		}
		if !c.chance(5) {
			return
		}
	case next.Sync.Pending != nil, prev.Sync.Pending != nil:
		victim = c.nodeOf(next.Primary.Node)
		if !c.chance(4) {
			return
		}
	case next.Primary.Epoch > prev.Primary.Epoch && c.chance(5):
		victim = c.nodeOf(next.Upstream())
	default:
		return
	}
	c.after(c.randomDuration(0, 400*time.Millisecond), func() {
		if !c.faultsEnded && victim != nil {
			c.injectSevereFault(victim)
		}
	})
}

// injectSevereFault kills PostgreSQL, xpd or the host of n, partitions n, or forces a Raft election.
func (c *cluster) injectSevereFault(n *node) {
	switch c.rng.IntN(6) {
	case 0, 1:
		n.killPostgres()
	case 2:
		c.loseHost(n)
	case 3:
		c.loseXpd(n)
	case 4:
		c.partition(n, false)
	case 5:
		c.electLeader()
	}
}

// loseHost kills the host of n, and starts it again later.
func (c *cluster) loseHost(n *node) {
	n.killHost()
	c.after(c.randomDuration(200*time.Millisecond, 10*time.Second), n.startHost)
}

// loseXpd kills the xpd of n, and starts it again later.
func (c *cluster) loseXpd(n *node) {
	n.killXpd()
	c.after(c.randomDuration(100*time.Millisecond, 5*time.Second), n.startXpd)
}

// powerCycle kills all hosts at once, and starts each again after its own delay.
func (c *cluster) powerCycle() {
	c.logf("power cycle")
	for _, n := range c.nodes {
		c.loseHost(n)
	}
}

// cutLink drops the traffic from a to b for duration d, and usually the reverse direction too.
func (c *cluster) cutLink(a, b *node, d time.Duration) {
	if a == b {
		return
	}
	oneWay := c.chance(3)
	c.logf("link from %s to %s is cut for %s, one way %t", a.id, b.id, d.Round(time.Millisecond), oneWay)
	c.cutOneWay(a, b, d)
	if !oneWay {
		c.cutOneWay(b, a, d)
	}
}

// flapLink repeatedly cuts and restores a link, for about equal periods, until the given time.
func (c *cluster) flapLink(a, b *node, until time.Duration) {
	if c.faultsEnded || c.now >= until {
		return
	}
	d := c.randomDuration(20*time.Millisecond, time.Second)
	c.cutLink(a, b, d)
	c.after(2*d, func() { c.flapLink(a, b, until) })
}

func (c *cluster) cutOneWay(a, b *node, d time.Duration) {
	c.cut[a.i][b.i]++
	c.after(d, func() { c.cut[a.i][b.i]-- })
}

// partition isolates n from all other nodes for a while. If withCompanion is true, a second random node stays on n's
// side.
func (c *cluster) partition(n *node, withCompanion bool) {
	d := c.randomDuration(500*time.Millisecond, 8*time.Second)
	c.logf("%s is partitioned for %s, with a second node: %t", n.id, d.Round(time.Millisecond), withCompanion)
	companion := n
	if withCompanion {
		companion = c.randomNode()
	}
	for _, o := range c.nodes {
		if o == n || o == companion {
			continue
		}
		for _, isolated := range []*node{n, companion} {
			c.cutOneWay(isolated, o, d)
			c.cutOneWay(o, isolated, d)
			if companion == n {
				break
			}
		}
	}
}

// endFaults stops injecting faults. Current partitions and outages end at their scheduled times.
func (c *cluster) endFaults() {
	c.faultsEnded, c.lossyUntil = true, 0
	c.ackedAtHeal = len(c.acked)
	c.logf("no more faults")
	for _, n := range c.nodes {
		n.clearGrayFailures()
		n.hang, n.slowUntil, n.lagUntil, n.raftLagUntil, n.wallOffset = false, 0, 0, 0, 0
	}
}
