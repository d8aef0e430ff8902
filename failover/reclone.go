package failover

import (
	"fmt"

	"github.com/xpd-platform/xpd/pgcluster"
)

// neededForCommits is the reason why the controller cancels a reclone.
const neededForCommits = "commits need the node, because too few other standbys can be synchronous"

// cancelledPrefix starts the reason of the event that ends a cancelled reclone. pgctl looks for this text, so it must not change.
const cancelledPrefix = "cancelled: "

// finishReclones ends each reclone whose new copy streams from the primary, or whose cancellation the node has confirmed.
// It cancels a reclone whose node cannot leave the sync set.
// Report.Cloned is the ID of the last reclone that a node has completed or cancelled. The argument up is the primary's report.
func (d *reconciler) finishReclones(up pgcluster.Report) {
	for _, id := range d.s.absentNodes() {
		a := d.s.Absent[id]
		r, ok := d.v.report(id, d.p)
		switch {
		case !ok || a.Kind != AbsenceReclone:
		case r.Cloned < a.ID:
			if !a.Cancelled && d.isIrreplaceable(id) { // The reclone would wait forever, and the node could never be promoted.
				d.cancelReclone(id, neededForCommits)
			}
		case a.Cancelled:
			d.endAbsence(id, cancelledPrefix+a.Reason)
		case id == up.Node && r.Receiver.Streaming: // The node is the relay of a standby site.
			d.endAbsence(id, fmt.Sprintf("recloned from %s: %s", r.Receiver.Upstream, a.Reason))
		case d.isCaughtUpInEpoch(up, id, d.epoch()):
			d.endAbsence(id, fmt.Sprintf("recloned from %s: %s", up.Node, a.Reason))
		}
	}
}

// isIrreplaceable reports whether the absent node id is in the open primary's sync set, and too few other nodes may take its place.
func (d *snapshot) isIrreplaceable(id pgcluster.NodeID) bool {
	others := 0
	for _, m := range d.s.Members {
		if m.ID != d.s.Primary.Node && d.s.mayJoinSyncSet(m.ID) {
			others++
		}
	}
	return d.s.Op == nil && d.s.Sync.Durable.Has(id) && others < min(d.s.Sync.Durable.K, d.s.K())
}

// cancelReclone cancels the reclone of node id and records the event. The absence lasts until the node confirms.
func (d *draft) cancelReclone(id pgcluster.NodeID, reason string) {
	a := d.s.Absent[id]
	a.Cancelled, a.Reason = true, reason
	d.s = d.s.setAbsence(id, a)
	d.record(Event{At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: "reclone cancelled", Node: id, Reason: reason})
}

// recruitAfterCancelledReclones returns nodes whose reclone was cancelled to a takeover that has no other candidate. Such a node
// normally confirms the cancellation through a follow order, which needs an upstream. A pledge also rules out a delayed reclone order.
func (d *draft) recruitAfterCancelledReclones() {
	for _, id := range d.s.absentNodes() {
		a := d.s.Absent[id]
		r, ok := d.v.report(id, d.p)
		switch {
		case !ok || !a.Cancelled:
		case r.Recruited == d.s.Op.Epoch:
			d.endAbsence(id, cancelledPrefix+a.Reason)
		case d.needsRecruitOrder(r):
			d.order(pgcluster.Order{Node: id, Kind: pgcluster.OrderRecruit})
		}
	}
}

// endReclonesForRestore ends all reclones when a restore is committed. The restore clones those nodes anyway, and its
// primary may need them as synchronous standbys.
func (d *draft) endReclonesForRestore() {
	for _, id := range d.s.absentNodes() {
		if d.s.Absent[id].Kind == AbsenceReclone {
			d.endAbsence(id, "the restore replaces the node's data")
		}
	}
}

// recloneFor returns the reclone that r's node must carry out or cancel, or the zero Absence if there is none. A reclone
// does not start while commits depend on the node, so the result is then zero too. The result ordered is false if the node needs
// a new order from the controller to start or cancel a reclone.
func (d *snapshot) recloneFor(r pgcluster.Report) (a Absence, ordered bool) {
	a = d.s.Absent[r.Node]
	switch {
	case a.Kind != AbsenceReclone || (!a.Cancelled && d.commitsDependOn(r.Node)):
		return Absence{}, r.Cloned >= r.Order.Clone
	case a.Cancelled:
		return a, r.Cloned >= a.ID
	}
	return a, r.Order.Clone == a.ID
}
