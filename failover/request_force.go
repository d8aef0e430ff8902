package failover

import (
	"cmp"
	"fmt"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// ForceFailover starts or continues a failover without a quorum. It promotes node to, or the best reachable standby if
// to is empty, although that node may be missing acknowledged commits. WAL that only unreachable nodes have is abandoned, and
// is saved as diverged WAL when those nodes return. It returns a *RefusedError if a lossless failover is possible or the
// primary may still be working.
//
// The standbys first replay archived WAL for up to Policy.MaxReplay. Meanwhile, a repeated request changes that limit.
func ForceFailover(s State, v View, p Policy, to pgcluster.NodeID, reason string) (State, error) {
	if err := RefuseIfReleased(s); err != nil {
		return s, err
	}
	d := newRequest(s.clone(), v, p)
	if d.changesReplay() && s.Op.Forced != nil && s.Op.Forced.To == to {
		d.limitReplay()
		return d.s, nil
	}
	if refusal := d.refuseForce(to); refusal != "" {
		return s, &RefusedError{refusal}
	}
	if reason == "" {
		reason = defaultReason
	}
	if d.s.Op == nil {
		d.s.Primary.Access = AccessClosed
		d.beginOperation(Operation{Kind: KindFailover, From: s.Primary.Node, Reason: reason, Evidence: d.collectEvidence()}, PhaseRecruit)
		d.s.Op.Steps = nil // The recruiting begins below, in a later epoch.
	}
	d.s.Op.InPlace = false
	forced := Forced{To: to, Reason: reason}
	if before := d.s.Op.Forced; before != nil {
		// The earlier forced choice has permanently lowered State.Floor, so its loss remains.
		forced.Loss, forced.Timeline = before.Loss, before.Timeline
	} else {
		d.s.Op.Epoch += forcedEpochGap
		d.s.Op.enterPhase(PhaseRecruit, v)
	}
	d.s.Op.Forced, d.s.Op.Replay = &forced, cmp.Or(d.s.Op.Replay, &Replay{Limit: p.MaxReplay})
	d.record(Event{
		At: v.Wall, Epoch: d.s.Op.Epoch, Kind: "data loss accepted", Node: to, From: d.s.Op.From,
		Reason: reason, Evidence: d.collectEvidence(),
	})
	return d.s, nil
}

// refuseForce returns the reason why a forced failover to node to (or to any standby, if to is empty) is refused, or "".
func (d *request) refuseForce(to pgcluster.NodeID) string {
	m, known := d.s.Member(to)
	switch op := d.s.Op; {
	case to != "" && (!known || !m.Data()):
		return fmt.Sprintf("the cluster has no node %q that runs PostgreSQL", to)
	case d.s.IsStandbySite() || d.s.isTakingOver():
		return noPrimaryToReplace
	case len(d.s.Epochs) == 0:
		return "the cluster has not started yet"
	case op != nil && op.Phase != PhaseRecruit:
		return op.busyReason() + ", and does not need to be forced"
	case op != nil && op.Forced != nil && op.Forced.To == to:
		return "data loss has already been accepted"
	case op != nil:
		if candidate, ok := d.chooseCandidate(); ok {
			return fmt.Sprintf("no data loss is necessary: %s has all acknowledged commits", candidate)
		}
	default:
		if refusal := d.refuseReplacingPrimary(); refusal != "" {
			return refusal
		}
	}
	for _, m := range d.s.dataMembers() {
		// A standby whose PostgreSQL is down is accepted, because the failover starts that PostgreSQL.
		if r, ok := d.v.report(m.ID, d.p); ok && r.Role == pgcluster.RoleStandby && (to == "" || to == m.ID) {
			return ""
		}
	}
	return "no standby is available for promotion"
}

// refuseReplacingPrimary returns the reason why a forced failover must not replace the primary, or "".
func (d *request) refuseReplacingPrimary() string {
	id := d.s.Primary.Node
	f, lost := d.primaryLost()
	r, ok := d.v.report(id, d.p)
	switch {
	case d.s.isFenced(id) && d.canReplacePrimary():
		return "no data loss is necessary: run pgctl switchover to promote a standby in place of the fenced primary"
	case d.s.isFenced(id) && ok && r.Down():
		return ""
	case lost && d.s.Paused != nil:
		return "no data loss is necessary: run pgctl resume, and a failover starts automatically"
	case lost:
		return "no data loss is necessary, because a failover starts automatically: " + f.reason
	case d.anyStandbyReachesPrimary():
		return fmt.Sprintf("a standby still receives from PostgreSQL on %s", id)
	case ok && r.AnsweredAgo < d.p.Hung:
		return fmt.Sprintf("the primary %s is reachable", id)
	case !ok && d.v.timeSinceReport(id) < d.p.Silence:
		return fmt.Sprintf("the primary %s was still reachable %s ago", id, explain.Tenths(d.v.timeSinceReport(id)))
	}
	return ""
}
