package failover

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// AbsenceKind is why people have the cluster do without a node.
type AbsenceKind string

// Kinds of absences.
const (
	AbsenceMaintenance AbsenceKind = "maintenance" // somebody works on the host: its PostgreSQL is left alone
	AbsenceFence       AbsenceKind = "fence"       // it must not serve: its PostgreSQL is kept stopped
	AbsenceReclone     AbsenceKind = "reclone"     // its data are replaced by a copy of the primary's
)

// Ended is the kind of the event that tells of the end.
func (k AbsenceKind) Ended() string { return string(k) + " ended" }

// Absence is an agreed time without a node. It is no candidate, and no commit waits for
// it: it leaves the sync set first, and until it has left, it is treated like any other.
// What a commit waits for (State.K) stays what it is.
type Absence struct {
	Kind    AbsenceKind `json:"kind"`
	ID      uint64      `json:"id"` // counted like operations
	Since   time.Time   `json:"since"`
	Until   time.Time   `json:"until,omitzero"`    // of maintenance
	Discard bool        `json:"discard,omitempty"` // of a reclone: the old data go before the copy is made
	// Cancelled: of a reclone that is not wanted any more. It ends once the node says
	// that no order of before, late on its way, can take its data from it.
	Cancelled bool   `json:"cancelled,omitempty"`
	Reason    string `json:"reason"`
}

// String says what it is, in the words of a note about the node.
func (a Absence) String() string {
	switch a.Kind {
	case AbsenceMaintenance:
		return fmt.Sprintf("maintenance until %s: %s", explain.Time(a.Until), a.Reason)
	case AbsenceFence:
		return fmt.Sprintf("fenced since %s: %s", explain.Time(a.Since), a.Reason)
	case AbsenceReclone:
		if a.Cancelled {
			return "it keeps its data, once it says so: " + a.Reason
		}
		return fmt.Sprintf("its data are made anew since %s: %s", explain.Time(a.Since), a.Reason)
	}
	return string(a.Kind)
}

// Ends is what to type to end the absence of id.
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

// absent reports whether people have the cluster do without id.
func (s State) absent(id pgcluster.NodeID) bool { _, ok := s.Absent[id]; return ok }

// leftOut returns the nodes that people have the cluster do without, in order.
func (s State) leftOut() []pgcluster.NodeID {
	if len(s.Absent) == 0 {
		return nil // nearly always, and every decision asks
	}
	return slices.Sorted(maps.Keys(s.Absent))
}

// fenced reports whether id must not run.
func (s State) fenced(id pgcluster.NodeID) bool { return s.Absent[id].Kind == AbsenceFence }

// notPromotable reports whether id must not be promoted.
func (s State) notPromotable(id pgcluster.NodeID) bool {
	m, _ := s.Member(id)
	return m.NoFailover || s.absent(id)
}

// absentFor returns s with a as the absence of id; the rest is shared.
func (s State) absentFor(id pgcluster.NodeID, a Absence) State {
	all := map[pgcluster.NodeID]Absence{id: a}
	for o, was := range s.Absent {
		if o != id {
			all[o] = was
		}
	}
	s.Absent = all
	return s
}

// withAbsence returns s with a new absence of id, or another end of one.
func (s State) withAbsence(v View, id pgcluster.NodeID, a Absence) State {
	d := edit(s.clone(), v)
	if a.Reason == "" {
		a.Reason = "asked for"
	}
	if a.ID == 0 {
		a.ID, a.Since = d.number(), v.Wall.UTC().Round(0)
	}
	d.s = d.s.absentFor(id, a)
	reason := a.Reason
	if !a.Until.IsZero() {
		reason = fmt.Sprintf("until %s: %s", explain.Time(a.Until), a.Reason)
	}
	d.record(Event{At: v.Wall, Epoch: s.Primary.Epoch, Kind: string(a.Kind), Node: id, Reason: reason})
	return d.s
}

// endAbsence lets id be a node like any other again.
func (d *draft) endAbsence(id pgcluster.NodeID, reason string) {
	a := d.s.Absent[id]
	d.dropAbsence(id)
	d.record(Event{
		At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: a.Kind.Ended(), Node: id, Reason: reason,
		Took: max(0, d.v.Wall.Sub(a.Since)).Round(time.Millisecond),
	})
}

// dropAbsence leaves none behind that is empty, so that the state reads back as it is.
func (d *draft) dropAbsence(id pgcluster.NodeID) {
	left := maps.Clone(d.s.Absent)
	delete(left, id)
	if len(left) == 0 {
		left = nil
	}
	d.s.Absent = left
}

// endAbsences ends maintenance whose time is up, by the wall clock as in endPause, and
// forgets nodes that are no members any more.
func (d *draft) endAbsences() {
	for _, id := range d.s.leftOut() {
		a := d.s.Absent[id]
		if _, member := d.s.Member(id); !member {
			d.dropAbsence(id)
		} else if a.Kind == AbsenceMaintenance && !d.v.Wall.Before(a.Until) {
			d.endAbsence(id, "it ended as it was meant to")
		}
	}
}

// relied reports whether commits may rest on id: in force, on its way, or in an epoch
// that is being opened.
func (d *situation) relied(id pgcluster.NodeID) bool {
	sync, op := d.s.Sync, d.s.Op
	return sync.Durable.Has(id) || (sync.Pending != nil && sync.Pending.Has(id)) || (op != nil && op.Sync.Has(id))
}

// orderAbsent orders a node that the cluster does without what it is to be meanwhile, and
// reports whether that is all that it is to be told. While commits may rest on it, and
// while its data are made anew, it is told to follow.
func (d *upkeep) orderAbsent(r pgcluster.Report) bool {
	a, absent := d.s.Absent[r.Node]
	if !absent || d.relied(r.Node) {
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

// keepStopped orders a node's PostgreSQL to be stopped, unless it is and was told to be.
func (d *upkeep) keepStopped(r pgcluster.Report) {
	if r.Role != pgcluster.RoleNone && (r.Order.Kind != pgcluster.OrderStop || !r.Down()) {
		d.order(pgcluster.Order{Node: r.Node, Kind: pgcluster.OrderStop})
	}
}

// released reports whether the cluster does without id as people want: no commit rests
// on it, and its agent has reported that it lets PostgreSQL alone, or has stopped it. Of a
// silent node that is not known.
func (d *situation) released(id pgcluster.NodeID, a Absence) bool {
	r, ok := d.v.report(id, d.p)
	switch {
	case !ok || d.relied(id):
		return false
	case a.Kind == AbsenceMaintenance:
		return r.Order.Kind == pgcluster.OrderRest || r.Role == pgcluster.RoleNone
	case a.Kind == AbsenceFence:
		return r.Down()
	}
	return false
}
