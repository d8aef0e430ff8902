package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// beginAdopt starts to take over existing PostgreSQL data at the first start of the cluster. It waits until all members
// report, because an unreachable node may hold any data. The existing primary and the standbys with the same history
// keep their data, and nodes without data are cloned.
//
// It reports whether the operation started. If it is unclear which data to keep, nothing starts; see adoptionSource.
func (d *decision) beginAdopt() bool {
	r, refusal := d.adoptionSource()
	if refusal != "" || r.Node == "" {
		return false
	}
	d.s.SystemID = r.SystemID // Once the system ID is recorded, initdb never runs.
	d.s.Primary.Access = AccessClosed
	reason := fmt.Sprintf("first start of the cluster, adopting the existing data on %s", r.Node)
	d.beginOperation(Operation{Kind: KindAdopt, To: r.Node, Reason: reason}, PhaseAdopt)
	op := d.s.Op
	// Nodes from a cluster that lost its Raft state reject orders from epochs that they have already seen (Pledged.Epoch).
	for _, o := range d.v.Reports {
		op.Epoch = max(op.Epoch, o.Report.Pledged.Epoch+1, lastEpoch(o.Report)+1)
	}
	op.Base = d.baseOf(r.Node)
	d.adopt()
	return true
}

// adoptionSource returns the report of the primary whose data the cluster should adopt, or the reason why adoption is
// impossible. Both results are empty if no member has data.
func (d *snapshot) adoptionSource() (pgcluster.Report, string) {
	var primary pgcluster.Report
	var withData []pgcluster.Report
	for _, m := range d.s.dataMembers() {
		r, ok := d.v.report(m.ID, d.p)
		switch {
		case !ok:
			return primary, fmt.Sprintf("waiting for %s", m.ID)
		case r.Role == pgcluster.RoleNone:
			continue
		case r.SystemID == "" && r.Cloning != "":
			return primary, fmt.Sprintf("%s is cloning the existing server (%s)", m.ID, r.Cloning)
		case r.SystemID == "":
			return primary, fmt.Sprintf("the system identifier of the data on %s cannot be read", m.ID)
		case r.Role == pgcluster.RolePrimary && primary.Node != "":
			return primary, fmt.Sprintf("both %s and %s have a primary's data directory: choose which to keep, and move the other directory away", primary.Node, m.ID)
		case r.Role == pgcluster.RolePrimary:
			primary = r
		}
		withData = append(withData, r)
	}
	switch {
	case len(withData) == 0:
		return primary, ""
	case primary.Node == "":
		return primary, fmt.Sprintf("%s has a standby's data directory, and no node has a primary's: promote the standby first", withData[0].Node)
	}
	for _, r := range withData {
		switch {
		case r.SystemID != primary.SystemID:
			return primary, fmt.Sprintf("%s belongs to a different PostgreSQL cluster (system identifier %s) than %s (%s): move one of the data directories away",
				r.Node, r.SystemID, primary.Node, primary.SystemID)
		case lastEpoch(r) > lastEpoch(primary):
			return primary, fmt.Sprintf("%s has seen epoch %d, but the primary %s has seen only epoch %d, so %[1]s may hold newer commits: "+
				"if you can accept losing those commits, move the data directory of %[1]s away",
				r.Node, lastEpoch(r), primary.Node, lastEpoch(primary))
		case r.PositionKnown && primary.PositionKnown && r.Position.Timeline > primary.Lineage.Current():
			return primary, fmt.Sprintf("%s is on timeline %d, but the primary %s is only on timeline %d, so %[1]s may hold newer commits: "+
				"if you can accept losing those commits, move the data directory of %[1]s away",
				r.Node, r.Position.Timeline, primary.Node, primary.Lineage.Current())
		}
	}
	return primary, ""
}

// adopt runs the adopt phase, which starts the adopted primary without admitting clients. Like any new primary, it
// admits clients only after its standbys have acknowledged a first commit (the barrier).
func (d *decision) adopt() {
	op := d.s.Op
	r, ok := d.v.report(op.To, d.p)
	if ok && r.Running() && r.Role == pgcluster.RolePrimary && r.Led == op.Epoch {
		op.enterPhase(PhaseBarrier, d.v)
		d.barrier()
		return
	}
	d.restartFirstPrimary(r)
	d.orderLead(op.To, op.Sync, false, false)
}

// restartFirstPrimary moves to the next epoch if the cluster's first primary, whose report is r, has gone down. No
// commit has been acknowledged yet, so the same node starts again and its standbys keep their data.
func (d *decision) restartFirstPrimary(r pgcluster.Report) {
	op := d.s.Op
	if r.Node != op.To || !r.Down() || r.Led != op.Epoch {
		return
	}
	op.Base = d.baseOf(op.To)
	op.Epoch++
	op.enterPhase(op.Phase, d.v)
}

// opensFirstEpoch reports whether op starts the first primary on new, adopted or restored data. Only the chosen node has
// that data, so the operation never switches to another node.
func (op *Operation) opensFirstEpoch() bool {
	return op.Kind == KindBootstrap || op.Kind == KindAdopt || op.Kind == KindRestore
}

// hasUnreachableDataNode reports whether any member that runs PostgreSQL has no recent report.
func (d *snapshot) hasUnreachableDataNode() bool {
	return slices.ContainsFunc(d.s.dataMembers(), func(m pgcluster.Member) bool {
		_, ok := d.v.report(m.ID, d.p)
		return !ok
	})
}
