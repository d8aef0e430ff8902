package failover

import (
	"fmt"

	"github.com/xpd-platform/xpd/pgcluster"
)

// finishReclones ends each reclone whose new copy streams from the primary, or whose cancellation the node has confirmed.
// Report.Cloned is the ID of the last reclone that a node has completed or cancelled. The argument up is the primary's report.
func (d *reconciler) finishReclones(up pgcluster.Report) {
	for _, id := range d.s.absentNodes() {
		a := d.s.Absent[id]
		r, ok := d.v.report(id, d.p)
		switch {
		case !ok || a.Kind != AbsenceReclone || r.Cloned < a.ID:
		case a.Cancelled:
			d.endAbsence(id, "cancelled: "+a.Reason)
		case id == up.Node && r.Receiver.Streaming: // The node is the relay of a standby site.
			d.endAbsence(id, fmt.Sprintf("recloned from %s: %s", r.Receiver.Upstream, a.Reason))
		case d.isCaughtUpInEpoch(up, id, d.epoch()):
			d.endAbsence(id, fmt.Sprintf("recloned from %s: %s", up.Node, a.Reason))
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
