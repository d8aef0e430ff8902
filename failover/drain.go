package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// drainAndStop ends the part of a switchover or restart in which the primary serves clients. If nodes have pooled
// endpoints, it first lets their transactions finish. Draining only avoids client errors, and safety never depends on it.
//
// Draining is a flag of the repoint phase and not a phase of its own, so that a Raft leader of an earlier release can
// finish the operation.
func (d *decision) drainAndStop() {
	op := d.s.Op
	if from, ok := d.v.report(op.From, d.p); ok && from.Running() && slices.ContainsFunc(d.s.Members, d.needsDrain) {
		if op.Phase != PhaseRepoint {
			op.enterPhase(PhaseRepoint, d.v)
		}
		op.Draining = true
		return
	}
	op.Draining = false
	d.s.Primary.Access = AccessClosed
	op.enterPhase(PhaseStop, d.v)
	d.v.PhaseSince = d.v.Now // The timeout of the stop begins now.
	d.stopPrimary()
}

// needsDrain reports whether the operation must wait for the pooled endpoint of m. Each node enforces its own drain
// timeout. The longer limit here covers a node that never confirms. View.PhaseSince restarts when draining begins.
func (d *snapshot) needsDrain(m pgcluster.Member) bool {
	r, ok := d.v.report(m.ID, d.p)
	if !ok || r.Endpoints == nil || r.Endpoints.Drained == d.s.Op.Epoch {
		return false
	}
	return !d.s.Op.Draining || d.v.Now-d.v.PhaseSince < r.Endpoints.DrainTimeout+d.p.ReadyWait
}
