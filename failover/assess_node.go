package failover

import (
	"math"
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// nodeStatus returns the status of node id according to its last report, however old. Unknown values are -1.
func (d *assessment) nodeStatus(id pgcluster.NodeID) NodeStatus {
	o, seen := d.v.Reports[id]
	m, _ := d.s.Member(id)
	n := NodeStatus{ID: id, Role: pgcluster.RoleNone, Gap: -1, Lag: -1, Age: -1, Sync: SyncAsync, State: StateSilent}
	if sync := d.s.Sync.target(); sync.Has(id) && (sync.K > 0 || !d.s.SingleNode) {
		n.Sync = SyncMember
	}
	if a, absent := d.s.Absent[id]; absent {
		n.Absent = &a
		n.Released = d.isReleased(id, a)
	}
	notes := explain.Remarks{Leaving: m.Leaving, Zone: m.Zone, Delay: m.Delay}
	if n.Absent != nil {
		notes.Absence = n.Absent
	}
	if !seen {
		n.Notes = explain.Notes(notes, o.Report)
		return n
	}
	r := o.Report
	n.Role, n.Timeline, n.LSN, n.Age = r.Role, r.Position.Timeline, r.Position.LSN, d.v.Now-o.At
	n.Endpoints = r.Endpoints
	if !r.Order.Done && r.Order.Kind != "" {
		n.Doing = &r.Order
	}
	if refusesForDisk(r) {
		n.Refusal = r.WriteRefused.Error
	}
	n.Remedy, n.Installed = explain.Remedy(r), r.Installed
	if r.Running() {
		n.Version = r.Version
	}
	n.LeaseLeft = max(0, r.LeaseLeft-n.Age)
	primary := d.v.Reports[d.s.Upstream()].Report
	if id == d.s.Upstream() {
		n.Sync, n.Gap, n.Lag = SyncNone, 0, 0
	} else if r.PositionKnown && primary.PositionKnown {
		gap := max(primary.Position.LSN, r.Position.LSN) - r.Position.LSN
		n.Gap = int64(min(gap, math.MaxInt64))
	}
	if s, ok := primary.Sender(id); ok {
		n.Lag = s.ReplayLag
	}
	if n.Age < d.p.Silence {
		n.State = d.nodeState(r, primary)
	}
	if up, ok := d.v.report(d.s.Primary.Node, d.p); ok {
		n.Spare = d.isZoneSpare(up, id)
	}
	if m.Witness {
		n.Sync = SyncNone
	}
	notes.Spare = n.Spare
	n.Notes = explain.Notes(notes, r)
	return n
}

// isZoneSpare reports whether node id stays out of the sync set only because it is in the same zone as the primary.
func (d *assessment) isZoneSpare(primary pgcluster.Report, id pgcluster.NodeID) bool {
	outsideSyncSet := id != primary.Node && !d.s.Sync.target().Has(id)
	return outsideSyncSet && d.s.mayJoinSyncSet(id) && d.isCaughtUp(primary, id) && !d.zoneHasRoom(primary, id)
}

// nodeState summarizes the recent report r in one word. The argument primary is the primary's last report.
func (d *assessment) nodeState(r, primary pgcluster.Report) NodeState {
	m, _ := d.s.Member(r.Node)
	switch {
	case m.Witness:
		return StateWitness
	case r.Role == pgcluster.RoleNone:
		return StateEmpty
	case !r.Running():
		return string(r.Process)
	case r.Role == pgcluster.RolePrimary && r.Node == d.s.Primary.Node && d.s.Primary.Access == AccessOpen && r.Open == d.s.Primary.Epoch:
		return StateOpen
	case r.Role == pgcluster.RolePrimary:
		return StateClosed
	}
	if s, ok := primary.Sender(r.Node); ok && s.Streaming && r.Receiver.Streaming {
		return StateStreaming
	}
	if _, ok := d.v.report(d.s.Upstream(), d.p); (!ok || r.Node == primary.Node) && r.Receiver.Streaming {
		return StateStreaming // The primary is unreachable or in the other site, so trust the standby's own report.
	}
	if r.Delaying {
		return explain.StateDelayed
	}
	return StateCutOff
}

// refusesConnections reports whether PostgreSQL on node id accepts no connections, according to a recent report.
func (d *assessment) refusesConnections(id pgcluster.NodeID) bool {
	r, ok := d.v.report(id, d.p)
	return ok && r.ConnectStalled >= d.p.Refused
}

// slotsAtRisk returns the logical slots that could be lost with r's node, because there is no failover candidate or some
// candidate has no copy of them.
func (d *assessment) slotsAtRisk(r pgcluster.Report) []string {
	var candidates []pgcluster.Report
	for _, m := range d.s.dataMembers() {
		if f, ok := d.v.standby(m.ID, d.p); ok && m.ID != r.Node && !d.s.notPromotable(m.ID) {
			candidates = append(candidates, f)
		}
	}
	return slices.DeleteFunc(slices.Clone(r.LogicalSlots), func(slot string) bool {
		hasNoCopy := func(f pgcluster.Report) bool { return !slices.Contains(f.CopiedSlots, slot) }
		return len(candidates) > 0 && !slices.ContainsFunc(candidates, hasNoCopy)
	})
}
