package failover

import (
	"fmt"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// ForceFailover starts or continues a failover without a quorum. It promotes node to, or the best reachable standby if
// to is empty, although that node may lack acknowledged commits. WAL that only unreachable nodes have is abandoned, and
// is saved as diverged WAL when they return. It returns a *RefusedError if a lossless failover is possible or the
// primary may still be working.
func ForceFailover(s State, v View, p Policy, to pgcluster.NodeID, reason string) (State, error) {
	d := newRequest(s.clone(), v, p)
	if refusal := d.refuseForce(to); refusal != "" {
		return s, &RefusedError{refusal}
	}
	if reason == "" {
		reason = "asked for"
	}
	if d.s.Op == nil {
		d.s.Primary.Access = AccessClosed
		d.beginOperation(Operation{Kind: KindFailover, From: s.Primary.Node, Reason: reason, Evidence: d.collectEvidence()}, PhaseRecruit)
	}
	d.s.Op.InPlace = false
	forced := Forced{To: to, Reason: reason}
	if before := d.s.Op.Forced; before != nil {
		forced.Loss = before.Loss // The floor has been lowered permanently.
	}
	d.s.Op.Forced = &forced
	d.record(Event{
		At: v.Wall, Epoch: d.s.Op.Epoch, Kind: "data loss accepted", Node: to, From: d.s.Op.From,
		Reason: reason, Evidence: d.collectEvidence(),
	})
	return d.s, nil
}

func (d *request) refuseForce(to pgcluster.NodeID) string {
	m, known := d.s.Member(to)
	switch op := d.s.Op; {
	case to != "" && (!known || !m.Data()):
		return fmt.Sprintf("there is no node %q with a PostgreSQL", to)
	case len(d.s.Epochs) == 0:
		return "the cluster has not started yet"
	case op != nil && op.Phase != PhaseRecruit:
		return op.busyReason() + ", which lacks no data"
	case op != nil && op.Forced != nil && op.Forced.To == to:
		return "data loss is accepted already"
	case op != nil:
		if sure, ok := d.chooseCandidate(); ok {
			return fmt.Sprintf("nothing need be lost: %s has everything", sure)
		}
	default:
		if refusal := d.refuseDeposing(); refusal != "" {
			return refusal
		}
	}
	for _, m := range d.s.dataMembers() {
		// A standby whose PostgreSQL is down counts, because it is started when it pledges.
		if r, ok := d.v.report(m.ID, d.p); ok && r.Role == pgcluster.RoleStandby && (to == "" || to == m.ID) {
			return ""
		}
	}
	return "no standby is there to be promoted"
}

// refuseDeposing returns the reason why a forced failover must not replace the primary, or "".
func (d *request) refuseDeposing() string {
	id := d.s.Primary.Node
	f, lost := d.primaryLost()
	r, ok := d.v.report(id, d.p)
	switch {
	case d.s.isFenced(id) && d.canReplacePrimary():
		return "nothing need be lost: pgctl switchover lets a standby take over from the fenced primary"
	case d.s.isFenced(id) && ok && r.Down():
		return ""
	case lost && d.s.Paused != nil:
		return "nothing need be lost: end the pause, and a failover begins"
	case lost:
		return "nothing need be lost: a failover begins by itself: " + f.reason
	case d.anyStandbyReachesPrimary():
		return fmt.Sprintf("a standby still hears PostgreSQL on %s", id)
	case ok && r.AnsweredAgo < d.p.Hung:
		return fmt.Sprintf("the primary %s is there", id)
	case !ok && d.v.silentFor(id) < d.p.Silence:
		return fmt.Sprintf("the primary %s was heard of %s ago", id, explain.Tenths(d.v.silentFor(id)))
	}
	return ""
}
