package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// plannedNodes describes every node but the primary by what choice says of it.
func (d *planning) plannedNodes(choice func(pgcluster.NodeID) (Choice, explain.Fact)) []PlannedNode {
	var out []PlannedNode
	for _, m := range d.s.dataMembers() {
		c, why := ChoicePrimary, explain.Fact(explain.Irrelevant)
		if m.ID != d.s.Primary.Node {
			c, why = choice(m.ID)
		}
		out = append(out, d.assessed().planned(m.ID, c, why.String()))
	}
	return out
}

func (d *assessment) planned(id pgcluster.NodeID, c Choice, why string) PlannedNode {
	n := d.nodeStatus(id)
	return PlannedNode{ID: id, Choice: c, Why: why, State: n.State, Timeline: n.Timeline, LSN: n.LSN, Gap: n.Gap, Age: n.Age}
}

// planNodes says of every node what became of it, once all have pledged.
func (d *planning) planNodes(out *Plan) {
	ranked := d.ranked()
	out.Nodes = d.plannedNodes(func(id pgcluster.NodeID) (Choice, explain.Fact) {
		if id == out.To && out.Forced != nil { // accepted before, whatever it lacks
			return ChoiceChosen, explain.HasMost
		}
		if why := d.unfit(id); why != nil {
			return ChoiceNo, why
		}
		switch i := slices.IndexFunc(ranked, func(r pgcluster.Report) bool { return r.Node == id }); {
		case out.To == "":
			return ChoiceNo, explain.Unsure
		case id == out.To && len(ranked) == 1:
			return ChoiceChosen, explain.OnlyOne
		case i == 0 && id == out.To:
			return ChoiceChosen, d.preferred(ranked[0], ranked[1])
		case i > 0 && ranked[0].Node == out.To:
			return ChoicePossible, explain.Behind{Best: ranked[0].Node, Why: d.preferred(ranked[0], ranked[i])}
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

// ranked lists the nodes that could be promoted, the best first, as best chooses.
func (d *planning) ranked() []pgcluster.Report {
	pledged := d.pledged()
	floor, ok := d.atLeast(pledged)
	if !ok {
		return nil
	}
	var out []pgcluster.Report
	for _, m := range d.s.dataMembers() {
		r, ok := pledged[m.ID]
		if ok && !d.s.notPromotable(m.ID) && readable(r) && reaches(r, floor) && d.onLineage(r) && !asFull(d.s, d.v, d.p, r) {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, d.comparePromotable)
	return out
}

// unfit returns why id could not be promoted by a failover whatever the others have, or
// nil if it could.
func (d *planning) unfit(id pgcluster.NodeID) explain.Fact {
	m, _ := d.s.Member(id)
	r, ok := d.v.report(id, d.p)
	floor, _ := d.atLeast(d.pledged())
	switch {
	case !ok:
		return explain.Unheard
	case r.Torn && r.Down():
		return explain.HalfRewound
	case unusable(r):
		return explain.Damaged
	case r.Role == pgcluster.RoleNone:
		return explain.NoData
	case r.SystemID != d.s.SystemID:
		return explain.OtherCluster
	case m.NoFailover:
		return explain.NoFailover
	case d.s.absent(id):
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
		return explain.LacksWAL{Bytes: gap(floor.LSN, r.Position.LSN)}
	case !reaches(r, floor):
		return explain.PassesBy{Position: floor}
	case asFull(d.s, d.v, d.p, r):
		return explain.AsFull
	}
	return nil
}

// preferred says by what a goes before b: the first thing that comparePromotable finds.
func (d *planning) preferred(a, b pgcluster.Report) explain.Fact {
	m, _ := d.s.Member(a.Node)
	o, _ := d.s.Member(b.Node)
	out := explain.Better{By: explain.ByName, Than: b.Node, Unready: d.unready(b.Node), From: d.s.Op.From}
	switch {
	case waitable(m) != waitable(o):
		out.By = explain.BySync
	case lowOnDisk(a) != lowOnDisk(b):
		out.By = explain.ByRoom
	case (len(d.unready(a.Node)) > 0) != (len(out.Unready) > 0):
		out.By = explain.ByReadiness
	case a.Position.Timeline != b.Position.Timeline:
		out.By, out.Have, out.Other = explain.ByTimeline, int64(a.Position.Timeline), int64(b.Position.Timeline)
	case a.Position != b.Position:
		out.By, out.Have = explain.ByWAL, gap(a.Position.LSN, b.Position.LSN)
	case d.s.sameZone(a.Node, out.From) != d.s.sameZone(b.Node, out.From):
		out.By = explain.ByZone
	case m.Priority != o.Priority:
		out.By, out.Have, out.Other = explain.ByPriority, int64(m.Priority), int64(o.Priority)
	case a.Replayed != b.Replayed:
		out.By, out.Have = explain.ByReplay, gap(a.Replayed, b.Replayed)
	}
	return out
}

// switchoverChoice says what a switchover makes of id, where r is the primary's report.
func (d *planning) switchoverChoice(r pgcluster.Report, id pgcluster.NodeID, plan Plan) (Choice, explain.Fact) {
	asked := plan.Asked
	if asked != id {
		asked = ""
	}
	if !d.switchable(r, id, asked) {
		_, refusals := d.switchoverTarget(r, id)
		if len(refusals) == 0 {
			return ChoiceNo, explain.OnlyIfAsked
		}
		return ChoiceNo, refusals[0].why
	}
	var others []pgcluster.NodeID
	for _, m := range d.s.dataMembers() {
		if m.ID != r.Node && m.ID != id && d.switchable(r, m.ID, "") {
			others = append(others, m.ID)
		}
	}
	switch {
	case id == plan.To && plan.Asked == id:
		return ChoiceChosen, explain.AskedFor
	case id == plan.To && len(others) == 0:
		return ChoiceChosen, explain.OnlyAtOnce
	case id == plan.To:
		next, _ := d.switchoverTarget(withoutSender(r, id), "")
		return ChoiceChosen, d.rather(r, id, next)
	case plan.Asked == "" && plan.To != "":
		return ChoicePossible, explain.Behind{Best: plan.To, Why: d.rather(r, plan.To, id)}
	}
	return ChoicePossible, explain.AtOnce
}

// switchable reports whether the role could move to id, by name if asked is id.
func (d *planning) switchable(r pgcluster.Report, id, asked pgcluster.NodeID) bool {
	m, _ := d.s.Member(id)
	best, _ := d.switchoverTarget(r, id)
	return best == id && (asked == id || d.s.Sync.Durable.Has(id) || !m.NoSync)
}

// withoutSender returns r as it would be if nothing streamed to id.
func withoutSender(r pgcluster.Report, id pgcluster.NodeID) pgcluster.Report {
	r.Senders = slices.DeleteFunc(slices.Clone(r.Senders), func(s pgcluster.Sender) bool { return s.Node == id })
	return r
}

// rather says by what a switchover prefers a to b.
func (d *planning) rather(r pgcluster.Report, a, b pgcluster.NodeID) explain.Fact {
	m, _ := d.s.Member(a)
	o, _ := d.s.Member(b)
	s, _ := r.Sender(a)
	t, _ := r.Sender(b)
	out := explain.Better{By: explain.ByName, Than: b, From: r.Node}
	switch {
	case d.lowOnDisk(a) != d.lowOnDisk(b):
		out.By = explain.ByRoom
	case m.Priority != o.Priority:
		out.By, out.Have, out.Other = explain.ByPriority, int64(m.Priority), int64(o.Priority)
	case d.s.sameZone(a, r.Node) != d.s.sameZone(b, r.Node):
		out.By = explain.ByZone
	case s.Flushed != t.Flushed:
		out.By, out.Have = explain.ByWAL, gap(s.Flushed, t.Flushed)
	case d.replayed(r, a) != d.replayed(r, b):
		out.By, out.Have = explain.ByReplay, gap(d.replayed(r, a), d.replayed(r, b))
	}
	return out
}
