package failover

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// SetMaintenance puts node id into maintenance until the given time, by the leader's wall clock. During maintenance,
// commits do not wait for the node, and xpd does not promote, start or stop its PostgreSQL. A repeated request changes
// the end time. It returns a *RefusedError for the primary, for a time in the past or too far ahead, and if too few
// other nodes are available.
func SetMaintenance(s State, v View, p Policy, id pgcluster.NodeID, until time.Time, reason string) (State, error) {
	until = until.UTC().Round(0)
	if refusal := refuseUntil("maintenance", until, v); refusal != "" {
		return s, &RefusedError{refusal}
	}
	a := Absence{Kind: AbsenceMaintenance, Until: until, Reason: reason}
	if was := s.Absent[id]; was.Kind == AbsenceMaintenance {
		a.ID, a.Since = was.ID, was.Since
		return s.withAbsence(v, id, a), nil
	}
	d := newRequest(s, v, p)
	if err := d.refuseAbsence(id); err != nil {
		return s, err
	}
	if refusal := d.refuseMajorityLoss(id); refusal != "" {
		return s, &RefusedError{refusal}
	}
	return s.withAbsence(v, id, a), nil
}

// EndMaintenance returns node id to normal operation. It returns a *RefusedError if the node is not in maintenance.
func EndMaintenance(s State, v View, _ Policy, id pgcluster.NodeID, reason string) (State, error) {
	return s.withoutAbsence(v, id, AbsenceMaintenance, "is not in maintenance", reason)
}

// refuseUntil returns the reason why until is an invalid end time, or "". The argument period is "pause" or "maintenance".
func refuseUntil(period string, until time.Time, v View) string {
	switch left := until.Sub(v.Wall); {
	case left <= 0:
		return fmt.Sprintf("the %s would end at %s, which is in the past", period, explain.Time(until))
	case left > maxPause:
		return fmt.Sprintf("the %s can last at most %s", period, maxPause)
	}
	return ""
}

// refuseAbsence returns a *RefusedError if node id cannot be taken out of service now.
func (d *request) refuseAbsence(id pgcluster.NodeID) error {
	if err := d.s.requireStable(); err != nil {
		return err
	}
	m, known := d.s.Member(id)
	a, absent := d.s.Absent[id]
	switch {
	case !known:
		return &RefusedError{fmt.Sprintf("the cluster has no node %q", id)}
	case absent:
		return &RefusedError{fmt.Sprintf("%s is already out of service (%s): run %s first", id, a, a.Ends(id))}
	case m.Leaving:
		return &RefusedError{fmt.Sprintf("%s is being removed", id)}
	case d.s.Paused != nil:
		return &RefusedError{"the cluster is paused, so no node can leave the sync set: run pgctl resume first"}
	case id == d.s.Primary.Node:
		return &RefusedError{fmt.Sprintf("%s is the primary: run pgctl switchover first", id)}
	}
	without := d.s.setAbsence(id, Absence{})
	if refusal := without.refuseSyncRemoval(d.v, d.p, id); refusal != "" {
		return &RefusedError{refusal}
	}
	return nil
}

// refuseMajorityLoss returns the reason why Raft needs node id, or "". The other reachable nodes must form a majority
// without the nodes in maintenance, which may go down at any moment.
func (d *request) refuseMajorityLoss(id pgcluster.NodeID) string {
	reachable := 0
	for _, m := range d.s.Members {
		_, ok := d.v.report(m.ID, d.p)
		if ok && m.ID != id && d.s.Absent[m.ID].Kind != AbsenceMaintenance {
			reachable++
		}
	}
	if majority := len(d.s.Members)/2 + 1; reachable < majority && d.s.shouldVote(id) {
		return fmt.Sprintf("Raft needs %d of %d nodes, and only %d would be reachable and not in maintenance without %s: bring a node back, "+
			"or add a node or a witness first (pgctl node add)", majority, len(d.s.Members), reachable, id)
	}
	return ""
}

// withoutAbsence ends the absence of node id at an operator's request. If the node has no absence of that kind, it returns a
// *RefusedError whose text is id followed by mismatch, such as "is not fenced".
func (s State) withoutAbsence(v View, id pgcluster.NodeID, kind AbsenceKind, mismatch, reason string) (State, error) {
	if s.Absent[id].Kind != kind {
		return s, &RefusedError{fmt.Sprintf("%s %s", id, mismatch)}
	}
	if reason == "" {
		reason = defaultReason
	}
	d := newDraft(s.clone(), v)
	d.endAbsence(id, reason)
	return d.s, nil
}

// Fence stops PostgreSQL on node id and keeps it stopped until Unfence. A standby first leaves the sync set. Fencing
// the primary blocks writes and causes no automatic failover; docs/internals/decisions/node-maintenance.md explains why. It
// returns a *RefusedError for a witness, and for a standby that the cluster cannot spare.
func Fence(s State, v View, p Policy, id pgcluster.NodeID, reason string) (State, error) {
	d := newRequest(s, v, p)
	m, known := s.Member(id)
	switch _, ok := v.report(id, p); {
	case known && m.Witness:
		return s, &RefusedError{fmt.Sprintf("%s is a witness and has no PostgreSQL to stop", id)}
	case id != s.Primary.Node || !known:
		if err := d.refuseAbsence(id); err != nil {
			return s, err
		}
	case s.isAbsent(id):
		return s, &RefusedError{fmt.Sprintf("%s is already fenced: to remove the fence, run %s", id, s.Absent[id].Ends(id))}
	case !ok:
		return s, &RefusedError{fmt.Sprintf("xpd on %s is unreachable, so it cannot stop its PostgreSQL", id)}
	default:
		if err := s.requireStable(); err != nil {
			return s, err
		}
	}
	return s.withAbsence(v, id, Absence{Kind: AbsenceFence, Reason: reason}), nil
}

// Unfence returns node id to normal operation, or returns a *RefusedError if the node is not fenced. An unfenced
// primary is still stopped, so a failover follows.
func Unfence(s State, v View, _ Policy, id pgcluster.NodeID, reason string) (State, error) {
	if err := RefuseIfReleased(s); err != nil {
		return s, err
	}
	return s.withoutAbsence(v, id, AbsenceFence, "is not fenced", reason)
}
