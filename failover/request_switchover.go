package failover

import (
	"cmp"
	"fmt"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// RefusedError reports a request that the state of the cluster forbids, and why.
type RefusedError struct{ Reason string }

// Error returns the reason.
func (e *RefusedError) Error() string { return "refused: " + e.Reason }

// Switchover returns the state in which the role begins to move to node to, or, if to is
// empty, to the standby of the highest priority that has room on its disk: of equals to one
// in another zone, then to the furthest, then to the one with least to replay. It returns a *RefusedError if the move could not be done at once and
// without loss. From a fenced primary it is a failover.
func Switchover(s State, v View, p Policy, to pgcluster.NodeID, reason string) (State, error) {
	d := ask(s.clone(), v, p)
	if s.Op != nil {
		return s, &RefusedError{s.Op.underWay()}
	}
	if s.Primary.Access != AccessOpen {
		return s, &RefusedError{"the cluster has no open primary"}
	}
	if s.fenced(s.Primary.Node) {
		if err := d.replaceFenced(to, cmp.Or(reason, "asked for")); err != nil {
			return s, err
		}
		return d.s, nil
	}
	r, ok := v.report(s.Primary.Node, p)
	if !ok || !r.Running() {
		return s, &RefusedError{fmt.Sprintf("the primary %s does not report", s.Primary.Node)}
	}
	if len(r.Unready) > 0 {
		return s, &RefusedError{fmt.Sprintf("%s: %s", r.Node, explain.Few(r.Unready))}
	}
	if to == s.Primary.Node {
		return s, &RefusedError{fmt.Sprintf("%s is primary already", to)}
	}
	if m, known := s.Member(to); to != "" && (!known || m.Witness) {
		return s, &RefusedError{fmt.Sprintf("there is no node %q", to)}
	}
	best, unable := d.switchoverTarget(r, to)
	if best == "" {
		return s, &RefusedError{refusals(unable)}
	}
	if endsWayBack(s, v, p, best) {
		return s, &RefusedError{fmt.Sprintf("%s does not have the slots yet by which the upgrade can be undone: try again in some seconds", best)}
	}
	if reason == "" {
		reason = "asked for"
	}
	d.begin(Operation{Kind: KindSwitchover, From: s.Primary.Node, To: best, Reason: reason}, PhaseCheckpoint)
	return d.s, nil
}

// replaceFenced begins the failover from a fenced primary that people ask for.
func (d *request) replaceFenced(to pgcluster.NodeID, reason string) error {
	id := d.s.Primary.Node
	r, ok := d.v.report(id, d.p)
	standing := assessment{d.succession}
	switch {
	case to != "":
		return &RefusedError{fmt.Sprintf("%s is fenced, so that the standby takes over that has everything: name none", id)}
	case ok && !r.Down():
		return &RefusedError{fmt.Sprintf("%s is fenced, and its PostgreSQL has not stopped yet: try again", id)}
	case !d.replaceable():
		return &RefusedError{fmt.Sprintf("%s is fenced, and too few standbys are there to tell which one has everything; %s", id, standing.needs())}
	}
	if least := d.nextK() + 1; d.joiners(id) < least {
		return &RefusedError{fmt.Sprintf("%s is fenced, and commits of the next primary would wait for it: %d other nodes are needed, and %d may be waited for: pgctl node add, or pgctl unfence %s",
			id, least, d.joiners(id), id)}
	}
	d.failover(finding{reason: fmt.Sprintf("%s is fenced; %s", id, reason), evidence: d.evidence()})
	return nil
}

// joiners counts the members but id that commits may wait for.
func (d *request) joiners(id pgcluster.NodeID) int {
	n := 0
	for _, m := range d.s.Members {
		if m.ID != id && d.s.mayJoin(m.ID) {
			n++
		}
	}
	return n
}
