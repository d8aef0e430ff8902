package failover

import (
	"math"

	"github.com/xpd-platform/xpd/pgcluster"
)

// reconcileStandbys orders every other data node to follow the primary, whose report is up. For the duration
// Policy.Settled after an operation, stopped nodes get no order if enough other standbys stream to confirm commits. A stopped
// node may need a rewind, which forces a checkpoint, or a clone, which reads all data. Either would slow the new primary just
// when it serves the client requests that queued up while writes were blocked.
func (d *reconciler) reconcileStandbys(up pgcluster.Report) {
	sync := d.s.Sync.target()
	deferStopped := d.v.Now-d.v.PhaseSince < d.p.Settled && sync.K > 0 && countStreaming(up, sync) >= sync.K
	for _, m := range d.s.dataMembers() {
		if r, ok := d.v.report(m.ID, d.p); ok && m.ID != up.Node && (!deferStopped || r.Running()) {
			d.follow(r, up)
		}
	}
}

// followNewPrimary orders the other nodes to follow the new primary, whose report is up, before that primary accepts
// clients. If enough standbys run to confirm the primary's first commit (the barrier), two kinds of node get no order during the
// first Policy.RecruitWait of the phase:
//   - Stopped nodes, because a rewind or a clone would load the primary's disk.
//   - Standbys that were already ordered to follow this primary, because an order with the new timeline would make them start over.
func (d *reconciler) followNewPrimary(up pgcluster.Report) {
	running := 0
	for _, m := range d.s.dataMembers() {
		if _, ok := d.v.standby(m.ID, d.p); ok && m.ID != up.Node && d.s.mayJoinSyncSet(m.ID) {
			running++
		}
	}
	includeStopped := running < d.nextK() || d.v.Now-d.v.PhaseSince >= d.p.RecruitWait
	for _, m := range d.s.dataMembers() {
		if shouldDeferClone(&d.snapshot, m.ID) {
			continue
		}
		if r, ok := d.v.report(m.ID, d.p); ok && m.ID != up.Node && (includeStopped || (r.Running() && !d.isRepointed(r, up))) {
			d.follow(r, up)
		}
	}
}

// isRepointed reports whether the running standby r was ordered in this epoch to follow the upstream node, whose report is up.
func (d *snapshot) isRepointed(r, up pgcluster.Report) bool {
	o := r.Order
	ordered := o.Kind == pgcluster.OrderFollow && o.Stamp.Epoch == d.epoch() && o.Upstream == up.Node
	return ordered && r.Running() && r.Role == pgcluster.RoleStandby
}

// follow orders r's node to stream from the upstream node, whose report is up, unless the node has already accepted the same
// order. The order includes a reclone if necessary. A node whose WAL is uncertain is first ordered to pledge, and an absent
// node gets the order of orderAbsent instead.
func (d *reconciler) follow(r, up pgcluster.Report) {
	if d.orderAbsent(r) {
		return
	}
	// A node without data may need a reclone too, because a clone from an epoch that never opened (whose primary never
	// accepted clients) may finish at any moment.
	old := predatesRestore(d.s, r)
	reclone := old || (lastEpoch(r) != d.epoch() && d.hasUnopenedWAL(r) && !d.sharesHistory(r))
	if d.s.mayInstallNewData(r) && d.epoch() == d.s.Generation.Epoch+1 {
		// The report still describes the data from before the upgrade or rollback. This order makes the node install the new
		// data that it has built, so the node needs no clone.
		old, reclone = false, false
	}
	if d.mayHaveJoinedUnopened(r) || (!reclone && d.isPositionUncertain(r)) {
		d.order(pgcluster.Order{Node: r.Node, Kind: pgcluster.OrderRecruit})
		return
	}
	recloneRequest, recloneOrdered := d.recloneFor(r)
	next := d.presetSync(r.Node)
	sameUpstream := r.Order.Kind == pgcluster.OrderFollow && r.Order.Stamp.Epoch == d.epoch() && r.Order.Upstream == up.Node
	sameOrder := sameUpstream && r.Order.Timeline == up.Lineage.Current() && r.Order.Reclone == reclone && r.Order.Sync == next.Names()
	// A crashed server stays down until its agent receives the order again.
	if r.Process == pgcluster.ProcessCrashed || !sameOrder || !recloneOrdered {
		d.order(pgcluster.Order{
			Node: r.Node, Kind: pgcluster.OrderFollow, Upstream: up.Node, Lineage: up.Lineage, Reclone: reclone,
			Clone: recloneRequest.ID, Discard: recloneRequest.Discard, Void: recloneRequest.Cancelled, Sync: next, Superseded: old,
			Forks: d.s.listForksFor(r),
		})
	}
}

// epoch returns the epoch for new orders: the epoch of the primary that the running operation will start, or the current
// primary's epoch if no operation has started to replace the primary.
func (d *snapshot) epoch() uint64 {
	if op := d.s.Op; op != nil && op.Phase != PhasePrepare && op.Phase != PhaseCheckpoint && op.Phase != PhaseRestart {
		return op.Epoch
	}
	return d.s.Primary.Epoch
}

// lastEpoch returns the last epoch that wrote to a node's WAL, with the node as primary (Led) or as standby (Followed).
// It returns 0 if the node has neither led nor followed with its current data, as directly after a clone.
func lastEpoch(r pgcluster.Report) uint64 { return max(r.Led, r.Followed) }

// hasUnopenedWAL reports whether a node may hold WAL that an unopened epoch, whose primary never accepted clients, wrote on a
// new timeline. Another promotion from the same point reuses the timeline number, so WAL positions cannot reveal the
// divergence. Such a node is recloned.
func (d *snapshot) hasUnopenedWAL(r pgcluster.Report) bool {
	epoch := lastEpoch(r)
	if epoch == 0 || d.s.wasOpened(epoch) {
		return false
	}
	return promotionPending(r) || !r.PositionKnown || r.Position.Timeline > d.s.timelineBefore(epoch)
}

// promotionPending reports whether a standby was ordered to become primary and may yet be promoted.
func promotionPending(r pgcluster.Report) bool {
	return r.Role == pgcluster.RoleStandby && r.Led > r.Followed
}

// isPositionUncertain reports whether a standby may still write WAL from an epoch that never opened, as a hung server
// can when it resumes. A pledge (the node's durable promise to reject older epochs) guarantees that no WAL follows the
// reported position. A node with a follow order of this epoch has pledged earlier, and withdraws the pledge when it
// starts to follow.
func (d *snapshot) isPositionUncertain(r pgcluster.Report) bool {
	epoch := lastEpoch(r)
	ordered := r.Order.Kind == pgcluster.OrderFollow && r.Order.Stamp.Epoch == d.epoch()
	followedUnopened := r.Role == pgcluster.RoleStandby && epoch != 0 && epoch != d.epoch() && !d.s.wasOpened(epoch)
	return followedUnopened && r.Recruited != d.epoch() && !ordered
}

// baseOf returns the epoch and the timeline from which the WAL of node to, the future primary, descends. It returns
// the zero Base if the node is unreachable. If the node is already a primary, the timeline is math.MaxUint32, so that
// sharesHistory accepts every timeline of that epoch.
func (d *snapshot) baseOf(to pgcluster.NodeID) Base {
	r, ok := d.v.report(to, d.p)
	switch {
	case !ok:
		return Base{}
	case r.Role == pgcluster.RolePrimary:
		return Base{Epoch: lastEpoch(r), Timeline: math.MaxUint32} // The node restarts in place, without a new timeline.
	}
	return Base{Epoch: lastEpoch(r), Timeline: r.Position.Timeline}
}

// sharesHistory reports whether a node's WAL comes from the same epoch as the primary's base, on a timeline that the
// primary also had. Equal timeline numbers then denote the same WAL on both nodes.
func (d *snapshot) sharesHistory(r pgcluster.Report) bool {
	base := d.s.Primary.Base
	if d.s.Op != nil {
		base = d.s.Op.Base
	}
	return lastEpoch(r) == base.Epoch && !promotionPending(r) && r.PositionKnown && r.Position.Timeline <= base.Timeline
}

// mayHaveJoinedUnopened reports whether a node may have joined a never-opened epoch since its report. A pledge to the
// current epoch rules that out.
func (d *snapshot) mayHaveJoinedUnopened(r pgcluster.Report) bool {
	for e := max(r.Pledged.Epoch, 1); e < d.epoch(); e++ {
		if !d.s.wasOpened(e) {
			return true
		}
	}
	return false
}
