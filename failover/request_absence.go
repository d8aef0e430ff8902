package failover

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// SetMaintenance returns the state in which people may work on the host of id until a
// time, by the wall clock of the leader of that time: its PostgreSQL is neither waited for nor
// promoted, and neither started nor stopped. It ends by itself; asked for again, it has
// another end. It returns a *RefusedError for the primary, for a time that is past or too
// far off, and where too few other nodes are there.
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
	d := ask(s, v, p)
	if err := d.refuseAbsence(id); err != nil {
		return s, err
	}
	if refusal := d.outvoted(id); refusal != "" {
		return s, &RefusedError{refusal}
	}
	return s.withAbsence(v, id, a), nil
}

// EndMaintenance returns the state in which id is taken back as after any absence, or a
// *RefusedError if it is not in maintenance.
func EndMaintenance(s State, v View, _ Policy, id pgcluster.NodeID, reason string) (State, error) {
	return s.withoutAbsence(v, id, AbsenceMaintenance, "is not in maintenance", reason)
}

// refuseUntil says why something that ends by itself may not end then, or "".
func refuseUntil(what string, until time.Time, v View) string {
	switch left := until.Sub(v.Wall); {
	case left <= 0:
		return fmt.Sprintf("a %s until %s would be over already", what, explain.Time(until))
	case left > maxPause:
		return fmt.Sprintf("a %s may last for %s at most", what, maxPause)
	}
	return ""
}

// refuseAbsence returns a *RefusedError where the cluster cannot do without id.
func (d *request) refuseAbsence(id pgcluster.NodeID) error {
	if err := d.s.requireStable(); err != nil {
		return err
	}
	m, known := d.s.Member(id)
	a, absent := d.s.Absent[id]
	switch {
	case !known:
		return &RefusedError{fmt.Sprintf("there is no node %q", id)}
	case absent:
		return &RefusedError{fmt.Sprintf("%s is left out already (%s): %s ends that", id, a, a.Ends(id))}
	case m.Leaving:
		return &RefusedError{fmt.Sprintf("%s is being removed", id)}
	case d.s.Paused != nil:
		return &RefusedError{"the cluster is paused, so that no node can leave the sync set: pgctl resume first"}
	case id == d.s.Primary.Node:
		return &RefusedError{fmt.Sprintf("%s is primary: switch over first: pgctl switchover", id)}
	}
	without := d.s.absentFor(id, Absence{})
	if refusal := without.irreplaceable(d.v, d.p, id); refusal != "" {
		return &RefusedError{refusal}
	}
	return nil
}

// outvoted says why Raft cannot do without id, or "": what is left must be a majority,
// without the others that people may take down at any moment.
func (d *request) outvoted(id pgcluster.NodeID) string {
	there := 0
	for _, m := range d.s.Members {
		_, ok := d.v.report(m.ID, d.p)
		if ok && m.ID != id && d.s.Absent[m.ID].Kind != AbsenceMaintenance {
			there++
		}
	}
	if majority := len(d.s.Members)/2 + 1; there < majority {
		return fmt.Sprintf("Raft needs %d of %d nodes, and only %d would be sure to be there without %s: bring one back, "+
			"or add a node or a witness first (pgctl node add)", majority, len(d.s.Members), there, id)
	}
	return ""
}

// withoutAbsence ends an absence of one kind that people ask to end.
func (s State) withoutAbsence(v View, id pgcluster.NodeID, kind AbsenceKind, not, reason string) (State, error) {
	if s.Absent[id].Kind != kind {
		return s, &RefusedError{fmt.Sprintf("%s %s", id, not)}
	}
	if reason == "" {
		reason = "asked for"
	}
	d := edit(s.clone(), v)
	d.endAbsence(id, reason)
	return d.s, nil
}

// Fence returns the state in which PostgreSQL on id is stopped, and kept stopped until
// Unfence. A standby leaves the sync set first. Of the primary, writes stop and nobody
// takes over by itself: docs/decisions/operate.md says why. It returns a *RefusedError for
// a witness, and where too few other nodes are there to do without a standby.
func Fence(s State, v View, p Policy, id pgcluster.NodeID, reason string) (State, error) {
	d := ask(s, v, p)
	m, known := s.Member(id)
	switch _, ok := v.report(id, p); {
	case known && m.Witness:
		return s, &RefusedError{fmt.Sprintf("%s is a witness: it has no PostgreSQL to stop", id)}
	case id != s.Primary.Node || !known:
		if err := d.refuseAbsence(id); err != nil {
			return s, err
		}
	case s.absent(id):
		return s, &RefusedError{fmt.Sprintf("%s is fenced already: %s ends that", id, s.Absent[id].Ends(id))}
	case !ok:
		return s, &RefusedError{fmt.Sprintf("the xpd of %s does not report, so that nobody would stop its PostgreSQL", id)}
	default:
		if err := s.requireStable(); err != nil {
			return s, err
		}
	}
	return s.withAbsence(v, id, Absence{Kind: AbsenceFence, Reason: reason}), nil
}

// Unfence returns the state in which id is taken back as after any absence, or a
// *RefusedError if it is not fenced. A primary is lost until then: a failover follows.
func Unfence(s State, v View, _ Policy, id pgcluster.NodeID, reason string) (State, error) {
	return s.withoutAbsence(v, id, AbsenceFence, "is not fenced", reason)
}
