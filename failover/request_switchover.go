package failover

import (
	"cmp"
	"fmt"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// RefusedError reports that the cluster's state does not allow a request, and gives the reason.
type RefusedError struct{ Reason string }

// Error returns the reason, prefixed with "refused: ".
func (e *RefusedError) Error() string { return "refused: " + e.Reason }

// Switchover starts to move the primary role to node to. If to is empty, it chooses the standby with the highest
// priority among the fittest nodes. Ties go to another zone, then to the most WAL, then to the least WAL left
// to replay. It returns a *RefusedError unless the move can be done promptly and without data loss. If the primary is
// fenced, Switchover starts a failover instead.
func Switchover(s State, v View, p Policy, to pgcluster.NodeID, reason string) (State, error) {
	if err := RefuseIfReleased(s); err != nil {
		return s, err
	}
	d := newRequest(s.clone(), v, p)
	if s.Op != nil {
		return s, &RefusedError{s.Op.busyReason()}
	}
	if s.Primary.Access != AccessOpen {
		return s, &RefusedError{s.explainNoPrimary()}
	}
	if s.isFenced(s.Primary.Node) {
		if err := d.replaceFenced(to, cmp.Or(reason, defaultReason)); err != nil {
			return s, err
		}
		return d.s, nil
	}
	r, ok := v.report(s.Primary.Node, p)
	if !ok || !r.Running() {
		return s, &RefusedError{fmt.Sprintf("the primary %s is unreachable or not running", s.Primary.Node)}
	}
	if len(r.Unready) > 0 {
		return s, &RefusedError{fmt.Sprintf("%s: %s", r.Node, words.ShortList(r.Unready))}
	}
	if to == s.Primary.Node {
		return s, &RefusedError{fmt.Sprintf("%s is already the primary", to)}
	}
	if m, known := s.Member(to); to != "" && (!known || m.Witness) {
		return s, &RefusedError{fmt.Sprintf("the cluster has no node %q that runs PostgreSQL", to)}
	}
	if s.hasOnlyPrimary() {
		return s, &RefusedError{"a single node has no standby to switch over to: add a node with pgctl node add, or use pgctl restart"}
	}
	best, refusals := d.switchoverTarget(r, to, p.toleratedFlaws())
	if best == "" {
		return s, &RefusedError{formatRefusals(refusals)}
	}
	if breaksRollback(s, v, p, best) {
		return s, &RefusedError{fmt.Sprintf("%s has not yet synchronized the replication slots that a rollback of the upgrade needs: try again in a few seconds", best)}
	}
	if reason == "" {
		reason = defaultReason
	}
	d.beginOperation(Operation{Kind: KindSwitchover, From: s.Primary.Node, To: best, Reason: reason}, PhaseCheckpoint)
	return d.s, nil
}

// replaceFenced starts the failover that an operator has requested for a fenced primary. It refuses if the operator named a node in to.
func (d *request) replaceFenced(to pgcluster.NodeID, reason string) error {
	id := d.s.Primary.Node
	r, ok := d.v.report(id, d.p)
	status := assessment{d.evaluator}
	switch {
	case to != "":
		return &RefusedError{fmt.Sprintf("%s is fenced, so xpd must choose the standby that has all acknowledged commits: do not name a target node", id)}
	case ok && !r.Down():
		return &RefusedError{fmt.Sprintf("%s is fenced, and its PostgreSQL has not stopped yet: try again", id)}
	case !d.canReplacePrimary():
		return &RefusedError{fmt.Sprintf("%s is fenced, and too few standbys are reachable to determine which has all acknowledged commits; %s",
			id, status.failoverNeeds())}
	}
	if least := d.nextK() + 1; d.countSyncCandidates(id) < least {
		return &RefusedError{fmt.Sprintf("%s is fenced, and commits on the next primary would wait for it: %d other nodes that can be synchronous are needed, "+
			"and the cluster has %d: run pgctl node add or pgctl unfence %s",
			id, least, d.countSyncCandidates(id), id)}
	}
	d.beginFailover(primaryLoss{reason: fmt.Sprintf("%s is fenced; %s", id, reason), evidence: d.collectEvidence()})
	return nil
}

// countSyncCandidates counts the members other than id that may join the sync set.
func (d *request) countSyncCandidates(id pgcluster.NodeID) int {
	n := 0
	for _, m := range d.s.Members {
		if m.ID != id && d.s.mayJoinSyncSet(m.ID) {
			n++
		}
	}
	return n
}
