package failover

import (
	"cmp"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// chooseCandidate returns the node to promote, and reports whether enough nodes have pledged to choose that node. A
// pledge is a durable promise to reject orders and WAL from older epochs. Any of the following is enough:
//   - A quorum of the durable sync set (the set that Raft has recorded) has pledged. One of these nodes has every
//     acknowledged commit, and so does any node with as much WAL as each of them.
//   - The last primary that accepted clients has pledged and is down. It has every acknowledged
//     commit. A fenced primary also has unacknowledged commits, so a quorum is preferred then.
//   - This operation has chosen a node before. The earlier quorum set the floor (State.Floor, the lowest
//     position to promote), so every node at or above the floor has every acknowledged commit.
//
// The chosen node must itself have pledged.
func (d *evaluator) chooseCandidate() (pgcluster.NodeID, bool) {
	op := d.s.Op
	pledged := d.pledgedReports()
	if d.s.isForcingTakeover() {
		return d.chooseForcedTakeover(pledged)
	}
	from, fromPledged := pledged[op.From]
	fromPledged = fromPledged && from.Down()
	if op.InPlace {
		return op.From, fromPledged
	}
	if floor, ok := d.safePosition(pledged); ok {
		if best, ok := d.bestStandby(pledged, floor); ok {
			return best, true
		}
	}
	return d.restartCandidate(pledged)
}

// safePosition returns a WAL position that includes every acknowledged commit, and reports whether the pledges suffice
// to determine such a position.
func (d *evaluator) safePosition(pledged map[pgcluster.NodeID]pgcluster.Report) (pgcluster.Position, bool) {
	floor := d.s.Floor
	from, ok := pledged[d.s.Op.From]
	shutDownCleanly := ok && from.Shut() && from.PositionKnown && d.onLineage(from)
	// WAL that only a fenced primary has was never acknowledged, and the primary is not restarted to provide it.
	if shutDownCleanly && !d.s.isFenced(from.Node) {
		return maxPosition(floor, from.Position), true
	}
	if len(d.s.Op.Tried) > 0 || d.s.isTakingOver() { // In a takeover, the floor is the end of the other site's WAL.
		return floor, true
	}
	var held []pgcluster.Position
	for _, id := range d.s.Sync.Durable.Members {
		// A node with an unknown position may hold commits that the others lack.
		if r, ok := pledged[id]; ok && isPositionedStandby(r) && d.onLineage(r) {
			held = append(held, endOfCompleteRecords(r))
		}
	}
	quorum := d.s.Sync.Durable.Quorum()
	switch {
	case len(held) >= quorum:
		// With more pledges than a quorum, the nodes with the least WAL also form a quorum.
		slices.SortFunc(held, pgcluster.Position.Compare)
		return maxPosition(floor, held[quorum-1]), true
	case shutDownCleanly:
		return maxPosition(floor, from.Position), true
	}
	return floor, false
}

// endOfCompleteRecords returns the end of the last complete WAL record in r. A commit is acknowledged only once its whole record
// is flushed, so the result includes every commit that r's node has confirmed. Unlike r.Position, the result stays in the node's
// WAL through a restart and through a change of timeline. If the node reports no partial record for its current position, as
// earlier releases never do, the result is r.Position. See docs/internals/decisions/partial-wal-records.md.
func endOfCompleteRecords(r pgcluster.Report) pgcluster.Position {
	if r.Partial.Received != r.Position {
		return r.Position
	}
	return pgcluster.Position{Timeline: r.Position.Timeline, LSN: r.Partial.Start}
}

func maxPosition(a, b pgcluster.Position) pgcluster.Position {
	if a.Compare(b) < 0 {
		return b
	}
	return a
}

// restartCandidate returns a stopped former primary that is certain to have every acknowledged commit. Once the
// standbys have had time to pledge, restarting that node in place is better than waiting. The wait is longer if the
// node's disk refused writes and another node may have more space. A node whose promotion has just failed, perhaps because
// of a full disk, is chosen only if there is no other node. The boolean result is false if no node qualifies yet.
func (d *evaluator) restartCandidate(pledged map[pgcluster.NodeID]pgcluster.Report) (pgcluster.NodeID, bool) {
	if !d.waitedForStandbys() {
		return "", false
	}
	var failed pgcluster.NodeID
	for _, id := range slices.Concat([]pgcluster.NodeID{d.s.Op.From}, d.s.Op.Tried) {
		r, ok := pledged[id]
		switch {
		case !ok || !r.Down() || r.Role != pgcluster.RolePrimary || d.s.isFenced(id):
		case refusesForDisk(r) && d.v.Now-d.v.PhaseSince < d.p.PromoteWait && !d.allFillWithPrimary(r):
		case id == d.s.Op.Failed:
			failed = id
		default:
			return id, true
		}
	}
	return failed, failed != ""
}

// waitedForStandbys reports whether the current phase has lasted for Policy.RecruitWait, the time that standbys get to pledge.
func (d *evaluator) waitedForStandbys() bool { return d.v.Now-d.v.PhaseSince >= d.p.RecruitWait }

// pledgedReports returns the reports of the nodes that have pledged to the operation's epoch and stopped streaming.
func (d *evaluator) pledgedReports() map[pgcluster.NodeID]pgcluster.Report {
	out := map[pgcluster.NodeID]pgcluster.Report{}
	for _, m := range d.s.dataMembers() {
		if r, ok := d.v.report(m.ID, d.p); ok && r.Recruited == d.s.Op.Epoch && r.SystemID == d.s.SystemID {
			out[m.ID] = r
		}
	}
	return out
}

// bestStandby returns the best pledged standby that has the cluster's WAL up to floor, or false if there is none. It
// prefers nodes with free disk space and the mildest flaws (see findFlaws), and then the most WAL. Ties go to a node outside the
// lost primary's zone, then to the higher priority, then to the least WAL left to replay.
//
// A node that cannot be synchronous is a last resort. A node that is absent or tagged nofailover is never chosen.
func (d *evaluator) bestStandby(pledged map[pgcluster.NodeID]pgcluster.Report, floor pgcluster.Position) (pgcluster.NodeID, bool) {
	var candidates []pgcluster.Report
	for _, m := range d.s.dataMembers() {
		r, ok := pledged[m.ID]
		if !ok || d.s.notPromotable(m.ID) || (!canBeSync(m) && !d.waitedForStandbys()) {
			continue
		}
		if d.hasRequiredWAL(r, floor) && !isFullLikePrimary(d.s, d.v, d.p, r) {
			candidates = append(candidates, r)
		}
	}
	if len(candidates) == 0 {
		return "", false
	}
	return slices.MinFunc(candidates, d.comparePromotable).Node, true
}

// hasRequiredWAL reports whether r comes from a running standby whose WAL belongs to the cluster's history and includes
// floor.
func (d *evaluator) hasRequiredWAL(r pgcluster.Report, floor pgcluster.Position) bool {
	return isPositionedStandby(r) && reachesFloor(r, floor) && d.onLineage(r)
}

// comparePromotable orders failover candidates as bestStandby describes. The result is negative if a is better than b.
func (d *evaluator) comparePromotable(a, b pgcluster.Report) int {
	m, _ := d.s.Member(a.Node)
	o, _ := d.s.Member(b.Node)
	from := d.s.Op.From
	return cmp.Or(
		compareBools(!canBeSync(m), !canBeSync(o)),
		compareBools(lowOnDisk(a), lowOnDisk(b)),
		cmp.Compare(d.rankFitness(a.Node), d.rankFitness(b.Node)),
		b.Position.Compare(a.Position),
		compareBools(d.s.sameZone(a.Node, from), d.s.sameZone(b.Node, from)),
		cmp.Compare(o.Priority, m.Priority),
		cmp.Compare(b.Replayed, a.Replayed),
		cmp.Compare(a.Node, b.Node),
	)
}

// compareBools orders false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// comparePreference orders members by their suitability as the first primary, best first.
func comparePreference(a, b pgcluster.Member) int {
	return cmp.Or(
		compareBools(a.NoFailover || !canBeSync(a), b.NoFailover || !canBeSync(b)),
		cmp.Compare(b.Priority, a.Priority),
	)
}

// isPositionedStandby reports whether r comes from a running standby whose WAL position is known.
func isPositionedStandby(r pgcluster.Report) bool {
	return r.Running() && r.Role == pgcluster.RoleStandby && r.PositionKnown
}

// hasUnusableData reports whether r's PostgreSQL is down and cannot start, because a rewind was interrupted (Torn) or
// the control file is unreadable (Damaged).
func hasUnusableData(r pgcluster.Report) bool { return r.Down() && (r.Torn || r.Damaged != "") }

// reachesFloor reports whether the WAL of r includes floor: r's lineage stays on floor's timeline at least up to floor,
// and r's WAL ends at or after floor.
func reachesFloor(r pgcluster.Report, floor pgcluster.Position) bool {
	return floor.Timeline == 0 || (r.Position.LSN >= floor.LSN && r.Lineage.Holds(floor))
}

// onLineage reports whether r's WAL belongs to the cluster's recorded history. That is the case if the node could
// follow the last primary that accepted clients, or if the node's WAL continues that primary's WAL. Timeline numbers can
// repeat, so two kinds of node never qualify: a node that became primary in a later epoch (Report.Led) without this operation
// choosing it, and a node that may hold WAL from an earlier epoch whose primary never accepted clients.
func (d *evaluator) onLineage(r pgcluster.Report) bool {
	if r.Led > d.s.Primary.Epoch && !slices.Contains(d.s.Op.Tried, r.Node) {
		return false
	}
	if lastEpoch(r) <= d.s.Primary.Epoch && d.hasUnopenedWAL(r) {
		return false
	}
	return d.s.Lineage.Holds(r.Position) || r.Lineage.Has(d.s.Lineage.Current())
}
