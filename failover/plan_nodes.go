package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// plannedNodes describes every data node. It calls choice for the verdict on each node except the primary.
func (d *planner) plannedNodes(choice func(pgcluster.NodeID) (Choice, explain.Fact)) []PlannedNode {
	var out []PlannedNode
	for _, m := range d.s.dataMembers() {
		c, why := ChoicePrimary, explain.Fact(explain.Irrelevant)
		if m.ID != d.s.Primary.Node {
			c, why = choice(m.ID)
		}
		out = append(out, d.asAssessment().plannedNode(m.ID, c, why.String()))
	}
	return out
}

// plannedNode combines the status of node id with the plan's verdict c and the reason for that verdict.
func (d *assessment) plannedNode(id pgcluster.NodeID, c Choice, why string) PlannedNode {
	n := d.nodeStatus(id)
	return PlannedNode{ID: id, Choice: c, Why: why, State: n.State, Timeline: n.Timeline, LSN: n.LSN, Gap: n.Gap, Age: n.Age}
}

// explainChoices fills in the verdict and the reason for every node, assuming that all nodes in Plan.Recruits have
// detached from the old primary.
func (d *planner) explainChoices(out *Plan) {
	ranked := d.rankCandidates()
	out.Nodes = d.plannedNodes(func(id pgcluster.NodeID) (Choice, explain.Fact) {
		if id == out.To && out.Forced != nil { // Data loss was accepted earlier, so missing WAL does not matter.
			return ChoiceChosen, explain.HasMost
		}
		if why := d.ineligibleReason(id); why != nil {
			return ChoiceNo, why
		}
		switch i := slices.IndexFunc(ranked, func(r pgcluster.Report) bool { return r.Node == id }); {
		case out.To == "":
			return ChoiceNo, explain.Unsure
		case id == out.To && len(ranked) == 1:
			return ChoiceChosen, explain.OnlyOne
		case i == 0 && id == out.To:
			return ChoiceChosen, d.failoverPreference(ranked[0], ranked[1])
		case i > 0 && ranked[0].Node == out.To:
			return ChoicePossible, explain.Behind{Best: ranked[0].Node, Why: d.failoverPreference(ranked[0], ranked[i])}
		}
		return ChoiceNo, explain.NotNeeded
	})
	for i, n := range out.Nodes {
		switch {
		case n.ID == out.To && n.ID == out.From:
			out.Nodes[i].Choice, out.Nodes[i].Why = ChoiceChosen, explain.InPlace.String()
			fallthrough
		case n.ID == out.To:
			out.Why = out.Nodes[i].Why
		}
	}
}

// rankCandidates returns the promotable nodes, best first, in the order that bestStandby uses.
func (d *planner) rankCandidates() []pgcluster.Report {
	pledged := d.pledgedReports()
	floor, ok := d.safePosition(pledged)
	if !ok {
		return nil
	}
	var out []pgcluster.Report
	for _, m := range d.s.dataMembers() {
		r, ok := pledged[m.ID]
		if ok && !d.s.notPromotable(m.ID) && d.hasRequiredWAL(r, floor) && !isFullLikePrimary(d.s, d.v, d.p, r) {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, d.comparePromotable)
	return out
}

// ineligibleReason returns the reason why a failover cannot promote node id, or nil if the node is eligible.
func (d *planner) ineligibleReason(id pgcluster.NodeID) explain.Fact {
	m, _ := d.s.Member(id)
	r, ok := d.v.report(id, d.p)
	floor, _ := d.safePosition(d.pledgedReports())
	switch {
	case !ok:
		return explain.Unheard
	case r.Torn && r.Down():
		return explain.HalfRewound
	case hasUnusableData(r):
		return explain.Damaged
	case r.Role == pgcluster.RoleNone:
		return explain.NoData
	case r.SystemID != d.s.SystemID:
		return explain.OtherCluster
	case m.NoFailover:
		return explain.NoFailover
	case d.s.isAbsent(id):
		return explain.LeftOut{Absence: d.s.Absent[id]}
	case r.Role == pgcluster.RolePrimary:
		return explain.NotRejoined
	case !r.Running():
		return explain.NotRunning{Process: r.Process}
	case !r.PositionKnown:
		return explain.EndUnknown
	case !d.onLineage(r):
		return explain.ForeignWAL
	case r.Position.LSN < floor.LSN:
		return explain.LacksWAL{Bytes: walGap(floor.LSN, r.Position.LSN)}
	case !reachesFloor(r, floor):
		return explain.PassesBy{Position: floor}
	case isFullLikePrimary(d.s, d.v, d.p, r):
		return explain.AsFull
	}
	return nil
}

// failoverPreference returns the first criterion of comparePromotable by which a ranks above b. In the result, Have and Other
// are the timelines or priorities of a and b. For ByWAL and ByReplay, Have is a's lead in bytes. ByRoom means free disk space.
func (d *planner) failoverPreference(a, b pgcluster.Report) explain.Fact {
	m, _ := d.s.Member(a.Node)
	o, _ := d.s.Member(b.Node)
	out := explain.Better{By: explain.ByName, Than: b.Node, Unready: d.findFlaws(b.Node).describe(flawDependency, flawFatal), From: d.s.Op.From}
	switch {
	case canBeSync(m) != canBeSync(o):
		out.By = explain.BySync
	case lowOnDisk(a) != lowOnDisk(b):
		out.By = explain.ByRoom
	case d.rankFitness(a.Node) != d.rankFitness(b.Node):
		out.By = explain.ByReadiness
	case a.Position.Timeline != b.Position.Timeline:
		out.By, out.Have, out.Other = explain.ByTimeline, int64(a.Position.Timeline), int64(b.Position.Timeline)
	case a.Position != b.Position:
		out.By, out.Have = explain.ByWAL, walGap(a.Position.LSN, b.Position.LSN)
	case d.s.sameZone(a.Node, out.From) != d.s.sameZone(b.Node, out.From):
		out.By = explain.ByZone
	case m.Priority != o.Priority:
		out.By, out.Have, out.Other = explain.ByPriority, int64(m.Priority), int64(o.Priority)
	case a.Replayed != b.Replayed:
		out.By, out.Have = explain.ByReplay, walGap(a.Replayed, b.Replayed)
	}
	return out
}

// switchoverChoice returns a switchover's verdict on node id. The argument r is the primary's report.
func (d *planner) switchoverChoice(r pgcluster.Report, id pgcluster.NodeID, plan Plan) (Choice, explain.Fact) {
	requested := plan.Asked
	if requested != id {
		requested = ""
	}
	if !d.canSwitchTo(r, id, requested) {
		_, refusals := d.switchoverTarget(r, id, d.p.toleratedFlaws())
		if len(refusals) == 0 {
			return ChoiceNo, explain.OnlyIfAsked
		}
		return ChoiceNo, refusals[0].why
	}
	var others []pgcluster.NodeID
	for _, m := range d.s.dataMembers() {
		if m.ID != r.Node && m.ID != id && d.canSwitchTo(r, m.ID, "") {
			others = append(others, m.ID)
		}
	}
	switch {
	case id == plan.To && plan.Asked == id:
		return ChoiceChosen, explain.AskedFor
	case id == plan.To && len(others) == 0:
		return ChoiceChosen, explain.OnlyAtOnce
	case id == plan.To:
		next, _ := d.switchoverTarget(withoutSender(r, id), "", d.p.toleratedFlaws())
		return ChoiceChosen, d.switchoverPreference(r, id, next)
	case plan.Asked == "" && plan.To != "":
		return ChoicePossible, explain.Behind{Best: plan.To, Why: d.switchoverPreference(r, plan.To, id)}
	}
	return ChoicePossible, explain.AtOnce
}

// canSwitchTo reports whether a switchover to node id is possible. The argument requested equals id if the operator
// named the node, and is "" otherwise. A node that is tagged nosync is chosen only by name.
func (d *planner) canSwitchTo(r pgcluster.Report, id, requested pgcluster.NodeID) bool {
	m, _ := d.s.Member(id)
	best, _ := d.switchoverTarget(r, id, d.p.toleratedFlaws())
	return best == id && (requested == id || d.s.Sync.Durable.Has(id) || !m.NoSync)
}

// withoutSender returns r without the walsender for node id.
func withoutSender(r pgcluster.Report, id pgcluster.NodeID) pgcluster.Report {
	r.Senders = slices.DeleteFunc(slices.Clone(r.Senders), func(s pgcluster.Sender) bool { return s.Node == id })
	return r
}

// switchoverPreference returns the first criterion by which a switchover ranks a above b. The argument r is the primary's report.
func (d *planner) switchoverPreference(r pgcluster.Report, a, b pgcluster.NodeID) explain.Fact {
	m, _ := d.s.Member(a)
	o, _ := d.s.Member(b)
	s, _ := r.Sender(a)
	t, _ := r.Sender(b)
	out := explain.Better{By: explain.ByName, Than: b, From: r.Node}
	switch {
	case d.lowOnDisk(a) != d.lowOnDisk(b):
		out.By = explain.ByRoom
	case d.rankFitness(a) != d.rankFitness(b):
		out.By, out.Unready = explain.ByReadiness, d.findFlaws(b).describe(flawDependency, flawFatal)
	case m.Priority != o.Priority:
		out.By, out.Have, out.Other = explain.ByPriority, int64(m.Priority), int64(o.Priority)
	case d.s.sameZone(a, r.Node) != d.s.sameZone(b, r.Node):
		out.By = explain.ByZone
	case s.Flushed != t.Flushed:
		out.By, out.Have = explain.ByWAL, walGap(s.Flushed, t.Flushed)
	case d.replayedLSN(r, a) != d.replayedLSN(r, b):
		out.By, out.Have = explain.ByReplay, walGap(d.replayedLSN(r, a), d.replayedLSN(r, b))
	}
	return out
}
