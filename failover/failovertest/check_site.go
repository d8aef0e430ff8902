package failovertest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/failover"
)

// checkSiteCommit checks a state that Raft has committed in one of two sites. It runs before the other checks, because it
// moves the acknowledged commits to the site that must have them.
func (c *cluster) checkSiteCommit(prev, next failover.State) {
	if prev.Site == nil {
		c.site.openedEpoch, c.site.openedTerm = next.Primary.Epoch, 1
		return
	}
	switch {
	case next.Site.Term < prev.Site.Term:
		c.fail("I13: the term of site %s went from %d to %d", c.prefix, prev.Site.Term, next.Site.Term)
	case next.IsStandbySite() && !prev.IsStandbySite():
		c.retireCommits(prev, next)
	case next.IsStandbySite():
		if prev.Site.Relay != "" && prev.Site.Relay != next.Site.Relay {
			c.reachMilestone("relay replaced")
		}
	case isForcingTakeover(next) && !isForcingTakeover(prev):
		c.recordForcedPromotion(next)
	case prev.IsStandbySite():
		c.inheritCommits(c.site.peer.site.formerAcked)
	case next.Primary.Epoch > prev.Primary.Epoch:
		c.checkSiteOpened(prev, next)
	case isSwitchingSites(prev) && !isSwitchingSites(next):
		c.reachMilestone("site switchover abandoned in phase " + string(prev.Op.Phase))
	case isTakingOver(next) && next.Op.Epoch > prev.Op.Epoch:
		c.reachMilestone("takeover retried")
	}
	if prev.Site.Unfenced && !next.Site.Unfenced && !next.IsStandbySite() {
		c.reachMilestone("site fenced")
		c.site.peer.site.fencedTerm, c.site.peer.site.fencedCommit = next.Site.Term, c.commits
	}
	c.checkOneWritableSite()
	c.interruptSiteOperation(prev, next)
}

// retireCommits runs when c becomes the standby site, which need not keep any commit.
func (c *cluster) retireCommits(prev, next failover.State) {
	c.site.standbySince, c.site.formerAcked, c.site.handedOver = next.Site.Since, c.acked, nil
	if next.Site.Handover != nil {
		c.reachMilestone("site handed over")
		c.site.handedOver = new(c.nodeOf(prev.Primary.Node).pg)
	} else {
		c.reachMilestone("site deposed")
	}
	c.inheritCommits(nil)
}

// inheritCommits replaces the commits that site c must never lose.
func (c *cluster) inheritCommits(acked []*record) {
	c.acked, c.ackedAtHeal = slices.Clone(acked), len(acked)
	clear(c.byLSN)
	for _, r := range acked {
		c.byLSN[r.lsn] = r
	}
}

func (c *cluster) recordForcedPromotion(s failover.State) {
	c.inheritCommits(nil)
	c.site.forcedTerm, c.site.forcedAt, c.site.beforeForce = max(c.site.forcedTerm, s.Site.Term), c.now, nil
	for _, n := range c.nodes {
		c.site.beforeForce = append(c.site.beforeForce, n.pg)
	}
}

// lastAcked returns the commits that site c had to keep when it was last active.
func (c *cluster) lastAcked() []*record {
	if c.raft.state.IsStandbySite() {
		return c.site.formerAcked
	}
	return c.acked
}

// checkForcedChoice checks that a forced promotion keeps the other site's commits that any promotable node had at the start, if
// that node has been running since and the leader reaches it. The leader has just decided on s.
func (c *cluster) checkForcedChoice(leader *node, s failover.State) {
	isNewChoice := isForcingTakeover(s) && s.Op.Phase == failover.PhasePromote && !isAlreadyChosen(leader.replica, s.Op)
	if !isNewChoice || leader.index != c.raft.index {
		return
	}
	to := c.nodeOf(s.Op.To)
	for _, m := range s.Members {
		n := c.nodeOf(m.ID)
		before := &c.site.beforeForce[n.i]
		seen, reported := leader.view.Reports[m.ID]
		_, absent := s.Absent[m.ID]
		reachable := reported && leader.view.Now-seen.At < c.policy.Silence && seen.At > leader.view.Since && seen.Report.Running()
		stable := before.running() && before.standby && before.incarnation == n.pg.incarnation && before.upstream != ""
		if !reachable || !stable || absent || m.NoFailover || n.followed < c.site.standbySince || c.now-c.site.forcedAt > c.policy.PromoteWait*9/10 {
			continue
		}
		for _, r := range c.site.peer.lastAcked() {
			if before.has(r) && !to.pg.has(r) {
				c.fail("lost: the forced promotion chose %s at %s, although %s had commit %d at %d:%s", to.id, to.pg.position(), n.id, r.commit, r.timeline, r.lsn)
				return
			}
		}
	}
}

// checkSiteOpened runs when either site records a new primary. It checks that no timeline number has two meanings (I14).
func (c *cluster) checkSiteOpened(prev, next failover.State) {
	c.site.openedEpoch, c.site.openedTerm = next.Primary.Epoch, next.Site.Term
	n := c.nodeOf(next.Primary.Node)
	if isForcingTakeover(prev) {
		c.reachMilestone("forced takeover opened")
		c.inheritCommits(slices.DeleteFunc(slices.Clone(n.pg.wal), func(r *record) bool { return !r.acked }))
	} else if isTakingOver(prev) {
		c.reachMilestone("planned takeover opened")
	}
	for _, s := range n.pg.lineage {
		first := n.pg.wal[s.At]
		if other := c.site.timelines[s.Child]; other != nil && other != first {
			c.fail("I14: timeline %d was created by %s at %s, and by %s at %s", s.Child, other.node, other.lsn, first.node, first.lsn)
		}
		c.site.timelines[s.Child] = first
	}
}

// isFromEarlierTerm reports whether n's site has given up the active role since epoch, in which n acknowledges r. It checks that r
// was handed over in a switchover (I13), or was written before the other site declared this site fenced.
func (c *cluster) isFromEarlierTerm(n *node, epoch uint64, r *record) bool {
	s := c.site
	switch {
	case s == nil || epoch >= s.standbySince:
		return false
	case epoch != s.openedEpoch:
	case s.handedOver != nil && !s.handedOver.has(r):
		c.fail("I13: %s acknowledged commit %d, which its site did not hand over", n.id, r.commit)
	case s.openedTerm < s.fencedTerm && r.commit > s.fencedCommit:
		c.fail("lost: %s accepted and acknowledged commit %d after its site was declared fenced", n.id, r.commit)
	}
	return true
}

// checkOneWritableSite checks that both sites are active, or run an open primary, only after a forced promotion (I13).
func (c *cluster) checkOneWritableSite() {
	own, other := c.writableTerm(), c.site.peer.writableTerm()
	if own != 0 && other != 0 && (own == other || min(own, other) >= c.site.forcedTerm) {
		c.fail("I13: both sites may accept writes, in terms %d and %d", own, other)
	}
}

// writableTerm returns the term in which site c is active or its last primary still accepts clients, or 0.
func (c *cluster) writableTerm() uint64 {
	if s := c.raft.state.Site; s != nil && s.Role == failover.SiteActive {
		return s.Term
	}
	if e := c.epochStarts[c.site.openedEpoch]; e != nil && e.node.pg.open != 0 {
		return c.site.openedTerm
	}
	return 0
}

// siteRecoveryBlocker returns "" if c is the only active site, accepts writes, and streams to every node of both sites. Otherwise it
// describes what is missing.
func (c *cluster) siteRecoveryBlocker() string {
	if blocker := c.recoveryBlocker(); blocker != "" {
		return blocker
	}
	peer := c.site.peer
	active, standby := c.raft.state, peer.raft.state
	source := failover.Source{Node: active.Primary.Node, Epoch: active.Primary.Epoch, Open: true}
	switch {
	case !standby.IsStandbySite() || standby.Site.Source != source || standby.Site.Term != active.Site.Term || standby.Op != nil:
		return "the other site has the state " + describeState(standby)
	case active.Site.Unfenced:
		return "the standby site does not count as fenced"
	case len(standby.Absent) > 0:
		return fmt.Sprintf("nodes of the standby site are out of service: %v", standby.Absent)
	case cmp.Or(standby.Settings.Mode, failover.ModeProtect) != cmp.Or(active.Settings.Mode, failover.ModeProtect),
		!maps.Equal(standby.Settings.Postgres, active.Settings.Postgres):
		return "the sites have different settings"
	case peer.findDisconnected(standby) != "":
		return string(peer.findDisconnected(standby)) + " receives nothing from the relay"
	}
	for _, m := range standby.Members {
		if m.Data() && !c.nodeOf(m.ID).pg.has(c.acked[len(c.acked)-5]) {
			return string(m.ID) + " lacks the recent commits"
		}
	}
	return ""
}
