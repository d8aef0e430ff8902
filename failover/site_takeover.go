package failover

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// handOverSite runs the stop phase of a site switchover. Once the standby site has all WAL of the stopped primary, this site
// gives up the active role. That is the commit point. Any earlier failure reopens this site.
func (d *decision) handOverSite() {
	op, peerName := d.s.Op, d.s.Site.Peer.Name
	from, ok := d.v.report(op.From, d.p)
	stopped := ok && from.Shut() && from.Recruited == op.Epoch
	rollBack := func(why string, inPlace bool) {
		d.record(Event{At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: "aborted", From: op.From, Reason: "the site switchover was rolled back: " + why})
		d.v.PhaseSince = d.v.Now
		d.recruitInstead("the site switchover was rolled back: "+why, inPlace)
	}
	switch {
	case stopped && from.PositionKnown && d.peerHasWAL(from.Position):
		d.becomeStandbySite(d.s.Site.Term + 1)
		d.s.Site.Handover = &from.Position
		d.record(Event{
			At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: string(op.Kind), From: op.From, Steps: op.Steps,
			Reason: fmt.Sprintf("to site %s: %s", peerName, op.Reason), Took: max(0, d.v.Wall.Sub(op.Began)).Round(time.Millisecond),
		})
	case stopped && !from.PositionKnown:
		rollBack(fmt.Sprintf("%s did not shut down cleanly", op.From), false)
	case d.v.timeSinceReport(op.From) >= d.p.Silence:
		rollBack(fmt.Sprintf("%s became unreachable", op.From), false)
	case d.v.Now-d.v.PhaseSince >= handoverWait:
		rollBack(fmt.Sprintf("site %s did not confirm the end of the WAL within %s", peerName, handoverWait), stopped)
	case !stopped:
		d.order(pgcluster.Order{Node: op.From, Kind: pgcluster.OrderStop, Site: pgcluster.SiteOrder{HandOver: true}})
	}
}

// peerHasWAL reports whether the standby site stores the WAL up to end as safely as it would store a commit.
func (d *snapshot) peerHasWAL(end pgcluster.Position) bool {
	peer, ok := d.peerReport()
	follows := ok && peer.Role == SiteStandby && peer.Term == d.s.Site.Term && peer.Source.Epoch == d.s.Primary.Epoch
	// The standby site has committed that the primary is closed, which shows that its Raft group can decide to take over.
	return follows && !peer.Source.Open && peer.hasQuorum(func(n SiteNode) bool { return n.Position.Timeline == end.Timeline && n.Position.LSN >= end.LSN })
}

// beginTakeover makes a standby site the active site of term, and starts the operation that promotes one of its nodes.
func (d *decision) beginTakeover(term uint64, phase Phase, reason string) {
	old := d.s.Site
	d.s.Site = &Site{Name: old.Name, Role: SiteActive, Term: term, LossBefore: old.LossBefore, Peer: old.Peer, Copied: old.Copied, Relay: old.Relay}
	// No commit has relied on this rule. It provides k and the candidates for the first sync set.
	rule := pgcluster.SyncSet{K: d.s.K()}
	for _, m := range d.s.dataMembers() {
		if !d.s.isAbsent(m.ID) { // Recruiting would start a member of the rule, even if it is fenced.
			rule = rule.With(m.ID)
		}
	}
	for _, id := range d.s.absentNodes() {
		if a := d.s.Absent[id]; a.Kind == AbsenceReclone && !a.Cancelled && len(rule.Members) <= rule.K {
			d.cancelReclone(id, neededForCommits)
		}
	}
	d.s.Sync = Sync{Durable: rule, Seq: d.s.Sync.Seq + 1}
	d.beginOperation(Operation{Kind: KindTakeover, Reason: reason}, phase)
	if peer := d.v.Site.Report; peer != nil { // Sinks store epochs in the database, and compare them across sites.
		d.s.Op.Epoch = max(d.s.Op.Epoch, peer.Epoch+1)
		d.s.Op.Steps[0].Epoch = d.s.Op.Epoch
	}
	d.v.PhaseSince = d.v.Now
}

// awaitFence runs the fence phase of a forced promotion. The nodes keep streaming while a reachable active site stops its
// primary, so that they receive that primary's last WAL.
func (d *decision) awaitFence() {
	peer, reachable := d.peerReport()
	if reachable {
		d.s.Site.MinTimeline = max(d.s.Site.MinTimeline, peer.Lineage.Current()+timelineGap+1)
		d.s.Site.LossBefore = d.s.Site.MinTimeline
	}
	if !reachable || !d.s.Site.Unfenced || d.v.Now-d.v.PhaseSince >= fenceWait {
		d.s.Op.enterPhase(PhaseRecruit, d.v)
		d.v.PhaseSince = d.v.Now
		d.recruit()
	}
}

// chooseForcedTakeover returns the pledged standby with the most recent WAL, or false while a better node may yet pledge.
func (d *evaluator) chooseForcedTakeover(pledged map[pgcluster.NodeID]pgcluster.Report) (pgcluster.NodeID, bool) {
	var candidates []pgcluster.Report
	for _, m := range d.s.dataMembers() {
		r, reachable := d.v.report(m.ID, d.p)
		_, hasPledged := pledged[m.ID]
		switch {
		case !reachable || !d.mayLeadTakeover(r):
		case hasPledged && isPositionedStandby(r):
			candidates = append(candidates, r)
		case r.Led <= d.s.Primary.Epoch && d.v.Now-d.v.PhaseSince < d.p.PromoteWait:
			return "", false
		}
	}
	if len(candidates) == 0 {
		return d.restartCandidate(pledged)
	}
	best := slices.MinFunc(candidates, func(a, b pgcluster.Report) int {
		return cmp.Or(d.compareForTakeover(b, a), d.comparePromotable(a, b))
	})
	for _, id := range d.s.Op.Tried { // An earlier choice with more of the other site's WAL is restarted instead.
		r, ok := d.v.report(id, d.p)
		if ok && r.Role == pgcluster.RolePrimary && d.endOnLineage(r) > d.endOnLineage(best) && d.v.Now-d.v.PhaseSince < d.p.PromoteWait {
			return d.restartCandidate(pledged)
		}
	}
	return best.Node, true
}

// mayLeadTakeover reports whether r's node has usable data and may be promoted.
func (d *snapshot) mayLeadTakeover(r pgcluster.Report) bool {
	hasData := r.Role != pgcluster.RoleNone && !hasUnusableData(r) && r.SystemID == d.s.SystemID && !predatesRestore(d.s, r)
	return hasData && !d.s.notPromotable(r.Node) && (lastEpoch(r) > d.s.Primary.Epoch || !d.hasAmbiguousTimeline(r))
}

// hasAmbiguousTimeline reports whether r shows WAL of a failed promotion, whose timeline number a later primary has used again.
// Other WAL of an unopened epoch does no harm, and all nodes have such WAL if the site was deposed during a failover.
func (d *snapshot) hasAmbiguousTimeline(r pgcluster.Report) bool {
	before := d.s.timelineBefore(lastEpoch(r))
	isReused := func(t pgcluster.Timeline) bool { return t > before && (t == r.Position.Timeline || r.Lineage.Has(t)) }
	return d.hasUnopenedWAL(r) && (slices.ContainsFunc(d.s.Epochs, func(e Epoch) bool { return isReused(e.Timeline) }) ||
		slices.ContainsFunc(d.s.Lineage, func(s pgcluster.Switch) bool { return isReused(s.Child) }))
}

// compareForTakeover is positive if a has more of the last known primary's WAL than b. A later timeline alone does not show
// that, because a node that has yet to rewind can be on a timeline that the other site never had.
func (d *snapshot) compareForTakeover(a, b pgcluster.Report) int {
	return cmp.Or(cmp.Compare(d.endOnLineage(a), d.endOnLineage(b)), compareProgress(endOfCompleteRecords(a), endOfCompleteRecords(b)))
}

// endOnLineage returns the LSN at which r's WAL ends or leaves the cluster's lineage.
func (d *snapshot) endOnLineage(r pgcluster.Report) pgcluster.LSN {
	end := endOfCompleteRecords(r)
	for _, s := range slices.Backward(r.Lineage) {
		if s.Child == end.Timeline && !d.s.Lineage.Has(s.Child) {
			end = pgcluster.Position{Timeline: s.Parent, LSN: s.At}
		}
	}
	if at, left := d.s.Lineage.Left(end.Timeline); left {
		return min(end.LSN, at)
	}
	return end.LSN
}

// needsDemotion reports whether r's node was a primary before the site became a standby site, and has not run since. Only a
// promotion starts a new timeline, so the node must become a standby before it can take over.
func (d *snapshot) needsDemotion(r pgcluster.Report) bool {
	return d.s.isTakingOver() && r.Role == pgcluster.RolePrimary && r.Led <= d.s.Primary.Epoch
}

// completeSiteOrder adds the fields that o needs in a cluster with two sites.
func (d *snapshot) completeSiteOrder(o pgcluster.Order) pgcluster.Order {
	switch site := d.s.Site; {
	case site == nil:
	case o.Kind == pgcluster.OrderFollow:
		o.Site.Source, o.Site.SourceEpoch = site.Source.Node, site.Source.Epoch
	case o.Kind == pgcluster.OrderRecruit:
		o.Site.Demote = d.needsDemotion(d.v.Reports[o.Node].Report)
	case o.Kind == pgcluster.OrderLead:
		o.Site.MinTimeline = max(o.Site.MinTimeline, site.MinTimeline)
	}
	return o
}
