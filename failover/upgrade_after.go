package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// reconcile advances the upgrade work that runs while a primary is open: preparing a rollback and finishing the
// upgrade.
func (u upgrader) reconcile() {
	d, up := u.d, u.d.s.Upgrade
	r, ok := d.v.report(d.s.Primary.Node, d.p)
	if up == nil || d.s.Op != nil || !ok || !r.Running() {
		return
	}
	up.Rough = up.Rough && r.Upgrade.Analyzed != d.s.Generation.ID
	switch {
	case up.Stage == StageUndoing:
		u.prepareUndo(r)
	case up.Stage == StageFinishing && r.Upgrade.Unpublished == d.s.Generation.ID && r.LogicalSlotsIn == d.s.Primary.Epoch:
		u.finish(r)
	}
}

// finish restores the earlier wal_level and ends the upgrade, once no node has a slot that would prevent a start with
// that level.
func (u upgrader) finish(primary pgcluster.Report) {
	d, up := u.d, u.d.s.Upgrade
	if len(primary.LogicalSlots) > 0 {
		up.Level = nil // Users have created logical slots, so wal_level must stay logical.
	}
	for _, m := range d.s.dataMembers() {
		r, ok := d.v.report(m.ID, d.p)
		if up.Level != nil && ok && r.OwnSlots {
			up.Level = nil
		}
		if up.Level != nil && (!ok || r.FailoverSlots) {
			return
		}
	}
	u.restoreWALLevel()
	u.setStage(StageFinished)
}

// prepareUndo starts the rollback operation once the old version has nearly caught up on enough nodes.
func (u upgrader) prepareUndo(primary pgcluster.Report) {
	d, up := u.d, u.d.s.Upgrade
	if why := u.explainImpossibleUndo(); why != "" {
		u.abort(why)
		return
	}
	var ready []pgcluster.NodeID
	waits := refuseBusy(&d.evaluator) != ""
	for _, m := range d.s.dataMembers() {
		r, ok := d.v.report(m.ID, d.p)
		switch way := r.Upgrade.WayBack; {
		case m.ID == up.Keeper && way != nil && way.Undo == up.Undo && way.Broken != "":
			u.abort(describeRollbackLoss(*way))
			return
		case m.ID != up.Keeper && (d.v.silentFor(m.ID) >= d.p.Silence || d.s.isAbsent(m.ID) || m.Delay > 0):
		case !ok || way == nil || way.Undo != up.Undo:
			waits = true
		case way.Follows && way.Behind <= uint64(d.p.MaxGap):
			ready = append(ready, m.ID)
		case way.Trouble == "" || m.ID == up.Keeper:
			waits = true
		}
	}
	others := slices.DeleteFunc(ready, func(id pgcluster.NodeID) bool { return id == up.Keeper })
	if waits || d.s.notPromotable(up.Keeper) || !u.hasEnoughStandbys(others) {
		return
	}
	d.orders, up.End = nil, pgcluster.Position{}
	d.beginOperation(Operation{
		Kind: KindUndo, From: primary.Node, To: up.Keeper, Todo: others, Reason: fmt.Sprintf("from PostgreSQL %d back to %d", up.To, up.From),
	}, PhaseSeal)
	u.closePrimary()
	d.v.PhaseSince = d.v.Now
	u.step()
}

// divergedText is why no undo is possible once Upgrade.Diverged is set.
const divergedText = "after the failover with data loss, the old version may have discarded writes and may lack later writes"

// noteDivergence makes an undo impossible after a failover that discards WAL. The old version may have
// applied that WAL already. Its subscription would then skip the new primary's commits at the same LSNs,
// and PostgreSQL would report no error.
func noteDivergence(s *State) {
	if s.Generation.Keeper != "" && !s.Generation.Fresh {
		s.Upgrade.Diverged, s.Upgrade.Reason = true, divergedText
	}
}

// explainImpossibleUndo says why waiting will not let a requested undo start, or returns "".
func (u upgrader) explainImpossibleUndo() string {
	s := u.d.s
	if s.Upgrade.Diverged {
		return divergedText
	}
	if why := explainIneligible(s, s.Upgrade.Keeper); why != "" {
		return fmt.Sprintf("%s has the old version and cannot become primary, because it %s", s.Upgrade.Keeper, why)
	}
	others := 0
	for _, m := range s.Members {
		if m.ID != s.Upgrade.Keeper && canBeSync(m) {
			others++
		}
	}
	if others < u.syncRuleFor(nil).K || s.K() == 0 {
		return "too few nodes can be synchronous standbys: add a node or remove a nosync tag, then undo again"
	}
	return ""
}

// describeRollbackLoss describes the writes that a rollback would lose, and why.
func describeRollbackLoss(way pgcluster.WayBack) string {
	if way.Lost < 0 {
		return "all that was written since the upgrade may be lost: " + way.Broken
	}
	return fmt.Sprintf("writes to up to %d rows would be lost: %s", way.Lost, way.Broken)
}
