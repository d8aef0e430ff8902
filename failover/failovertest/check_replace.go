package failovertest

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// dataOf returns a node's effective data. Each major upgrade or rollback creates a new generation of the data. Between
// the commit of a generation and the node's next order, the effective data is the data that the node is about to install.
func (c *cluster) dataOf(n *node) *postgres {
	s := &c.raft.state
	switch g := s.Generation; {
	case g.ID <= n.files.generation.ID:
		return &n.pg
	case n.files.ready == g.ID && n.files.nextData != nil && slices.Contains(s.Upgrade.Holders, n.id):
		return n.files.nextData
	case n.pg.systemID == s.SystemID:
		return &n.pg
	}
	return &postgres{}
}

// checkReplacement checks that a restore, an upgrade or a rollback loses no commit that it must keep (invariants I9 to
// I11 of package failover). It runs before the other checks, because a restore changes which commits must exist.
func (c *cluster) checkReplacement(prev, next failover.State) {
	switch {
	case next.Restored != prev.Restored:
		c.checkCommit(prev, next)
		c.discardAfterTarget(prev, next)
	case next.Generation.ID != prev.Generation.ID:
		c.checkCommit(prev, next)
		clear(c.replacing.archive)
		c.replacing.firstLSN = next.Floor.LSN
	case next.Primary.Epoch > prev.Primary.Epoch:
		c.checkRestored(prev, c.nodeOf(next.Primary.Node))
	}
	c.checkWALLevel(next)
	c.countMilestones(prev, next)
	c.scheduleReplacementFault(prev, next)
}

// checkCommit runs at the point of no return of a restore, an upgrade or a rollback. The old primary must be unable to accept
// writes (I11), and the new primary must be a member that the operator allows to be promoted.
func (c *cluster) checkCommit(prev, next failover.State) {
	op, old := prev.Op, c.nodeOf(prev.Primary.Node)
	if p := &old.pg; p.alive() && !p.standby && p.stopping == 0 && !p.locked {
		c.fail("I11: the %s is committed while the old primary %s accepts writes", op.Kind, old.id)
	}
	if m, member := next.Member(op.To); !member || m.NoFailover {
		c.fail("operator: the %s makes %s primary, although the node is not a member or is tagged nofailover", op.Kind, op.To)
	}
	c.checkChosenNotAbsent(next)
	if last := c.replacing.last; last != "" {
		c.reachMilestone(fmt.Sprintf("%s after %s", op.Kind, last))
	}
	c.replacing.closed, c.replacing.last = prev.Primary.Epoch, op.Kind
}

// isReplaced reports whether the acknowledgement of commit r, which n gave as the primary of epoch, belongs to an epoch before the
// latest restore. The checks ignore such an acknowledgement, because a deposed primary may learn late that a standby has flushed a
// commit. isReplaced records a violation of I11 if epoch is the one that the latest restore, upgrade or rollback ended.
func (c *cluster) isReplaced(n *node, epoch uint64, r *record) bool {
	if c.replacing == nil {
		return false
	}
	if epoch == c.replacing.closed {
		c.fail("I11: %s acknowledged commit %d in epoch %d, after the data of that epoch was replaced", n.id, r.commit, epoch)
	}
	return epoch < c.raft.state.Restored
}

// discardAfterTarget makes the commits up to the restore's target the ones that must exist, and all
// other acknowledged commits the ones that must not exist.
func (c *cluster) discardAfterTarget(prev, next failover.State) {
	r := c.replacing
	i := slices.IndexFunc(next.Backups.Runs, func(run failover.BackupRun) bool { return run.ID == prev.Op.Copy })
	target := r.recoverTo(next.Backups.Runs[i].Target)
	if slices.ContainsFunc(r.discarded, target.has) {
		c.reachMilestone("restore to an abandoned timeline")
	}
	r.target, r.discarded = target.wal, slices.DeleteFunc(slices.Concat(r.discarded, c.acked), target.has)
	c.acked = slices.DeleteFunc(slices.Clone(target.wal), func(r *record) bool { return !r.acked })
	c.ackedAtHeal = len(c.acked)
	clear(c.byLSN)
	for _, commit := range c.acked {
		c.byLSN[commit.lsn] = commit
	}
}

// checkRestored checks I10 whenever an epoch starts: no discarded commit returns, and a restored primary starts with
// exactly the commits up to the restore's target.
func (c *cluster) checkRestored(prev failover.State, n *node) {
	r, p := c.replacing, &n.pg
	if i := slices.IndexFunc(r.discarded, p.has); i >= 0 {
		c.fail("I10: %s opens with commit %d, which a restore discarded", n.id, r.discarded[i].commit)
	}
	if prev.Op == nil || prev.Op.Kind != failover.KindRestore {
		return
	}
	end := len(r.target)
	if len(p.wal) < end || !slices.Equal(p.wal[:end], r.target) || slices.ContainsFunc(p.wal[end:], func(r *record) bool { return r.commit != 0 }) {
		c.fail("I10: %s opens at %s with commits that differ from the commits up to the restore target %s", n.id, p.position(), pgcluster.LSN(end))
	}
}

// checkWALLevel requires wal_level = logical for exactly as long as a rollback may need it.
func (c *cluster) checkWALLevel(s failover.State) {
	if s.Upgrade == nil {
		return
	}
	want := ""
	switch s.Upgrade.Stage {
	case failover.StageUpgrading, failover.StageUpgraded, failover.StageFinishing:
		want = "logical"
	case failover.StageUndoing:
		if !s.Generation.Undoes {
			want = "logical"
		}
	case failover.StageGivenUp, failover.StageUndone, failover.StageFinished:
	}
	if s.Upgrade.Keeper == "" { // A single node has no rollback replication.
		want = ""
	}
	if got := s.Settings.Postgres["wal_level"]; got != want {
		c.fail("I9: wal_level is %q in stage %q, want %q", got, s.Upgrade.Stage, want)
	}
}

// describeUnfinished names the part of a restore or upgrade that has not ended, or returns "".
func describeUnfinished(s failover.State) string {
	if b := s.Backups; b != nil && b.Job != nil && b.Job.Kind == pgcluster.JobRestore {
		return fmt.Sprintf("restore job %d on %s has not ended", b.Job.ID, b.Job.Node)
	}
	up := s.Upgrade
	if up != nil && (s.PlannedPause() != 0 || s.Generation.Fresh || up.Stage == failover.StageFinishing) {
		return fmt.Sprintf("the upgrade is still in stage %q", up.Stage)
	}
	return ""
}

// reachMilestone counts a notable situation in Result.Milestones. Tests look the names up.
func (c *cluster) reachMilestone(name string) { c.result.Milestones[name]++ }

// countMilestones records the phases that an operation enters, and how the operation ends.
func (c *cluster) countMilestones(prev, next failover.State) {
	prevOp, op := prev.Op, next.Op
	if op != nil && replacesData(op.Kind) && (prevOp == nil || prevOp.Phase != op.Phase) {
		c.reachMilestone(fmt.Sprintf("%s in phase %s", op.Kind, op.Phase))
	}
	if up := next.Upgrade; up != nil && (prev.Upgrade == nil || prev.Upgrade.Stage != up.Stage) {
		c.reachMilestone("stage " + string(up.Stage))
	}
	if prevOp == nil || !replacesData(prevOp.Kind) {
		return
	}
	switch same := op != nil && op.Kind == prevOp.Kind; {
	case same && prevOp.Kind == failover.KindRestore && op.Epoch > prevOp.Epoch:
		c.reachMilestone("restore restarted its primary")
	case same:
	case next.Primary.Epoch > prev.Primary.Epoch:
		c.reachMilestone(fmt.Sprintf("%s opened", prevOp.Kind))
	case prev.Generation.Fresh:
		c.reachMilestone(fmt.Sprintf("%s failed over after its commit", prevOp.Kind))
	default:
		c.reachMilestone(fmt.Sprintf("%s abandoned in phase %s", prevOp.Kind, prevOp.Phase))
	}
}
