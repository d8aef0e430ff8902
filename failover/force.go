package failover

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Forced records that an operator has accepted the loss of acknowledged writes in a failover.
//
//openapi:inline
type Forced struct {
	To     pgcluster.NodeID `json:"to,omitempty"` // The node to promote. The default is the node that has the most WAL.
	Reason string           `json:"reason"`
	Loss   *DataLoss        `json:"loss,omitempty"` // The minimum loss. It is set once a node that may be missing commits is chosen.

	Timeline pgcluster.Timeline `json:"timeline,omitempty"` // The lowest timeline that the promotion may create. It is set together with the loss.
}

// The lost nodes may have started epochs and timelines of which the survivors know nothing, so a forced failover skips numbers of both.
const (
	forcedEpochGap    = 1000
	forcedTimelineGap = timelineGap / 5 // A promotion of the standby site must still get a later timeline.
)

// DataLoss is the WAL that a node was known to be missing when it was promoted without a quorum. The real loss can be larger,
// because the lost primary may have written after its last report.
type DataLoss struct {
	Has   pgcluster.Position `json:"has"`    // The end of the node's WAL.
	Known pgcluster.Position `json:"known"`  // The last reported end of the cluster's WAL.
	Bytes int64              `json:"bytes"`  // The amount of WAL between the two positions.
	For   time.Duration      `json:"for_ns"` // The time from the node's last streaming to the primary's last report, or -1 if unknown.
}

// String summarizes the loss in one phrase.
func (l DataLoss) String() string {
	if l.Bytes == 0 {
		return fmt.Sprintf("any commits after WAL position %s are lost; their number is unknown", l.Has)
	}
	out := fmt.Sprintf("at least %d bytes of WAL are lost, from %s to %s", l.Bytes, l.Has, l.Known)
	if l.For >= 0 {
		out += fmt.Sprintf(", written within %s", explain.Tenths(l.For))
	}
	return out
}

// chooseOrForce returns the node to promote, or false if no node can be chosen yet. It prefers a node that is certain to
// have every acknowledged commit. Otherwise, if an operator has accepted data loss, it returns the best available standby.
//
// Without a quorum, a surviving old primary may still acknowledge commits with the unreachable standbys. That cannot be
// ruled out. However, a node that has lost contact stops trusting the old primary when its lease expires, so a forced
// choice waits for one lease period.
func (d *decision) chooseOrForce() (pgcluster.NodeID, bool) {
	forced := d.s.Op.Forced
	if to, ok := d.chooseCandidate(); ok {
		if forced != nil && (forced.Loss == nil || to == d.s.Op.From) {
			d.s.Op.Forced = nil // No data is lost: forcing was unnecessary, or the old primary is back with all of its WAL.
		}
		return to, true
	}
	if forced == nil || d.v.Now-d.v.PhaseSince < d.p.Lease {
		return "", false
	}
	best, ok := d.bestForcedCandidate(*forced)
	if ok {
		d.acceptDataLoss(best)
	}
	return best.Node, ok
}

// bestForcedCandidate returns the standby with the most WAL among the standbys that have pledged to reject the old
// primary, or false if there is none. It excludes standbys with WAL from an epoch whose primary never accepted clients,
// because such WAL cannot be distinguished from the cluster's WAL.
func (d *evaluator) bestForcedCandidate(f Forced) (pgcluster.Report, bool) {
	var candidates []pgcluster.Report
	for id, r := range d.pledgedReports() {
		allowed := id == f.To || (f.To == "" && !d.s.notPromotable(id))
		if isPositionedStandby(r) && d.onLineage(r) && allowed {
			candidates = append(candidates, r)
		}
	}
	if len(candidates) == 0 {
		return pgcluster.Report{}, false
	}
	return slices.MinFunc(candidates, func(a, b pgcluster.Report) int {
		return cmp.Or(b.Position.Compare(a.Position), cmp.Compare(a.Node, b.Node))
	}), true
}

// acceptDataLoss moves the floor (the lowest position to promote) to r's last complete record, and records the loss. Later WAL
// on other nodes is diverged WAL from now on. Diverged WAL on r's own timeline is recognized by its position and rewound.
// The epochs that r never had are dropped from State.Epochs, which causes the nodes that followed those epochs to be recloned.
// A node of an earlier release may even reuse the numbers of their timelines.
func (d *decision) acceptDataLoss(r pgcluster.Report) {
	known := d.lastKnownPosition()
	if before := d.s.Op.Forced.Loss; before != nil {
		known = maxPosition(known, before.Known) // An earlier forced candidate has also failed.
	}
	loss := DataLoss{Has: r.Position, Known: known, For: -1}
	if known.LSN > r.Position.LSN {
		loss.Bytes = int64(min(known.LSN-r.Position.LSN, 1<<62)) // The limit prevents an overflow.
	}
	from, seen := d.v.Reports[d.s.Op.From]
	if streamed, ok := d.v.Streamed[r.Node]; ok && seen {
		loss.For = max(0, from.At-streamed)
	}
	forced := *d.s.Op.Forced
	forced.Loss, forced.Timeline = &loss, d.firstTimelineAfterLoss()
	d.s.Op.Forced = &forced
	d.s.Floor = endOfCompleteRecords(r)
	noteDivergence(&d.s)
	d.s.Epochs = slices.DeleteFunc(slices.Clone(d.s.Epochs), func(e Epoch) bool {
		return e.Epoch > lastEpoch(r) || e.Timeline > r.Position.Timeline
	})
}

// firstTimelineAfterLoss returns a timeline well above those that the lost nodes are known to have used. Neither a backup repository nor a
// standby site could tell two uses of a number apart.
func (d *snapshot) firstTimelineAfterLoss() pgcluster.Timeline {
	highest := d.highestOwnTimeline()
	if d.s.Site == nil { // Otherwise the archived timeline can come from a promotion of the other site, which must stay ahead.
		highest = max(highest, newestArchivedTimeline(d.s, d.v))
	}
	return highest + forcedTimelineGap + 1
}

// highestOwnTimeline returns the highest timeline in the lineage or in any node's last report.
func (d *snapshot) highestOwnTimeline() pgcluster.Timeline {
	highest := d.s.Lineage.Current()
	for _, o := range d.v.Reports {
		highest = max(highest, o.Report.Position.Timeline)
	}
	return highest
}

// lastKnownPosition returns the highest WAL position in the cluster's history that any node has reported, including
// nodes that are now unreachable.
func (d *evaluator) lastKnownPosition() pgcluster.Position {
	end := d.s.Floor
	for _, m := range d.s.Members {
		o, seen := d.v.Reports[m.ID]
		hasPosition := seen && o.Report.PositionKnown && o.Report.SystemID == d.s.SystemID
		if hasPosition && d.onLineage(o.Report) && o.Report.Position.Compare(end) > 0 {
			end = o.Report.Position
		}
	}
	return end
}

// reasonWithLoss returns the operation's reason, followed by a description of any data loss.
func (op *Operation) reasonWithLoss() string {
	if op.Forced == nil || op.Forced.Loss == nil {
		return op.Reason
	}
	return fmt.Sprintf("%s; data loss accepted (%s): %s", op.Reason, op.Forced.Reason, op.Forced.Loss)
}

// dataLoss returns the data that the operation lost, or nil.
func (op *Operation) dataLoss() *DataLoss {
	if op.Forced == nil {
		return nil
	}
	return op.Forced.Loss
}
