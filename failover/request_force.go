package failover

import (
	"fmt"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// ForceFailover returns the state in which a failover goes on with the best node that
// there is, or with to, although none is sure to have everything: what only absent
// nodes have is given up, and set aside when they return. It returns a *RefusedError
// wherever a failover can go on without loss, or the primary may still be at work.
func ForceFailover(s State, v View, p Policy, to pgcluster.NodeID, reason string) (State, error) {
	d := ask(s.clone(), v, p)
	if refusal := d.refuseForce(to); refusal != "" {
		return s, &RefusedError{refusal}
	}
	if reason == "" {
		reason = "asked for"
	}
	if d.s.Op == nil {
		d.s.Primary.Access = AccessClosed
		d.begin(Operation{Kind: KindFailover, From: s.Primary.Node, Reason: reason, Evidence: d.evidence()}, PhaseRecruit)
	}
	d.s.Op.InPlace = false
	forced := Forced{To: to, Reason: reason}
	if before := d.s.Op.Forced; before != nil {
		forced.Loss = before.Loss // the floor was lowered for good
	}
	d.s.Op.Forced = &forced
	d.record(Event{
		At: v.Wall, Epoch: d.s.Op.Epoch, Kind: "data loss accepted", Node: to, From: d.s.Op.From,
		Reason: reason, Evidence: d.evidence(),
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
		return op.underWay() + ", which lacks no data"
	case op != nil && op.Forced != nil && op.Forced.To == to:
		return "data loss is accepted already"
	case op != nil:
		if sure, ok := d.choose(); ok {
			return fmt.Sprintf("nothing need be lost: %s has everything", sure)
		}
	default:
		if refusal := d.refuseDeposing(); refusal != "" {
			return refusal
		}
	}
	for _, m := range d.s.dataMembers() {
		// One whose PostgreSQL is down is started when it pledges.
		if r, ok := d.v.report(m.ID, d.p); ok && r.Role == pgcluster.RoleStandby && (to == "" || to == m.ID) {
			return ""
		}
	}
	return "no standby is there to be promoted"
}

// refuseDeposing says why the primary may not be given up.
func (d *request) refuseDeposing() string {
	id := d.s.Primary.Node
	f, lost := d.primaryLost()
	r, ok := d.v.report(id, d.p)
	switch {
	case d.s.fenced(id) && d.replaceable():
		return "nothing need be lost: pgctl switchover lets a standby take over from the fenced primary"
	case d.s.fenced(id) && ok && r.Down():
		return ""
	case lost && d.s.Paused != nil:
		return "nothing need be lost: end the pause, and a failover begins"
	case lost:
		return "nothing need be lost: a failover begins by itself: " + f.reason
	case d.vouched():
		return fmt.Sprintf("a standby still hears PostgreSQL on %s", id)
	case ok && r.AnsweredAgo < d.p.Hung:
		return fmt.Sprintf("the primary %s is there", id)
	case !ok && d.v.silentFor(id) < d.p.Silence:
		return fmt.Sprintf("the primary %s was heard of %s ago", id, explain.Tenths(d.v.silentFor(id)))
	}
	return ""
}
