package failover

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Reclone replaces the data of standby id with a copy of the primary's data. The node gets the order once it has left
// the sync set, and returns to normal operation when it streams again. The old data is deleted once the copy streams
// or, with discard, before the copy starts. It returns a *RefusedError for the primary, if too few other nodes stream,
// if the copy would not fit, and in a standby site while the active site accepts no writes.
func Reclone(s State, v View, p Policy, id pgcluster.NodeID, discard bool, reason string) (State, error) {
	d := newRequest(s, v, p)
	if err := d.refuseReclone(id, discard); err != nil {
		return s, err
	}
	return s.withAbsence(v, id, Absence{Kind: AbsenceReclone, Discard: discard, Reason: reason}), nil
}

// CancelReclone lets node id keep its existing data, if that data has not been deleted yet. It returns a *RefusedError
// if the node is not being recloned.
func CancelReclone(s State, v View, _ Policy, id pgcluster.NodeID, reason string) (State, error) {
	a := s.Absent[id]
	switch {
	case a.Kind != AbsenceReclone:
		return s, &RefusedError{fmt.Sprintf("%s is not being recloned", id)}
	case a.Cancelled:
		return s, nil
	}
	d := newDraft(s.clone(), v)
	d.cancelReclone(id, cmp.Or(reason, defaultReason))
	return d.s, nil
}

func (d *request) refuseReclone(id pgcluster.NodeID, discard bool) error {
	r, ok := d.v.report(id, d.p)
	failing := r.Order.Error != "" // A failing reclone backs off, but a new request gets a new ID and starts immediately.
	if a := d.s.Absent[id]; a.Kind != AbsenceReclone || !failing {
		if err := d.refuseAbsence(id); err != nil {
			return err
		}
	} else if err := d.s.requireStable(); err != nil {
		return err
	}
	m, _ := d.s.Member(id)
	up, primaryReachable := d.v.report(d.s.Upstream(), d.p)
	switch {
	case m.Witness:
		return &RefusedError{fmt.Sprintf("%s is a witness and has no data to reclone", id)}
	case !ok:
		return &RefusedError{fmt.Sprintf("xpd on %s is unreachable: start xpd on that node first", id)}
	case r.Role == pgcluster.RoleNone && !failing:
		return &RefusedError{fmt.Sprintf("%s has no data and is cloned automatically", id)}
	case d.s.IsStandbySite() && !d.s.Site.Source.Open && r.Role != pgcluster.RoleNone:
		// A site switchover commits only after this site has recorded the closed primary, and relies on the copies that exist then.
		return &RefusedError{fmt.Sprintf("site %s is unreachable or accepts no writes, so this site may need the data of %s to take over: "+
			"try again when one of the sites accepts writes (pgctl site status)", d.s.Site.Peer.Name, id)}
	case id != d.s.Upstream() && (!primaryReachable || !up.Running()):
		return &RefusedError{fmt.Sprintf("the primary %s is unreachable or not running, so its data cannot be copied", d.s.Upstream())}
	}
	return d.refuseDiskSpace(r, up, discard)
}

// minFreeBytes is the disk space that the agent requires to stay free after a copy.
const minFreeBytes = 64 << 20

// refuseDiskSpace returns a *RefusedError if a copy of the primary, whose report is up, does not fit on r's node, beside the
// existing data or, with discard, in its place. If a size is unknown, the request is allowed, because the agent checks the
// space itself before it deletes data that the operator has not chosen to discard.
func (d *request) refuseDiskSpace(r, up pgcluster.Report, discard bool) error {
	free, known := freeForData(r)
	if !known || up.DataBytes == 0 {
		return nil
	}
	const mega = 1 << 20
	need := up.DataBytes + minFreeBytes
	switch {
	case free >= need:
		return nil
	case !discard:
		return &RefusedError{fmt.Sprintf("a copy of %s needs %d MB on %s, and only %d MB are free beside the existing data: free disk space, "+
			"or use --discard to delete the existing data first", up.Node, need/mega, r.Node, free/mega)}
	case free+r.DataBytes >= need:
		return nil
	}
	return &RefusedError{fmt.Sprintf("a copy of %s needs %d MB on %s, and only %d MB would be free even without the existing data: free disk space",
		up.Node, need/mega, r.Node, (free+r.DataBytes)/mega)}
}

// ReclonePlan is the dry run of a reclone.
type ReclonePlan struct {
	Node    pgcluster.NodeID `json:"node"`
	From    pgcluster.NodeID `json:"from"`       // The node whose data would be copied.
	Bytes   uint64           `json:"bytes"`      // The size of the data to copy, or 0 if unknown.
	Old     uint64           `json:"old_bytes"`  // The size of the node's existing data, or 0 if unknown.
	Free    uint64           `json:"free_bytes"` // The free disk space beside the existing data, or 0 if unknown.
	Discard bool             `json:"discard"`    // If true, the old data is deleted before the copy is made.

	Aside   []pgcluster.SetAside `json:"set_aside"`         // Diverged WAL from earlier failovers, which the node keeps.
	Sync    string               `json:"sync"`              // The synchronous replication rule during the reclone.
	IfDies  []Loss               `json:"if_dies"`           // The effect of losing each node during the reclone.
	Refused string               `json:"refused,omitempty"` // The reason why the reclone is impossible.
}

// PlanReclone predicts the effect of Reclone without changing anything.
func PlanReclone(s State, v View, p Policy, id pgcluster.NodeID, discard bool) ReclonePlan {
	d := newRequest(s, v, p)
	out := ReclonePlan{Node: id, From: s.Upstream(), Discard: discard, Aside: []pgcluster.SetAside{}, IfDies: []Loss{}}
	if s.IsStandbySite() && id == s.Site.Relay { // Another node becomes the relay first, if there is one.
		next, _ := d.bestOtherRelay(true)
		out.From = cmp.Or(next, s.Site.Source.Node)
	}
	if o, seen := v.Reports[id]; seen {
		out.Old = o.Report.DataBytes
		out.Free, _ = freeForData(o.Report)
		out.Aside = append(out.Aside, o.Report.SetAside...)
	}
	out.Bytes = v.Reports[s.Upstream()].Report.DataBytes
	rule := s.Sync.target()
	if refused, ok := errors.AsType[*RefusedError](d.refuseReclone(id, discard)); ok {
		out.Refused = refused.Reason
	} else {
		rule = rule.Without(id)
		duringReclone := newAssessment(s.setAbsence(id, Absence{Kind: AbsenceReclone}), v, p)
		duringReclone.s.Sync = Sync{Durable: s.Sync.Durable.Without(id), Seq: s.Sync.Seq}
		for _, loss := range duringReclone.lossOutcomes() {
			if loss.Node != id {
				out.IfDies = append(out.IfDies, newLoss(loss))
			}
		}
	}
	out.Sync = rule.String()
	return out
}

// freeForData returns the free bytes on the data disk of r's node, and whether the node reported that disk.
func freeForData(r pgcluster.Report) (free uint64, known bool) {
	i := slices.IndexFunc(r.Disks, func(d pgcluster.Disk) bool { return d.Use == "data" })
	if i < 0 {
		return 0, false
	}
	return r.Disks[i].Free, true
}
