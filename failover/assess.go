package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// assessment computes the facts for the status and the findings. It makes no decisions, and package explain turns the
// facts into text.
type assessment struct{ evaluator }

func newAssessment(s State, v View, p Policy) assessment { return assessment{newEvaluator(s, v, p)} }

// writeBlocker returns the reason why writes are blocked, or nil.
func (d *assessment) writeBlocker() explain.Fact {
	switch {
	case d.s.IsStandbySite() && d.s.Site.Source.Open:
		return nil
	case d.s.IsStandbySite():
		return explain.NoActiveSite{Site: *DescribeSite(d.s, d.v, d.p)}
	case d.s.Op != nil && d.s.Primary.Access != AccessOpen:
		return d.operationBlocker()
	case d.s.Op == nil && d.s.SystemID == "":
		refusal := ""
		if !d.hasUnreachableDataNode() {
			_, refusal = d.adoptionSource()
		}
		foreign := d.dataNodesExcept(func(id pgcluster.NodeID) bool {
			r, ok := d.v.report(id, d.p)
			return !ok || r.Process != pgcluster.ProcessForeign
		})
		return explain.NotStarted{Refusal: refusal, Waiting: d.unreachableNodes(), Foreign: foreign}
	}
	return d.openPrimaryBlocker()
}

// unreachableNodes returns the data nodes (members that run PostgreSQL) that have no recent report.
func (d *assessment) unreachableNodes() []pgcluster.NodeID {
	return d.dataNodesExcept(func(id pgcluster.NodeID) bool { _, ok := d.v.report(id, d.p); return ok })
}

// dataNodesExcept returns the data nodes for which exclude returns false.
func (d *assessment) dataNodesExcept(exclude func(pgcluster.NodeID) bool) []pgcluster.NodeID {
	var ids []pgcluster.NodeID
	for _, m := range d.s.dataMembers() {
		if !exclude(m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// openPrimaryBlocker returns the reason why a primary that the state records as open (accepting clients) cannot
// acknowledge commits, or nil.
func (d *assessment) openPrimaryBlocker() explain.Fact {
	id := d.s.Primary.Node
	if d.s.isFenced(id) {
		return explain.FencedPrimary{Node: id, Reason: d.s.Absent[id].Reason, Released: d.s.Absent[id].Permanent}
	}
	r, ok := d.v.report(id, d.p)
	if !ok {
		if f, lost := d.primaryLost(); lost {
			return explain.LostPrimary{Reason: f.reason}
		}
		if d.anyStandbyReachesPrimary() {
			return nil // Only the primary's xpd is unreachable. Its PostgreSQL still works.
		}
		return explain.SilentPrimary{Node: id, Needs: d.failoverNeeds()}
	}
	if !r.Running() {
		return explain.DeadPostgres{Node: id, Process: r.Process}
	}
	if r.AnsweredAgo >= d.p.Hung && !d.anyStandbyReachesPrimary() {
		return explain.HungPostgres{Node: id, Needs: d.failoverNeeds()}
	}
	if why := d.writeRefusal(r); why != nil {
		return why
	}
	sync := d.s.Sync.target()
	if countStreaming(r, sync) < sync.K {
		return explain.TooFewStream{Primary: id, K: sync.K, Of: sync.Members, Absent: d.absentees()}
	}
	if lost := d.disconnectedStandbys(r, sync); countStreaming(r, sync)-len(lost) < sync.K {
		return explain.MayBeDead{Primary: r.Node, Deny: lost}
	}
	if len(r.Locks) > 0 && r.Locks[0].Service {
		return explain.Locked{Node: id, Queue: r.Locks[0]}
	}
	return nil
}

// disconnectedStandbys returns the members of sync that report that they do not stream, although the primary's report r
// lists them as streaming. This happens just after the primary has died.
func (d *assessment) disconnectedStandbys(r pgcluster.Report, sync pgcluster.SyncSet) []pgcluster.NodeID {
	var out []pgcluster.NodeID
	for _, id := range sync.Members {
		s, _ := r.Sender(id)
		f, ok := d.v.report(id, d.p)
		standbyDisagrees := !f.Running() || !f.Receiver.Streaming || f.Receiver.Upstream != r.Node
		if s.Streaming && ok && standbyDisagrees {
			out = append(out, id)
		}
	}
	return out
}

// writeRefusal returns the reason why a responsive primary accepts no writes, or nil.
func (d *assessment) writeRefusal(r pgcluster.Report) explain.Fact {
	switch {
	case r.Role != pgcluster.RolePrimary:
		return explain.RunsAsStandby{Node: r.Node}
	case r.Open != d.s.Primary.Epoch:
		return explain.NotOpen{Node: r.Node}
	case r.WriteStalled >= d.p.Hung && !d.isStandbyAhead(r):
		return explain.StalledWAL{Node: r.Node, For: r.WriteStalled}
	case r.WriteRefused != nil:
		return refusesWrites(r)
	}
	return nil
}

// failoverNeeds returns the nodes whose return would allow a failover to continue. In the result, Alone means that commits
// waited for no standby, and Barred means that enough standbys are reachable but none of them may be promoted.
func (d *assessment) failoverNeeds() explain.Needs {
	durable, primary := d.s.Sync.Durable, d.s.Primary.Node
	isAvailable := func(id pgcluster.NodeID) bool {
		r, ok := d.v.report(id, d.p)
		// A failover needs the standby's WAL position, so a report from its xpd alone is not enough.
		return ok && !hasUnusableData(r) && (d.s.Op == nil || id == primary || isPositionedStandby(r))
	}
	hasLostData := func(id pgcluster.NodeID) bool { // The node is back, but with an empty disk or an interrupted rewind.
		r, ok := d.v.report(id, d.p)
		return ok && (r.Role == pgcluster.RoleNone || r.Torn && r.Down())
	}
	if durable.K == 0 {
		return explain.Needs{Primary: primary, Alone: true}
	}
	available, missing, promotable := 0, 0, false
	for _, id := range durable.Members {
		switch {
		case hasLostData(id):
		case isAvailable(id):
			available++
			promotable = promotable || !d.s.notPromotable(id)
		default:
			missing++
		}
	}
	need := durable.Quorum() - available
	out := explain.Needs{Count: need}
	if !isAvailable(primary) {
		out.Primary = primary
	}
	switch {
	case need > missing && out.Primary != "":
		return explain.Needs{Primary: primary}
	case need <= 0 && !promotable && d.s.Op == nil:
		return explain.Needs{Barred: true, Absent: d.absentees()}
	case need > 1:
		out.Of = d.dataNodesExcept(func(id pgcluster.NodeID) bool { return isAvailable(id) || hasLostData(id) || !durable.Has(id) })
		return out
	}
	return explain.Needs{Of: d.dataNodesExcept(func(id pgcluster.NodeID) bool {
		return isAvailable(id) || hasLostData(id) || (id != primary && !durable.Has(id))
	})}
}

// operationBlocker returns the reason why the running operation has not produced a primary that accepts clients yet. In the
// recruit phase, the result includes the number of failed promotions (Recruiting.Vain) once those failures delay further
// attempts.
func (d *assessment) operationBlocker() explain.Fact {
	op := d.s.Op
	if op.Replay.IsRunning() {
		return d.describeReplay()
	}
	if d.s.isTakingOver() && op.To == "" {
		return explain.TakingOver{From: d.s.Site.Peer.Name, Floor: d.s.Floor, Forced: d.s.isForcingTakeover()}
	}
	switch op.Phase {
	case PhaseRecruit:
		out := explain.Recruiting{Kind: string(op.Kind), Epoch: op.Epoch, Lacks: d.recruitBlocker()}
		if n := op.failedPromotions(); n >= backoffAfterPromotions {
			out.Vain, out.Last = n, op.Reason
		}
		if op.Forced != nil {
			out.Forced = &explain.Forced{Wait: d.p.Lease - (d.v.Now - d.v.PhaseSince)}
		}
		return out
	case PhaseBarrier:
		return explain.AwaitsBarrier{Kind: string(op.Kind), To: op.To, K: max(op.Sync.K, d.nextK()), Silent: d.unreachableNodes()}
	case PhaseInit, PhaseAdopt, PhaseCheckpoint, PhaseRepoint, PhaseStop, PhasePromote, PhaseRestart, PhaseClose, PhaseRestore,
		PhasePrepare, PhaseConvert, PhaseLink, PhaseSeal, PhaseDrain, PhaseFence:
	}
	return explain.InPhase{Kind: string(op.Kind), To: op.To, Phase: string(op.Phase)}
}

// recruitBlocker returns the reason why no node has been chosen in the recruit phase, in which a failover detaches the
// standbys from the old primary and compares their WAL positions.
func (d *assessment) recruitBlocker() explain.Lacks {
	out := explain.Lacks{Needs: d.failoverNeeds()}
	pledged := d.pledgedReports()
	floor, ok := d.safePosition(pledged)
	if !ok {
		return out
	}
	for _, m := range d.s.Members {
		if r, hasPledged := pledged[m.ID]; hasPledged && m.NoFailover && d.hasRequiredWAL(r, floor) {
			out.Forbidden = append(out.Forbidden, m.ID)
		}
	}
	if len(out.Forbidden) == 0 {
		out.Absent = d.absentees()
	}
	return out
}

// absentees describes the nodes that are in maintenance, fenced or being recloned, for package explain.
func (d *assessment) absentees() explain.Absentees {
	var out explain.Absentees
	for _, id := range d.s.absentNodes() {
		a := d.s.Absent[id]
		out = append(out, explain.Absentee{Node: id, Kind: string(a.Kind), Ends: a.Ends(id)})
	}
	return out
}

// blockedFailover returns the reason why a needed failover does not start, or nil.
func (d *assessment) blockedFailover() *explain.Held {
	if d.s.Op != nil || d.s.Primary.Access != AccessOpen || d.s.ReleasedNode() != "" {
		return nil
	}
	f, lost := d.primaryLost()
	noTarget := "" // The reason why no standby can take over from a primary whose disk refuses writes.
	if r, ok := d.v.report(d.s.Primary.Node, d.p); ok && !lost {
		if f, lost = d.diskFailure(r); lost {
			_, noTarget = d.diskSwitchoverTarget(r)
		}
	}
	if !lost {
		return nil
	}
	out := explain.Held{
		Reason: f.reason, Fenced: d.s.isFenced(d.s.Primary.Node), Pause: d.s.Paused.fact(), Wait: d.cooldown(f), Alone: noTarget,
	}
	if !out.Fenced && out.Pause == nil && out.Wait == 0 && noTarget == "" {
		return nil
	}
	return &out
}

// fact converts the pause for package explain. It returns nil if p is nil.
func (p *Pause) fact() *explain.Pause {
	if p == nil {
		return nil
	}
	return &explain.Pause{Until: p.Until, Reason: p.Reason}
}

// lossOutcomes predicts, for each reachable node, what would happen if that node failed.
func (d *assessment) lossOutcomes() []explain.Loss {
	if d.s.IsStandbySite() { // No write depends on the nodes of a standby site.
		return nil
	}
	var out []explain.Loss
	for _, m := range d.s.Members {
		if _, ok := d.v.report(m.ID, d.p); ok {
			out = append(out, explain.Loss{Node: m.ID, Outcome: d.outcomeOfLosing(m.ID)})
		}
	}
	return out
}

// outcomeOfLosing predicts what would happen if node id failed. The outcome GoOn means that writes continue. TakeOver means
// a failover, and its Lonely field is true if writes would then block because the new primary has no standby.
func (d *assessment) outcomeOfLosing(id pgcluster.NodeID) explain.Outcome {
	durable := d.s.Sync.Durable
	var alive, candidates []pgcluster.NodeID
	for _, m := range durable.Members {
		if _, ok := d.v.standby(m, d.p); ok && m != id {
			alive = append(alive, m)
			if !d.s.notPromotable(m) {
				candidates = append(candidates, m)
			}
		}
	}
	if id != d.s.Primary.Node {
		switch {
		case !durable.Has(id) || len(alive) >= durable.K:
			return explain.GoOn{}
		case d.s.Settings.Mode == ModeAvailable:
			return explain.GoOn{After: d.p.StandbyLost}
		}
		return explain.AwaitStandbys{K: durable.K}
	}
	slices.Sort(candidates)
	switch needed := durable.Quorum() - len(alive); {
	case d.s.SingleNode:
		return *d.singleNodeFacts()
	case d.s.Paused != nil:
		return explain.StayPaused{Until: d.s.Paused.Until}
	case durable.K == 0:
		return explain.AwaitPrimary{Alone: true}
	case needed > 0:
		return explain.AwaitPrimary{Needed: needed, Of: durable.Members}
	case len(candidates) == 0:
		return explain.AwaitPrimary{} // No reachable standby may be promoted.
	}
	out := explain.TakeOver{Lonely: len(alive) == 1 && d.s.Settings.Mode != ModeAvailable}
	problems := func(id pgcluster.NodeID) []string { // Full disks and backups have their own findings, and often concern all nodes.
		found := d.findFlaws(id)
		return slices.Concat(found.describe(flawFatal, flawFatal), found.describe(flawDependency, flawDependency))
	}
	out.Candidates = slices.DeleteFunc(slices.Clone(candidates), func(id pgcluster.NodeID) bool { return len(problems(id)) > 0 })
	if len(out.Candidates) == 0 {
		out.Candidates, out.Unready = candidates, problems(candidates[0])
	}
	return out
}
