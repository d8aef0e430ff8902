package failovertest

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// siteFaultTime is long enough for the active role to move several times.
const siteFaultTime = 50 * time.Second

// sitePair is the state that the two sites of a history share.
type sitePair struct {
	allNodes   []*node
	slowUntil  time.Duration // The link between the sites is slow and loses reports until this time.
	forces     bool          // True if the operator forces promotions in this history.
	forcedTerm uint64        // The highest site term that a forced promotion has started.

	timelines map[pgcluster.Timeline]*record // The first record of each timeline in the WAL of a primary that accepted clients.
}

// site is a cluster's state as one of two sites.
type site struct {
	*sitePair
	peer *cluster

	openedEpoch, openedTerm uint64 // The last epoch in which this site accepted clients, and its site term.

	standbySince uint64    // The epoch in which this site last gave up the active role.
	formerAcked  []*record // The acknowledged commits at that time.
	handedOver   *postgres // The primary's data at that time, or nil if the site was deposed.

	fencedTerm, fencedCommit uint64 // The site term and the last commit ID when the other site last declared this site fenced.

	forcedAt    time.Duration // When the last forced promotion of this site began.
	beforeForce []postgres    // The server of each node at that time.
}

// runTwoSites simulates one history of an active site and a standby site.
func runTwoSites(o Options) (Result, error) {
	w := newWorld(o)
	w.result.Milestones = map[string]int{}
	a, b := newCluster(w, "a", Options{Nodes: o.Nodes}), newCluster(w, "b", Options{Nodes: o.StandbyNodes})
	pair := &sitePair{allNodes: slices.Concat(a.nodes, b.nodes), forces: a.chance(2), timelines: map[pgcluster.Timeline]*record{}}
	a.site, b.site = &site{sitePair: pair, peer: b}, &site{sitePair: pair, peer: a}
	for _, n := range b.nodes {
		n.site.standbyFlag = b.prefix
	}
	a.startSite()
	b.startSite()
	a.every(200*time.Millisecond, 400*time.Millisecond, a.requestAddSite)
	a.every(20*time.Millisecond, 60*time.Millisecond, a.checkOneWritableSite)
	a.runUntil(siteFaultTime, func() bool { return false })
	a.endFaults()
	b.endFaults()
	a.awaitRecovery(func() bool { return a.activeSite().siteRecoveryBlocker() == "" })
	c := a.activeSite()
	if blocker := c.siteRecoveryBlocker(); blocker != "" {
		c.fail("stuck: the sites have not recovered %s after the last fault: %s", healTime, blocker)
	}
	c.checkAcked("at the end", c.nodeOf(c.raft.state.Primary.Node))
	w.result.Acked, w.result.Epochs, w.result.Virtual = len(c.acked), c.raft.state.Primary.Epoch, w.now
	return w.result, w.err
}

// startSite starts the nodes, the clients, the operator and the faults of one site.
func (c *cluster) startSite() {
	remote := len(c.site.peer.nodes)
	for _, n := range c.nodes {
		n.sessions = make([]*session, len(c.site.allNodes))
		n.site.cutUntil, n.site.reports = make([]time.Duration, remote), make([]receivedSiteReport, remote)
		c.every(50*time.Millisecond, 500*time.Millisecond, n.publishSiteReport)
	}
	c.bootstrap()
	c.faultGap = c.randomDuration(5*time.Second, 30*time.Second) // A site switchover starts only if both sites are healthy.
	c.every(60*time.Millisecond, 180*time.Millisecond, c.runClient)
	c.after(c.randomDuration(4*time.Second, 15*time.Second), c.injectNextFault)
	c.after(8*time.Second, func() { c.every(time.Second, 40*time.Second, c.injectSiteFault) })
	c.every(500*time.Millisecond, c.randomDuration(2*time.Second, 15*time.Second), c.requestSiteSwitchover)
	c.every(time.Second, c.randomDuration(5*time.Second, time.Minute), c.maybePromoteSite)
	c.every(20*time.Second, 30*time.Second, c.rescueTakeover)
}

// activeSite returns c, or the other site if c is a standby site.
func (c *cluster) activeSite() *cluster {
	if c.raft.state.IsStandbySite() {
		return c.site.peer
	}
	return c
}

// requestAddSite pairs the sites, unless they are paired.
func (c *cluster) requestAddSite() {
	if peer := c.site.peer; c.raft.state.Site == nil && peer.raft.state.Site != nil {
		c.submitRequest("a standby site", func(s failover.State, v failover.View) (failover.State, error) {
			return failover.AddSite(s, v, c.policy, c.prefix, failover.PeerSite{Name: peer.prefix, Members: peer.raft.state.Members})
		})
	}
}

func (c *cluster) requestSiteSwitchover() {
	if !c.faultsEnded && !c.raft.state.IsStandbySite() {
		c.submitRequest("site switchover", func(s failover.State, v failover.View) (failover.State, error) {
			return failover.SwitchSite(s, v, c.policy, "")
		})
	}
}

// maybePromoteSite forces a promotion, whether or not the other site is lost, in the histories that have forced promotions.
func (c *cluster) maybePromoteSite() {
	if c.site.forces && !c.faultsEnded {
		c.requestSitePromotion()
	}
}

func (c *cluster) requestSitePromotion() {
	c.submitRequest("site promotion", func(s failover.State, v failover.View) (failover.State, error) {
		return failover.PromoteSite(s, v, c.policy, "")
	})
}

// rescueTakeover promotes the other site if a forced promotion of c has no node with consistent data left. That happens if the
// promotion interrupts a rewind or a clone.
func (c *cluster) rescueTakeover() {
	s := c.raft.state
	hasCandidate := slices.ContainsFunc(s.Members, func(m pgcluster.Member) bool {
		p := &c.nodeOf(m.ID).pg
		return !m.NoFailover && p.systemID != "" && len(p.wal) >= p.consistent && !c.site.hasReusedTimeline(p)
	})
	if isForcingTakeover(s) && !hasCandidate {
		c.reachMilestone("forced takeover without data")
		c.site.peer.requestSitePromotion()
	}
}

// hasReusedTimeline reports whether p has WAL of a failed promotion, whose timeline number a later primary has used again.
func (s *sitePair) hasReusedTimeline(p *postgres) bool {
	return slices.ContainsFunc(p.wal, func(r *record) bool {
		first := s.timelines[r.timeline]
		return first != nil && !p.has(first)
	})
}

// injectSiteFault injects a fault of the whole site c, or of the link between the sites.
func (c *cluster) injectSiteFault() {
	if c.faultsEnded {
		return
	}
	d := c.randomDuration(300*time.Millisecond, 12*time.Second)
	switch c.rng.IntN(6) {
	case 0:
		c.logf("site %s is lost for %s", c.prefix, d)
		for _, n := range c.nodes {
			n.killHost()
			c.after(d+c.randomDuration(0, 2*time.Second), n.startHost)
		}
	case 1, 2:
		c.cutFromOtherSite(c.nodes, d)
	case 3, 4:
		c.cutFromOtherSite([]*node{c.randomNode()}, d)
	case 5:
		c.logf("the link between the sites is slow for %s", d)
		c.site.slowUntil = c.now + d
	}
	if c.chance(2) {
		c.after(c.randomDuration(0, d), c.site.peer.maybePromoteSite)
	}
}

// cutFromOtherSite drops the traffic from nodes to the other site for duration d, and usually the reverse direction too.
func (c *cluster) cutFromOtherSite(nodes []*node, d time.Duration) {
	oneWay := c.chance(4)
	for _, n := range nodes {
		c.logf("%s is cut off from the other site for %s, one way %t", n.id, d, oneWay)
		for _, o := range c.site.peer.nodes {
			n.site.cutUntil[o.i] = c.now + d
			if !oneWay {
				o.site.cutUntil[n.i] = c.now + d
			}
		}
	}
}

// interruptSiteOperation sometimes injects a fault into either site shortly after a step of a site switchover or a takeover.
func (c *cluster) interruptSiteOperation(prev, next failover.State) {
	isStep := (isSwitchingSites(next) || isTakingOver(next)) && (prev.Op == nil || prev.Op.Phase != next.Op.Phase)
	if !isStep && prev.Site.Role == next.Site.Role || !c.chance(6) {
		return
	}
	victim := c.site.allNodes[c.rng.IntN(len(c.site.allNodes))]
	c.after(c.randomDuration(0, 600*time.Millisecond), func() {
		switch {
		case c.faultsEnded:
		case c.chance(3):
			victim.c.injectSiteFault()
		case c.chance(2):
			victim.c.submitRandomRequest()
		default:
			victim.c.injectSevereFault(victim)
		}
	})
}

func isSwitchingSites(s failover.State) bool {
	return s.Op != nil && s.Op.Kind == failover.KindSiteSwitchover
}

func isTakingOver(s failover.State) bool {
	return s.Site != nil && !s.IsStandbySite() && s.Primary.Node == ""
}

func isForcingTakeover(s failover.State) bool { return isTakingOver(s) && s.Site.MinTimeline != 0 }
