package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// reconcile advances the upgrade work that runs while the primary accepts clients: preparing a rollback and finishing
// the upgrade.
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

// finish restores the earlier wal_level (Upgrade.Level) and ends the upgrade. PostgreSQL cannot start with a lower level while
// it has a logical replication slot, so finish first waits until every data node is reachable and no longer synchronizes such
// slots (Report.FailoverSlots). If users have their own logical slots on any node, the upgrade ends and wal_level stays logical.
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

// prepareUndo starts the rollback operation once the old version has nearly caught up on enough nodes. Upgrade.Keeper is
// the node that keeps the old version, and each report's WayBack is the status of the replication into the old version.
func (u upgrader) prepareUndo(primary pgcluster.Report) {
	d, up := u.d, u.d.s.Upgrade
	if why := u.explainImpossibleUndo(); why != "" {
		u.abort(why)
		return
	}
	var ready []pgcluster.NodeID
	mustWait := refuseBusy(&d.evaluator) != ""
	for _, m := range d.s.dataMembers() {
		r, ok := d.v.report(m.ID, d.p)
		switch rollback := r.Upgrade.WayBack; {
		case m.ID == up.Keeper && rollback != nil && rollback.Undo == up.Undo && rollback.Broken != "":
			u.abort(describeRollbackLoss(*rollback))
			return
		case m.ID != up.Keeper && (d.v.timeSinceReport(m.ID) >= d.p.Silence || d.s.isAbsent(m.ID) || m.Delay > 0):
		case !ok || rollback == nil || rollback.Undo != up.Undo:
			mustWait = true
		case rollback.Follows && rollback.Behind <= uint64(d.p.MaxGap):
			ready = append(ready, m.ID)
		case rollback.Trouble == "" || m.ID == up.Keeper:
			mustWait = true
		}
	}
	others := slices.DeleteFunc(ready, func(id pgcluster.NodeID) bool { return id == up.Keeper })
	if mustWait || d.s.notPromotable(up.Keeper) || !u.hasEnoughStandbys(others) {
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

// divergedText is the reason why no rollback is possible once Upgrade.Diverged is set.
const divergedText = "after the failover with data loss, the old version may have discarded writes and may lack later writes"

// noteDivergence makes a rollback impossible after a failover that discards WAL. The old version may have
// applied that WAL already. Its subscription would then skip the new primary's commits at the same LSNs,
// and PostgreSQL would report no error.
func noteDivergence(s *State) {
	if s.Generation.Keeper != "" && !s.Generation.Fresh {
		s.Upgrade.Diverged, s.Upgrade.Reason = true, divergedText
	}
}

// explainImpossibleUndo returns the reason why a requested rollback can never start, or "".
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
		return "too few nodes can be synchronous standbys: add a node or remove a nosync tag, then run pgctl upgrade --undo again"
	}
	return ""
}

// describeRollbackLoss describes the writes that a rollback would lose, and why.
func describeRollbackLoss(rollback pgcluster.WayBack) string {
	if rollback.Lost < 0 {
		return "all writes since the upgrade may be lost: " + rollback.Broken
	}
	return fmt.Sprintf("writes to up to %d rows would be lost: %s", rollback.Lost, rollback.Broken)
}
