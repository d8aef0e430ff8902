package failover

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Forced says that people accept that acknowledged data is lost.
type Forced struct {
	To     pgcluster.NodeID `json:"to,omitempty"` // the node to promote; the one with most WAL if empty
	Reason string           `json:"reason"`
	Loss   *DataLoss        `json:"loss,omitempty"` // once a node was chosen that may lack data
}

// DataLoss is what a node lacked when it was promoted without a quorum, as far as this
// was known. It may be more: the lost primary may have written after its last report.
type DataLoss struct {
	Has   pgcluster.Position `json:"has"`    // the end of its WAL
	Known pgcluster.Position `json:"known"`  // the end of the cluster's, as last heard
	Bytes int64              `json:"bytes"`  // of WAL between the two
	For   time.Duration      `json:"for_ns"` // since it last streamed from the primary until that was last heard; -1 unknown
}

// String tells it in a few words.
func (l DataLoss) String() string {
	out := fmt.Sprintf("at least %d bytes of WAL are lost, from %s to %s", l.Bytes, l.Has, l.Known)
	if l.For >= 0 {
		out += fmt.Sprintf(", written within %s", explain.Tenths(l.For))
	}
	return out
}

// pick returns the node to promote: one that is sure to have everything, or else, where people
// accept that data is lost, the best that there is.
//
// Without a quorum the old primary may still acknowledge with those that are not here,
// if it lives. That cannot be ruled out; but a node that hears of it only from nodes that
// lost touch stops trusting it when the lease ends, and so long the choice waits.
func (d *decision) pick() (pgcluster.NodeID, bool) {
	forced := d.s.Op.Forced
	if to, ok := d.choose(); ok {
		if forced != nil && (forced.Loss == nil || to == d.s.Op.From) {
			d.s.Op.Forced = nil // it was not needed after all, or the old primary is back with everything
		}
		return to, true
	}
	if forced == nil || d.v.Now-d.v.PhaseSince < d.p.Lease {
		return "", false
	}
	best, ok := d.bestOf(*forced)
	if ok {
		d.giveUp(best)
	}
	return best.Node, ok
}

// bestOf returns the standby with most WAL of those that pledged. One with WAL of an
// epoch that never opened will not do: it cannot be told from the cluster's.
func (d *succession) bestOf(f Forced) (pgcluster.Report, bool) {
	var all []pgcluster.Report
	for id, r := range d.pledged() {
		if readable(r) && d.onLineage(r) && (id == f.To || (f.To == "" && !d.s.notPromotable(id))) {
			all = append(all, r)
		}
	}
	if len(all) == 0 {
		return pgcluster.Report{}, false
	}
	return slices.MinFunc(all, func(a, b pgcluster.Report) int {
		return cmp.Or(b.Position.Compare(a.Position), cmp.Compare(a.Node, b.Node))
	}), true
}

// giveUp makes the WAL of r all that there is. What others have beyond it is foreign
// from now on: WAL of r's own timeline is told by its position, and rewound. Timelines
// that r never had are not told by anything, for its promotion may take the number of
// one of them again; so their epochs are forgotten, which makes them like epochs that
// never opened, and their followers are cloned.
func (d *decision) giveUp(r pgcluster.Report) {
	known := d.knownEnd()
	if before := d.s.Op.Forced.Loss; before != nil {
		known = higher(known, before.Known) // the first choice failed, too
	}
	loss := DataLoss{Has: r.Position, Known: known, For: -1}
	if known.LSN > r.Position.LSN {
		loss.Bytes = int64(min(known.LSN-r.Position.LSN, 1<<62))
	}
	from, seen := d.v.Reports[d.s.Op.From]
	if streamed, ok := d.v.Streamed[r.Node]; ok && seen {
		loss.For = max(0, from.At-streamed)
	}
	forced := *d.s.Op.Forced
	forced.Loss = &loss
	d.s.Op.Forced = &forced
	d.s.Floor = r.Position
	d.s.Epochs = slices.DeleteFunc(slices.Clone(d.s.Epochs), func(e Epoch) bool {
		return e.Epoch > lastEpoch(r) || e.Timeline > r.Position.Timeline
	})
}

// knownEnd returns the furthest position in the cluster's history that was heard of:
// also from nodes that are silent now.
func (d *succession) knownEnd() pgcluster.Position {
	end := d.s.Floor
	for _, m := range d.s.Members {
		o, seen := d.v.Reports[m.ID]
		if seen && o.Report.PositionKnown && o.Report.SystemID == d.s.SystemID && d.onLineage(o.Report) && o.Report.Position.Compare(end) > 0 {
			end = o.Report.Position
		}
	}
	return end
}

// lossReason is the reason of an operation with what was lost in it.
func (op *Operation) lossReason() string {
	if op.Forced == nil || op.Forced.Loss == nil {
		return op.Reason
	}
	return fmt.Sprintf("%s; data loss accepted (%s): %s", op.Reason, op.Forced.Reason, op.Forced.Loss)
}

// lost is what was lost in an operation, or nil.
func (op *Operation) lost() *DataLoss {
	if op.Forced == nil {
		return nil
	}
	return op.Forced.Loss
}
