package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// beginBootstrap runs at the cluster's first start. It adopts existing data, or chooses the node that runs initdb. It waits for
// every data node to report, so that existing data is found before new data is created.
func (d *decision) beginBootstrap() {
	if d.beginStandbySite() || inheritSettings(&d.draft) || d.beginAdopt() {
		return
	}
	members := d.s.dataMembers()
	for _, m := range members {
		r, ok := d.v.report(m.ID, d.p)
		if !ok || r.Role != pgcluster.RoleNone {
			return
		}
	}
	if len(members) == 0 {
		return
	}
	to := slices.MinFunc(members, comparePreference)
	d.beginOperation(Operation{Kind: KindBootstrap, To: to.ID, Reason: "first start of the cluster"}, PhaseInit)
	d.s.Primary.Access = AccessClosed
}

// initPrimary runs the init phase: it orders the chosen node to run initdb, and records the system ID once that node runs as
// primary.
func (d *decision) initPrimary() {
	op := d.s.Op
	r, ok := d.v.report(op.To, d.p)
	initialized := ok && r.SystemID != "" && r.Order.Done
	if initialized && r.Running() && r.Role == pgcluster.RolePrimary {
		d.s.SystemID = r.SystemID
		op.enterPhase(PhaseBarrier, d.v)
		d.barrier()
		return
	}
	d.order(pgcluster.Order{Node: op.To, Kind: pgcluster.OrderInit})
}
