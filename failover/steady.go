package failover

import (
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// reconcileOpen runs while the primary is open (accepts clients). It starts a failover if the primary is lost. Otherwise
// it adjusts the sync set and makes the other nodes follow the primary.
func (d *decision) reconcileOpen() {
	if f, lost := d.primaryLost(); lost && d.cooldown(f) == 0 {
		d.beginFailover(f)
		return
	}
	id := d.s.Primary.Node
	r, ok := d.v.report(id, d.p)
	if !ok || !r.Running() || r.Role != pgcluster.RolePrimary {
		return
	}
	if d.switchOverForDisk(r) {
		return
	}
	d.reconcileSyncSet(r)
	d.endSingleNode(r)
	d.dropLeavingMember()
	d.keepOpen(r)
	d.reconcileStandbys(r)
	d.finishReclones(r)
}

// keepOpen orders the primary again to accept clients if its report r does not show the recorded epoch and synchronous_standby_names.
func (d *reconciler) keepOpen(r pgcluster.Report) {
	if target := d.s.Sync.target(); r.Open != d.s.Primary.Epoch || r.SyncNames != target.Names() || r.Order.SyncSeq != d.s.Sync.Seq {
		d.orderLead(r.Node, target, true, true)
	}
}

// beginFailover blocks writes and starts a failover. If too few standbys run for a failover and the old primary can be
// started again, the operation restarts the old primary instead.
func (d *decision) beginFailover(f primaryLoss) {
	from := d.s.Primary.Node
	op := Operation{Kind: KindFailover, From: from, Reason: f.reason, Evidence: f.evidence, Unwell: f.since.Round(time.Millisecond)}
	r, ok := d.v.report(from, d.p)
	stoppedPrimary := ok && r.Down() && r.Role == pgcluster.RolePrimary
	if stoppedPrimary && !d.s.isFenced(from) && !refusesForDisk(r) {
		op.InPlace = d.standbysRunning() < d.s.Sync.Durable.Quorum()
	}
	d.s.Primary.Access = AccessClosed
	d.beginOperation(op, PhaseRecruit)
	d.recruit()
}

// standbysRunning counts the standbys that answer queries, among the members of the sync set that Raft has recorded.
func (d *snapshot) standbysRunning() int {
	n := 0
	for _, id := range d.s.Sync.Durable.Members {
		if _, ok := d.v.standby(id, d.p); ok {
			n++
		}
	}
	return n
}
