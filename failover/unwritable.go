package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// relieve has a standby with room take over from an open primary, whose report is r, that
// has refused writes for a while because of its disk. Nothing is done beforehand, as in a
// switchover that people ask for: nobody can write meanwhile.
func (d *decision) relieve(r pgcluster.Report) bool {
	f, refuses := d.refusing(r)
	if !refuses || d.cooldown(f) > 0 {
		return false
	}
	to, _ := d.relief(r)
	if to == "" {
		return false
	}
	d.s.Primary.Access = AccessClosed
	d.begin(Operation{
		Kind: KindSwitchover, From: r.Node, To: to, Reason: f.reason, Evidence: f.evidence, Unwell: explain.Tenths(f.since),
	}, PhaseStop)
	d.stop()
	return true
}

// refusing reports whether another primary might take the writes that r's refuses.
func (d *succession) refusing(r pgcluster.Report) (finding, bool) {
	no := r.WriteRefused
	if no == nil || !no.Disk || no.For < d.p.Unwritable || r.Open != d.s.Primary.Epoch {
		return finding{}, false
	}
	return finding{reason: refusesWrites(r).String(), evidence: d.evidence(), since: no.For}, true
}

func refusesWrites(r pgcluster.Report) explain.RefusesWrites {
	return explain.RefusesWrites{Node: r.Node, Error: r.WriteRefused.Error, Disk: r.WriteRefused.Disk}
}

// relief returns the standby that can take over from a primary, whose report is r, that is
// short of room, or why none can.
func (d *succession) relief(r pgcluster.Report) (pgcluster.NodeID, string) {
	to, unable := d.switchoverTarget(r, "")
	if to == "" {
		return "", refusals(unable)
	}
	if d.lowOnDisk(to) {
		return "", "no standby has room either"
	}
	return to, ""
}

// asFull reports whether the standby of r has no more room than the primary had when it ended.
// Its promotion would end alike, and cost the others a rewind that they have no room for; so the
// primary is started again instead.
func asFull(s State, v View, p Policy, r pgcluster.Report) bool {
	from, ok := v.report(s.Op.From, p)
	restartable := ok && from.Role == pgcluster.RolePrimary && (from.Down() || from.Ending) && !unusable(from) && !s.fenced(from.Node)
	return restartable && s.Op.Forced == nil && from.OutOfRoom() && r.OutOfRoom()
}

// lowOnDisk reports whether the node of r would refuse writes soon, if it does not do so now.
func lowOnDisk(r pgcluster.Report) bool {
	return refusesForDisk(r) || slices.ContainsFunc(r.Disks, func(f pgcluster.Disk) bool { return f.Use != "state" && f.Scarce() })
}

func (d *situation) lowOnDisk(id pgcluster.NodeID) bool { return lowOnDisk(d.v.Reports[id].Report) }

func refusesForDisk(r pgcluster.Report) bool { return r.WriteRefused != nil && r.WriteRefused.Disk }
