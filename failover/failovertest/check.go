package failovertest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// recordAck records an acknowledged commit, and checks that it conflicts with no other acknowledged commit and that no
// later primary lacks it. The invariants I1 to I12 that this file names are defined in the doc comment of package
// failover.
func (c *cluster) recordAck(n *node, epoch uint64, r *record) {
	if epoch < c.forcedEpoch || c.isFromEarlierTerm(n, epoch, r) || c.isReplaced(n, epoch, r) {
		return
	}
	if other, ok := c.byLSN[r.lsn]; ok && other != r {
		c.fail("diverged: %s acknowledged commit %d at %s in epoch %d, where %s had acknowledged commit %d in epoch %d",
			n.id, r.commit, r.lsn, epoch, other.node, other.commit, other.epoch)
	}
	for e, o := range c.epochStarts {
		if e > epoch && (r.lsn > pgcluster.LSN(len(o.wal)) || o.wal[r.lsn-1] != r) {
			c.fail("lost: %s acknowledged commit %d at %s in epoch %d, which %s did not have when it opened epoch %d",
				n.id, r.commit, r.lsn, epoch, o.node.id, e)
		}
	}
	c.byLSN[r.lsn] = r
	r.acked = true
	c.acked = append(c.acked, r)
	if !isCoveredByFloor(c.raft.state, r) {
		c.checkCommitDurability("acknowledged", c.raft.state, r)
	}
}

// isCoveredByFloor reports whether an operation has chosen a node and set a floor (the lowest WAL position that may be
// promoted) that includes r. No node without r can then be promoted, so the model does not require K copies of r.
// Fewer copies may exist: a standby can flush r, pledge and be recloned before the old primary receives its confirmation.
func isCoveredByFloor(s failover.State, r *record) bool {
	op := s.Op
	return op != nil && (op.To != "" || len(op.Tried) > 0) && r.lsn <= s.Floor.LSN
}

// checkAcked checks that the WAL of n contains every acknowledged commit. when names the occasion, for the error.
func (c *cluster) checkAcked(when string, n *node) {
	if n == nil {
		return
	}
	data := c.dataOf(n)
	for _, r := range c.acked {
		if !data.has(r) {
			c.fail("lost: %s, %s (WAL up to %s) is missing commit %d that %s acknowledged at %d:%s in epoch %d",
				when, n.id, data.position(), r.commit, r.node, r.timeline, r.lsn, r.epoch)
			return
		}
	}
}

// onCommit checks a state that Raft has committed, and may schedule a targeted fault.
func (c *cluster) onCommit(prev, next failover.State) {
	if c.replacing != nil {
		c.checkReplacement(prev, next)
	}
	c.excuseAcceptedLoss(prev, next)
	if next.Primary.Epoch < prev.Primary.Epoch || (next.Op != nil && next.Op.Epoch <= next.Primary.Epoch) {
		c.fail("I1: the primary's epoch went from %d to %d with operation %+v, but epochs must only grow", prev.Primary.Epoch, next.Primary.Epoch, next.Op)
	}
	if prev.Op != nil && next.Op != nil && prev.Op.ID == next.Op.ID && next.Op.Epoch < prev.Op.Epoch {
		c.fail("I1: operation went back from epoch %d to %d", prev.Op.Epoch, next.Op.Epoch)
	}
	if next.IsStandbySite() {
		c.scheduleTargetedFault(prev, next)
		return
	}
	becameAsync := len(next.Epochs) > 0 && next.Sync.Durable.K == 0 && prev.Sync.Durable.K > 0
	asyncAllowed := next.Settings.Mode == failover.ModeAvailable || next.SingleNode || (prev.Op != nil && prev.Op.Forced != nil)
	if becameAsync && !asyncAllowed {
		c.fail("I5: commits became asynchronous (k = 0), although the durability mode does not allow that")
	}
	if next.Op != nil && next.Op.Phase == failover.PhasePromote && !isAlreadyChosen(prev, next.Op) {
		c.checkChoice(prev, c.nodeOf(next.Op.To), next.Op.Epoch)
		c.checkFloor(next, c.nodeOf(next.Op.To))
		c.checkChosenNotAbsent(next)
	}
	if next.Primary.Epoch > prev.Primary.Epoch {
		c.checkOpenedEpoch(prev, next)
	} else if !next.Sync.Durable.Equal(prev.Sync.Durable) {
		c.checkDurability("after a change of the sync set", next)
	}
	c.countCoverage(prev, next)
	c.checkResize(prev, next)
	c.checkRules()
	c.scheduleTargetedFault(prev, next)
}

// countCoverage updates the counters by which a test verifies that the histories (simulated runs) exercised the failover rules.
func (c *cluster) countCoverage(prev, next failover.State) {
	if next.Op != nil && prev.Op != nil && next.Op.Epoch > prev.Op.Epoch {
		c.result.Retries++
	}
	if prev.Sync.Pending != nil && next.Sync.Pending == nil && next.Op == nil {
		if next.Sync.Durable.K > prev.Sync.Durable.K {
			c.result.Raises++
		} else {
			c.result.Shrinks++
		}
	}
	if p := c.nodeOf(next.Primary.Node); p != nil && next.Primary.Access == failover.AccessOpen && p.isCurrentPrimary(next) && !p.pg.syncRequired {
		c.result.Alone++
	}
}

// isAlreadyChosen reports whether the state s had already chosen the node that op promotes, in the same epoch.
func isAlreadyChosen(s failover.State, op *failover.Operation) bool {
	return s.Op != nil && s.Op.Epoch == op.Epoch && s.Op.To == op.To && s.Op.Phase == failover.PhasePromote
}

// checkChoice checks that the node to, which is chosen for promotion, has every acknowledged commit and is not below
// the floor (I6).
func (c *cluster) checkChoice(prev failover.State, to *node, epoch uint64) {
	c.checkAcked(fmt.Sprintf("chosen for epoch %d", epoch), to)
	if o := c.epochStarts[prev.Primary.Epoch]; o != nil && c.dataOf(to).end() < prev.Floor.LSN && len(prev.Op.Tried) == 0 && epoch != c.forcedEpoch {
		c.fail("I6: %s is chosen at %s, below the floor %s", to.id, to.pg.position(), prev.Floor)
	}
}

// checkOpenedEpoch runs when the cluster state records the primary of a new epoch. It records that primary's WAL, and checks
// that no acknowledged commit is lost.
func (c *cluster) checkOpenedEpoch(prev, next failover.State) {
	n := c.nodeOf(next.Primary.Node)
	closed := next.Generation.ID != prev.Generation.ID
	c.epochStarts[next.Primary.Epoch] = &epochStart{node: n, wal: c.dataOf(n).wal, closed: closed}
	if prev.Op != nil && !closed {
		c.result.Operations[prev.Op.Kind]++
	}
	c.checkAcked(fmt.Sprintf("opening epoch %d", next.Primary.Epoch), n)
	c.checkDurability(fmt.Sprintf("opening epoch %d", next.Primary.Epoch), next)
}

// checkDurability checks that K members of the recorded sync set have every acknowledged commit. Only then does every
// possible failover quorum have the commits, and not just the quorum that this history happens to recruit.
func (c *cluster) checkDurability(when string, s failover.State) {
	for _, r := range c.acked {
		if !c.checkCommitDurability(when, s, r) {
			return
		}
	}
}

// checkCommitDurability checks that K members of the recorded sync set have r, and returns true if they do.
func (c *cluster) checkCommitDurability(when string, s failover.State, r *record) bool {
	copies := 0
	for _, id := range s.Sync.Durable.Members {
		if c.dataOf(c.nodeOf(id)).has(r) {
			copies++
		}
	}
	if copies < s.Sync.Durable.K {
		c.fail("lost: %s, only %d of %s have commit %d that %s acknowledged at %s", when, copies, s.Sync.Durable, r.commit, r.node, r.lsn)
	}
	return copies >= s.Sync.Durable.K
}

// checkOpen checks that a primary accepts clients only in an epoch that the cluster state has given to it (I2).
func (c *cluster) checkOpen(n *node, epoch uint64) {
	if o := c.epochStarts[epoch]; o == nil || o.node != n || o.closed {
		c.fail("I2: %s accepts clients in epoch %d, although the cluster state does not allow that", n.id, epoch)
	}
}

// checkRules checks I3: under every sync rule (synchronous_standby_names) that is in effect on the current primary, each commit
// quorum overlaps each failover quorum. PostgreSQL counts all walsenders that have given themselves a priority, whichever rule
// they loaded, and each walsender applies its own k. An operation closes the primary only to new sessions, so the check applies
// until the next primary accepts clients.
func (c *cluster) checkRules() {
	s := c.raft.state
	n := c.nodeOf(s.Primary.Node)
	if n == nil || !n.isCurrentPrimary(s) {
		return
	}
	p := &n.pg
	if !p.syncRequired {
		c.checkRule(n, "in effect", pgcluster.SyncSet{})
		return
	}
	c.checkRule(n, "in effect", p.loaded)
	counting := pgcluster.SyncSet{K: p.loaded.K}
	for _, l := range p.senders {
		if l.rule.Has(l.down.id) && l.rule.K > 0 {
			counting = counting.With(l.down.id)
			counting.K = min(max(counting.K, 1), l.rule.K)
		}
	}
	if len(counting.Members) > 0 {
		c.checkRule(n, "in its walsenders", counting)
	}
}

// isCurrentPrimary reports whether n runs as the primary of the latest epoch for which s records a primary.
func (n *node) isCurrentPrimary(s failover.State) bool {
	return n.led == s.Primary.Epoch && n.pg.running() && !n.pg.standby
}

// checkRule checks that every failover quorum overlaps every K members of the applied rule. It also allows an applied
// K = 0 only while Raft records K = 0 (I5). location says where the rule applies, for the error.
func (c *cluster) checkRule(n *node, location string, applied pgcluster.SyncSet) {
	durable := c.raft.state.Sync.Durable
	if durable.K == 0 {
		return
	}
	union := durable
	for _, id := range applied.Members {
		union = union.With(id)
	}
	if applied.K+durable.Quorum() <= len(union.Members) || (!durable.Contains(applied) && !applied.Contains(durable)) {
		c.fail("I3: %s has the sync rule %s %s, while a failover recruits %d of %s", n.id, applied, location, durable.Quorum(), durable)
	}
}

// checkPledge checks I4: a node that has pledged to an epoch receives no WAL from the primary of an earlier epoch.
func (c *cluster) checkPledge(l *link, b batch) {
	if !b.cascaded && !l.crossesSites() && b.epoch < l.down.detached {
		c.fail("I4: %s streams from %s of epoch %d, although it has pledged to epoch %d", l.down.id, l.up.id, b.epoch, l.down.detached)
	}
}

// checkPrefix checks that a standby's WAL is a true prefix of its primary's WAL. PostgreSQL cannot detect different
// records at the same timeline and LSN.
func (c *cluster) checkPrefix(l *link) {
	isOrdered := l.crossesSites() || l.up.isRelay() || !l.up.pg.standby && l.down.followed == l.up.led
	if !isOrdered {
		return // The standby is not following its order, and the controller will repeat the order.
	}
	for i, r := range l.down.pg.wal[:min(len(l.down.pg.wal), len(l.up.pg.wal))] {
		if l.up.pg.wal[i] != r {
			c.fail("diverged: %s streams from %s at %s, but they differ from record %d on (%s of epoch %d, %s of epoch %d)",
				l.down.id, l.up.id, l.down.pg.position(), i+1, r.node, r.epoch, l.up.pg.wal[i].node, l.up.pg.wal[i].epoch)
			return
		}
	}
}

// isRecovered reports whether the faults have ended, the cluster accepts writes, and every node is back in its role.
func (c *cluster) isRecovered() bool { return c.faultsEnded && c.recoveryBlocker() == "" }

// recoveryBlocker describes why the cluster has not recovered yet, or returns "".
func (c *cluster) recoveryBlocker() string {
	s := c.raft.state
	p := c.nodeOf(s.Primary.Node)
	switch {
	case s.Op != nil || p == nil || s.Primary.Access != failover.AccessOpen:
		return describeState(s)
	case p.pg.open != s.Primary.Epoch:
		return fmt.Sprintf("the primary %s does not accept clients", p.id)
	case len(c.acked) < c.ackedAtHeal+10:
		return "fewer than 10 commits were acknowledged after the last fault"
	case s.Sync.Pending != nil || s.Sync.Durable.K != s.K() || !c.isSyncSetComplete(s):
		return fmt.Sprintf("sync set is %d of %v, pending %v, want k = %d", s.Sync.Durable.K, s.Sync.Durable.Members, s.Sync.Pending, s.K())
	case c.findDisconnected(s) != "":
		return string(c.findDisconnected(s)) + " receives nothing from the primary"
	case len(s.Absent) > 0:
		return fmt.Sprintf("nodes are out of service: %v", s.Absent)
	case slices.ContainsFunc(s.Members, func(m pgcluster.Member) bool { return m.Leaving }):
		return "the removal of a member has not finished"
	case c.describeWrongVoter(s) != "":
		return c.describeWrongVoter(s)
	case describeTrialMismatch(s) != "":
		return describeTrialMismatch(s)
	}
	return describeUnfinished(s)
}

// findDisconnected returns a member that should stream from the primary or the relay but does not, or "".
func (c *cluster) findDisconnected(s failover.State) pgcluster.NodeID {
	for _, m := range s.Members {
		n := c.nodeOf(m.ID)
		if m.ID == s.Upstream() || !m.Data() || m.Leaving || !n.alive() {
			continue
		}
		if l := n.pg.receiver; l == nil || l.senderGone || l.up.id != s.Upstream() || n.followed != s.Primary.Epoch {
			return m.ID
		}
	}
	return ""
}

// isSyncSetComplete reports whether the sync set has every eligible standby, but fewer than k from the primary's zone if other
// zones suffice. With asynchronous commits (k = 0), the set may contain any number of standbys from the primary's zone.
func (c *cluster) isSyncSetComplete(s failover.State) bool {
	p, _ := s.Member(s.Primary.Node)
	sameZone, otherZones := 0, 0
	for _, m := range s.Members {
		switch {
		case m.ID == p.ID || m.Witness || m.NoSync || m.Leaving:
		case m.Zone != "" && m.Zone == p.Zone:
			sameZone++
		default:
			otherZones++
		}
	}
	size, k := len(s.Sync.Durable.Members), s.K()
	switch {
	case k == 0:
		return otherZones <= size && size <= sameZone+otherZones
	case otherZones < k:
		return size == max(sameZone+otherZones, k) // A former primary with the tag nosync stays if commits need it.
	default:
		return size == otherZones+min(sameZone, k-1)
	}
}

// describeState formats a state as one line of the trace.
func describeState(s failover.State) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s e%d %s sync=%s floor=%s", s.Primary.Node, s.Primary.Epoch, s.Primary.Access, s.Sync.Durable, s.Floor)
	if site := s.Site; site != nil {
		fmt.Fprintf(&b, " [%s term=%d relay=%s source=%v handover=%v min=%d unfenced=%t]", site.Role, site.Term, site.Relay, site.Source, site.Handover, site.MinTimeline, site.Unfenced)
	}
	if s.Sync.Pending != nil {
		fmt.Fprintf(&b, " pending=%s mark=%s", s.Sync.Pending, s.Sync.Mark)
	}
	if op := s.Op; op != nil {
		fmt.Fprintf(&b, " | %s %d e%d %s from=%s to=%s in_place=%t sync=%s tried=%v: %s",
			op.Kind, op.ID, op.Epoch, op.Phase, op.From, op.To, op.InPlace, op.Sync, slices.Clone(op.Tried), op.Reason)
	}
	if up := s.Upgrade; up != nil {
		fmt.Fprintf(&b, " | %s, generation %d, keeper %s, holders %v: %s", up.Stage, s.Generation.ID, up.Keeper, up.Holders, up.Reason)
	}
	if s.Backups != nil && s.Backups.Job != nil {
		fmt.Fprintf(&b, " | job %d (%s) on %s", s.Backups.Job.ID, s.Backups.Job.Kind, s.Backups.Job.Node)
	}
	return b.String()
}
