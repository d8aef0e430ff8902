package failover

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// AbsenceKind is the reason why an operator has excluded a node from the cluster's work.
//
//openapi:schema {"enum": ["maintenance", "fence", "reclone"]}
type AbsenceKind string

// Kinds of absences.
const (
	AbsenceMaintenance AbsenceKind = "maintenance" // An operator works on the host, so xpd leaves its PostgreSQL alone.
	AbsenceFence       AbsenceKind = "fence"       // The node must not serve clients, so xpd keeps its PostgreSQL stopped.
	AbsenceReclone     AbsenceKind = "reclone"     // The node's data is replaced by a copy of the primary's data.
)

// Ended returns the kind of the history event that records the end of such an absence.
func (k AbsenceKind) Ended() string { return string(k) + " ended" }

// Absence is a period in which a node is out of service. The node is not a failover candidate, and no commit waits for it.
// The node first leaves the sync set (the standbys that confirm commits), and is treated like any other node until it has
// left. The number of standbys that a commit waits for does not change.
type Absence struct {
	Kind    AbsenceKind `json:"kind"`
	ID      uint64      `json:"id"` // The ID of the absence, from the same sequence as operation IDs.
	Since   time.Time   `json:"since"`
	Until   time.Time   `json:"until,omitzero"`    // The end of maintenance.
	Discard bool        `json:"discard,omitempty"` // If true, a reclone deletes the old data before the copy is made.
	// True if the reclone was cancelled. The absence ends once the node confirms that no delayed reclone order can delete its data.
	Cancelled bool   `json:"cancelled,omitempty"`
	Reason    string `json:"reason"`
	// True if the fence of the primary can never be lifted, because the node was released to plain PostgreSQL.
	Permanent bool `json:"permanent,omitempty"`
}

// String describes the absence for the node's notes in the status.
func (a Absence) String() string {
	switch a.Kind {
	case AbsenceMaintenance:
		return fmt.Sprintf("maintenance until %s: %s", explain.Time(a.Until), a.Reason)
	case AbsenceFence:
		if a.Permanent {
			return fmt.Sprintf("released to plain PostgreSQL at %s: %s", explain.Time(a.Since), a.Reason)
		}
		return fmt.Sprintf("fenced since %s: %s", explain.Time(a.Since), a.Reason)
	case AbsenceReclone:
		if a.Cancelled {
			return "reclone cancelled, waiting for the node to confirm that it keeps its data: " + a.Reason
		}
		return fmt.Sprintf("recloning since %s: %s", explain.Time(a.Since), a.Reason)
	}
	return string(a.Kind)
}

// Ends returns the pgctl command that ends the absence of node id.
func (a Absence) Ends(id pgcluster.NodeID) string {
	switch a.Kind {
	case AbsenceMaintenance:
		return fmt.Sprintf("pgctl maintenance %s --end", id)
	case AbsenceFence:
		return fmt.Sprintf("pgctl unfence %s", id)
	case AbsenceReclone:
		return fmt.Sprintf("pgctl reclone %s --cancel", id)
	}
	return ""
}

// isAbsent reports whether node id is in maintenance, fenced or being recloned.
func (s State) isAbsent(id pgcluster.NodeID) bool { _, ok := s.Absent[id]; return ok }

// absentNodes returns the IDs of all absent nodes, sorted.
func (s State) absentNodes() []pgcluster.NodeID {
	if len(s.Absent) == 0 {
		return nil // Fast path: every decision calls this function, and absences are rare.
	}
	return slices.Sorted(maps.Keys(s.Absent))
}

// isFenced reports whether an operator has fenced node id, so that its PostgreSQL must not run.
func (s State) isFenced(id pgcluster.NodeID) bool { return s.Absent[id].Kind == AbsenceFence }

// notPromotable reports whether node id must not be promoted, because it is absent or tagged nofailover.
func (s State) notPromotable(id pgcluster.NodeID) bool {
	m, _ := s.Member(id)
	return m.NoFailover || s.isAbsent(id)
}

// setAbsence returns a shallow copy of s in which node id has absence a. It records no event.
func (s State) setAbsence(id pgcluster.NodeID, a Absence) State {
	absences := map[pgcluster.NodeID]Absence{id: a}
	for o, existing := range s.Absent {
		if o != id {
			absences[o] = existing
		}
	}
	s.Absent = absences
	return s
}

// withAbsence returns s with a new or updated absence of node id, and records the change in the history. An absence with ID 0
// is new, and gets an ID and a start time.
func (s State) withAbsence(v View, id pgcluster.NodeID, a Absence) State {
	d := newDraft(s.clone(), v)
	if a.Reason == "" {
		a.Reason = defaultReason
	}
	if a.ID == 0 {
		a.ID, a.Since = d.nextID(), v.Wall.UTC().Round(0)
	}
	d.s = d.s.setAbsence(id, a)
	reason := a.Reason
	if !a.Until.IsZero() {
		reason = fmt.Sprintf("until %s: %s", explain.Time(a.Until), a.Reason)
	}
	d.record(Event{At: v.Wall, Epoch: s.Primary.Epoch, Kind: string(a.Kind), Node: id, Reason: reason})
	return d.s
}

// endAbsence returns node id to normal operation and records the event.
func (d *draft) endAbsence(id pgcluster.NodeID, reason string) {
	a := d.s.Absent[id]
	d.dropAbsence(id)
	d.record(Event{
		At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: a.Kind.Ended(), Node: id, Reason: reason,
		Took: max(0, d.v.Wall.Sub(a.Since)).Round(time.Millisecond),
	})
}

// dropAbsence removes the absence of node id. An empty map becomes nil, so that the state is unchanged by a JSON round
// trip.
func (d *draft) dropAbsence(id pgcluster.NodeID) {
	remaining := maps.Clone(d.s.Absent)
	delete(remaining, id)
	if len(remaining) == 0 {
		remaining = nil
	}
	d.s.Absent = remaining
}

// expireAbsences ends maintenance that has expired by the wall clock (see expirePause), and drops the absences of nodes
// that are no longer members.
func (d *draft) expireAbsences() {
	for _, id := range d.s.absentNodes() {
		a := d.s.Absent[id]
		if _, member := d.s.Member(id); !member {
			d.dropAbsence(id)
		} else if a.Kind == AbsenceMaintenance && !d.v.Wall.Before(a.Until) {
			d.endAbsence(id, "the maintenance window expired")
		}
	}
}

// commitsDependOn reports whether node id is in the sync set that Raft has recorded (Sync.Durable), in the set that
// PostgreSQL is switching to (Sync.Pending), or in the set with which a new primary is starting.
func (d *snapshot) commitsDependOn(id pgcluster.NodeID) bool {
	sync, op := d.s.Sync, d.s.Op
	return sync.Durable.Has(id) || (sync.Pending != nil && sync.Pending.Has(id)) || (op != nil && op.Sync.Has(id))
}

// orderAbsent orders the agent of an absent node to leave PostgreSQL alone (OrderRest, for maintenance) or to stop it (fence), and
// reports whether the node needs no other order. It returns false while commits depend on the node and during a reclone,
// because the node must then follow the primary.
func (d *reconciler) orderAbsent(r pgcluster.Report) bool {
	a, absent := d.s.Absent[r.Node]
	if !absent || d.commitsDependOn(r.Node) {
		return false
	}
	switch a.Kind {
	case AbsenceMaintenance:
		if r.Order.Kind != pgcluster.OrderRest {
			d.order(pgcluster.Order{Node: r.Node, Kind: pgcluster.OrderRest})
		}
		return true
	case AbsenceFence:
		d.keepStopped(r)
		return true
	case AbsenceReclone:
	}
	return false
}

// keepStopped orders a node to stop PostgreSQL, unless the node already has that order and PostgreSQL is down.
func (d *reconciler) keepStopped(r pgcluster.Report) {
	if r.Role != pgcluster.RoleNone && (r.Order.Kind != pgcluster.OrderStop || !r.Down()) {
		d.order(pgcluster.Order{Node: r.Node, Kind: pgcluster.OrderStop})
	}
}

// isReleased reports whether absence a is in effect: no commit depends on node id, and its agent has reported that it
// leaves PostgreSQL alone or has stopped it. The result is false for an unreachable node, and always false for a reclone.
func (d *snapshot) isReleased(id pgcluster.NodeID, a Absence) bool {
	r, ok := d.v.report(id, d.p)
	switch {
	case !ok || d.commitsDependOn(id):
		return false
	case a.Kind == AbsenceMaintenance:
		return r.Order.Kind == pgcluster.OrderRest || r.Role == pgcluster.RoleNone
	case a.Kind == AbsenceFence:
		return r.Down()
	}
	return false
}
