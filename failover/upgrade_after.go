package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// tend does what is left to do while a primary is open.
func (u upgrader) tend() {
	d, up := u.d, u.d.s.Upgrade
	r, ok := d.v.report(d.s.Primary.Node, d.p)
	if up == nil || d.s.Op != nil || !ok || !r.Running() {
		return
	}
	up.Rough = up.Rough && r.Upgrade.Analyzed != d.s.Generation.ID
	switch {
	case up.Stage == StageUndoing:
		u.getReadyToUndo(r)
	case up.Stage == StageFinishing && r.Upgrade.Unpublished == d.s.Generation.ID && r.LogicalSlotsIn == d.s.Primary.Epoch:
		u.finish(r)
	}
}

// finish takes wal_level back once no node has a slot that would keep it from starting with that.
func (u upgrader) finish(primary pgcluster.Report) {
	d, up := u.d, u.d.s.Upgrade
	if len(primary.LogicalSlots) > 0 {
		up.Level = nil // people have come to use it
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
	u.restoreLevel()
	u.reach(StageFinished)
}

// getReadyToUndo begins the operation once the old version is close behind, on enough nodes.
func (u upgrader) getReadyToUndo(primary pgcluster.Report) {
	d, up := u.d, u.d.s.Upgrade
	var ready []pgcluster.NodeID
	waits := refuseBusy(&d.succession) != ""
	for _, m := range d.s.dataMembers() {
		r, ok := d.v.report(m.ID, d.p)
		switch way := r.Upgrade.WayBack; {
		case m.ID == up.Keeper && way != nil && way.Undo == up.Undo && way.Broken != "":
			u.giveUp(lossText(*way))
			return
		case m.ID != up.Keeper && (d.v.silentFor(m.ID) >= d.p.Silence || d.s.absent(m.ID) || m.Delay > 0):
		case !ok || way == nil || way.Undo != up.Undo:
			waits = true
		case way.Follows && way.Behind <= uint64(d.p.MaxGap):
			ready = append(ready, m.ID)
		case way.Trouble == "" || m.ID == up.Keeper:
			waits = true
		}
	}
	others := slices.DeleteFunc(ready, func(id pgcluster.NodeID) bool { return id == up.Keeper })
	if waits || d.s.notPromotable(up.Keeper) || !u.enough(others) {
		return
	}
	d.orders, up.End = nil, pgcluster.Position{}
	d.begin(Operation{
		Kind: KindUndo, From: primary.Node, To: up.Keeper, Todo: others, Reason: fmt.Sprintf("from PostgreSQL %d back to %d", up.To, up.From),
	}, PhaseSeal)
	u.close()
	d.v.PhaseSince = d.v.Now
	u.step()
}

// lossText says why the way back cannot be taken.
func lossText(way pgcluster.WayBack) string {
	if way.Lost < 0 {
		return "all that was written since the upgrade may be lost: " + way.Broken
	}
	return fmt.Sprintf("writes to up to %d rows would be lost: %s", way.Lost, way.Broken)
}
