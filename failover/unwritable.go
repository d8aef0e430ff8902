package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// switchOverForDisk starts a switchover to a standby with free disk space if the disk of the primary, whose report is r,
// has refused writes for Policy.Unwritable. It reports whether the switchover started. It skips the preparation phases of
// a requested switchover, because clients cannot write anyway.
func (d *decision) switchOverForDisk(r pgcluster.Report) bool {
	f, refuses := d.diskFailure(r)
	if !refuses || d.cooldown(f) > 0 {
		return false
	}
	to, _ := d.diskSwitchoverTarget(r)
	if to == "" {
		return false
	}
	d.s.Primary.Access = AccessClosed
	d.beginOperation(Operation{
		Kind: KindSwitchover, From: r.Node, To: to, Reason: f.reason, Evidence: f.evidence, Unwell: explain.Tenths(f.since),
	}, PhaseStop)
	d.v.PhaseSince = d.v.Now // The timeout of the stop begins now.
	d.stopPrimary()
	return true
}

// diskFailure reports whether the disk of the primary r has refused writes for Policy.Unwritable, and returns the
// evidence.
func (d *evaluator) diskFailure(r pgcluster.Report) (primaryLoss, bool) {
	refusal := r.WriteRefused
	if refusal == nil || !refusal.Disk || refusal.For < d.p.Unwritable || r.Open != d.s.Primary.Epoch {
		return primaryLoss{}, false
	}
	return primaryLoss{reason: refusesWrites(r).String(), evidence: d.collectEvidence(), since: refusal.For}, true
}

// refusesWrites converts r.WriteRefused, which must not be nil, for package explain.
func refusesWrites(r pgcluster.Report) explain.RefusesWrites {
	return explain.RefusesWrites{Node: r.Node, Error: r.WriteRefused.Error, Disk: r.WriteRefused.Disk}
}

// diskSwitchoverTarget returns the standby that can take over from the primary r, which is out of disk space, or the
// reason why no standby can.
func (d *evaluator) diskSwitchoverTarget(r pgcluster.Report) (pgcluster.NodeID, string) {
	to, refusals := d.switchoverTarget(r, "", flawDisabling)
	if to == "" {
		return "", formatRefusals(refusals)
	}
	for _, id := range slices.Concat([]pgcluster.NodeID{to}, d.s.Sync.Durable.Members) {
		hasSpace := !d.lowOnDisk(id) && (!hasScarceDisk(r) || d.v.Reports[id].Report.HasAmpleSpace())
		if eligible, _ := d.switchoverTarget(r, id, flawDisabling); eligible == id && hasSpace {
			return id, ""
		}
	}
	return "", "no standby has enough disk space either"
}

// fillsWithPrimary reports whether the primary or its sync set is short of disk space, and the standby has too little space to
// justify a change of primary. See docs/internals/decisions/full-disks.md.
func fillsWithPrimary(primary, standby pgcluster.Report) bool {
	guarded := primary.WriteRefused != nil && primary.WriteRefused.Guarded
	tight := slices.ContainsFunc(primary.Disks, func(f pgcluster.Disk) bool { return f.Use != "state" && f.Tight() })
	return (guarded || tight) && !standby.HasAmpleSpace()
}

// allFillWithPrimary reports whether every other data node is reachable and satisfies fillsWithPrimary.
func (d *snapshot) allFillWithPrimary(primary pgcluster.Report) bool {
	return !slices.ContainsFunc(d.s.dataMembers(), func(m pgcluster.Member) bool {
		r, ok := d.v.report(m.ID, d.p)
		return m.ID != primary.Node && (!ok || !fillsWithPrimary(primary, r))
	})
}

// isFullLikePrimary reports whether both standby r and the stopped, restartable primary are out of disk space. The
// standby would fail in the same way after a promotion, and the other nodes would need a rewind that they have no space
// for. The old primary is restarted instead. Once that restart has failed, any standby that can still write is preferred.
func isFullLikePrimary(s State, v View, p Policy, r pgcluster.Report) bool {
	from, ok := v.report(s.Op.From, p)
	stoppedPrimary := ok && from.Role == pgcluster.RolePrimary && (from.Down() || from.Ending)
	restartable := stoppedPrimary && !hasUnusableData(from) && !s.isFenced(from.Node)
	bothFull := from.OutOfRoom() && r.OutOfRoom() || s.Op.Failed != from.Node && fillsWithPrimary(from, r)
	return restartable && s.Op.Forced == nil && bothFull
}

// lowOnDisk reports whether the disk of r's node refuses writes, or its data or WAL disk is nearly full. It ignores the disk
// that holds only xpd's own state.
func lowOnDisk(r pgcluster.Report) bool { return refusesForDisk(r) || hasScarceDisk(r) }

func hasScarceDisk(r pgcluster.Report) bool {
	return slices.ContainsFunc(r.Disks, func(f pgcluster.Disk) bool { return f.Use != "state" && f.Scarce() })
}

func (d *snapshot) lowOnDisk(id pgcluster.NodeID) bool { return lowOnDisk(d.v.Reports[id].Report) }

// refusesForDisk reports whether r's node rejects writes and its own disk is the cause.
func refusesForDisk(r pgcluster.Report) bool { return r.WriteRefused != nil && r.WriteRefused.Disk }
