package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// assessment works out the facts that people are told. It decides nothing, and the words
// are those of package explain.
type assessment struct{ succession }

func assess(s State, v View, p Policy) assessment { return assessment{look(s, v, p)} }

// obstacle returns why writes wait, or nil.
func (d *assessment) obstacle() explain.Fact {
	switch {
	case d.s.Op != nil && d.s.Primary.Access != AccessOpen:
		return d.opObstacle()
	case d.s.Op == nil && d.s.SystemID == "":
		refusal := ""
		if !d.awaited() {
			_, refusal = d.adoptable()
		}
		foreign := d.without(func(id pgcluster.NodeID) bool {
			r, ok := d.v.report(id, d.p)
			return !ok || r.Process != pgcluster.ProcessForeign
		})
		return explain.NotStarted{Refusal: refusal, Waiting: d.silent(), Foreign: foreign}
	}
	return d.unacknowledged()
}

// silent returns the nodes with a PostgreSQL that do not report.
func (d *assessment) silent() []pgcluster.NodeID {
	return d.without(func(id pgcluster.NodeID) bool { _, ok := d.v.report(id, d.p); return ok })
}

// without returns the nodes with a PostgreSQL that are not there.
func (d *assessment) without(there func(pgcluster.NodeID) bool) []pgcluster.NodeID {
	var ids []pgcluster.NodeID
	for _, m := range d.s.dataMembers() {
		if !there(m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// unacknowledged returns why an open primary cannot acknowledge, or nil.
func (d *assessment) unacknowledged() explain.Fact {
	id := d.s.Primary.Node
	if d.s.fenced(id) {
		return explain.FencedPrimary{Node: id, Reason: d.s.Absent[id].Reason}
	}
	r, ok := d.v.report(id, d.p)
	if !ok {
		if f, lost := d.primaryLost(); lost {
			return explain.LostPrimary{Reason: f.reason}
		}
		if d.vouched() {
			return nil // only its xpd is silent
		}
		return explain.SilentPrimary{Node: id, Needs: d.needs()}
	}
	if !r.Running() {
		return explain.DeadPostgres{Node: id, Process: r.Process}
	}
	if r.AnsweredAgo >= d.p.Hung && !d.vouched() {
		return explain.HungPostgres{Node: id, Needs: d.needs()}
	}
	if why := d.unwilling(r); why != nil {
		return why
	}
	sync := d.s.Sync.target()
	if streaming(r, sync) < sync.K {
		return explain.TooFewStream{Primary: id, K: sync.K, Of: sync.Members, Absent: d.absentees()}
	}
	if lost := d.denying(r, sync); streaming(r, sync)-len(lost) < sync.K {
		return explain.MayBeDead{Primary: r.Node, Deny: lost}
	}
	if len(r.Locks) > 0 && r.Locks[0].Service {
		return explain.Locked{Node: id, Queue: r.Locks[0]}
	}
	return nil
}

// denying lists the members of sync that do not stream by their own word, though the
// primary's report r says that they do: that of a primary which has just died does.
func (d *assessment) denying(r pgcluster.Report, sync pgcluster.SyncSet) []pgcluster.NodeID {
	var out []pgcluster.NodeID
	for _, id := range sync.Members {
		s, _ := r.Sender(id)
		f, ok := d.v.report(id, d.p)
		if s.Streaming && ok && (!f.Running() || !f.Receiver.Streaming || f.Receiver.Upstream != r.Node) {
			out = append(out, id)
		}
	}
	return out
}

// unwilling returns why a primary that answers takes no writes, or nil.
func (d *assessment) unwilling(r pgcluster.Report) explain.Fact {
	switch {
	case r.Role != pgcluster.RolePrimary:
		return explain.RunsAsStandby{Node: r.Node}
	case r.Open != d.s.Primary.Epoch:
		return explain.NotOpen{Node: r.Node}
	case r.WriteStalled >= d.p.Hung && !d.overtaken(r):
		return explain.StalledWAL{Node: r.Node, For: r.WriteStalled}
	case r.WriteRefused != nil:
		return refusesWrites(r)
	}
	return nil
}

// needs returns whose return would let a failover go on.
func (d *assessment) needs() explain.Needs {
	durable, primary := d.s.Sync.Durable, d.s.Primary.Node
	there := func(id pgcluster.NodeID) bool {
		r, ok := d.v.report(id, d.p)
		// To recruit, it must be heard how far a standby's WAL goes, not only its xpd.
		return ok && !unusable(r) && (d.s.Op == nil || id == primary || readable(r))
	}
	lost := func(id pgcluster.NodeID) bool { // it is back already, with an empty disk or half a rewind
		r, ok := d.v.report(id, d.p)
		return ok && (r.Role == pgcluster.RoleNone || r.Torn && r.Down())
	}
	if durable.K == 0 {
		return explain.Needs{Primary: primary, Alone: true}
	}
	here, helpers, promotable := 0, 0, false
	for _, id := range durable.Members {
		switch {
		case lost(id):
		case there(id):
			here++
			promotable = promotable || !d.s.notPromotable(id)
		default:
			helpers++
		}
	}
	need := durable.Quorum() - here
	out := explain.Needs{Count: need}
	if !there(primary) {
		out.Primary = primary
	}
	switch {
	case need > helpers && out.Primary != "":
		return explain.Needs{Primary: primary}
	case need <= 0 && !promotable && d.s.Op == nil:
		return explain.Needs{Barred: true, Absent: d.absentees()}
	case need > 1:
		out.Of = d.without(func(id pgcluster.NodeID) bool { return there(id) || lost(id) || !durable.Has(id) })
		return out
	}
	return explain.Needs{Of: d.without(func(id pgcluster.NodeID) bool {
		return there(id) || lost(id) || (id != primary && !durable.Has(id))
	})}
}

// opObstacle returns why an operation has not opened a primary yet.
func (d *assessment) opObstacle() explain.Fact {
	op := d.s.Op
	switch op.Phase {
	case PhaseRecruit:
		out := explain.Recruiting{Kind: string(op.Kind), Epoch: op.Epoch, Lacks: d.lacks()}
		if n := op.promotions(); n >= inVain {
			out.Vain, out.Last = n, op.Reason
		}
		if op.Forced != nil {
			out.Forced = &explain.Forced{Wait: d.p.Lease - (d.v.Now - d.v.PhaseSince)}
		}
		return out
	case PhaseBarrier:
		return explain.AwaitsBarrier{Kind: string(op.Kind), To: op.To, K: max(op.Sync.K, d.nextK()), Silent: d.silent()}
	case PhaseInit, PhaseAdopt, PhaseCheckpoint, PhaseRepoint, PhaseStop, PhasePromote, PhaseRestart, PhaseClose, PhaseRestore,
		PhasePrepare, PhaseConvert, PhaseLink, PhaseSeal, PhaseDrain:
	}
	return explain.InPhase{Kind: string(op.Kind), To: op.To, Phase: string(op.Phase)}
}

// lacks returns why an operation that recruits has chosen no node.
func (d *assessment) lacks() explain.Lacks {
	out := explain.Lacks{Needs: d.needs()}
	pledged := d.pledged()
	floor, ok := d.atLeast(pledged)
	if !ok {
		return out
	}
	for _, m := range d.s.Members {
		if r, there := pledged[m.ID]; there && m.NoFailover && readable(r) && reaches(r, floor) && d.onLineage(r) {
			out.Forbidden = append(out.Forbidden, m.ID)
		}
	}
	if len(out.Forbidden) == 0 {
		out.Absent = d.absentees()
	}
	return out
}

// absentees returns the nodes that people have the cluster do without.
func (d *assessment) absentees() explain.Absentees {
	var out explain.Absentees
	for _, id := range d.s.leftOut() {
		a := d.s.Absent[id]
		out = append(out, explain.Absentee{Node: id, Kind: string(a.Kind), Ends: a.Ends(id)})
	}
	return out
}

// held returns why a failover that is called for does not begin, or nil.
func (d *assessment) held() *explain.Held {
	if d.s.Op != nil || d.s.Primary.Access != AccessOpen {
		return nil
	}
	f, lost := d.primaryLost()
	alone := "" // why no standby takes over that could do better
	if r, ok := d.v.report(d.s.Primary.Node, d.p); ok && !lost {
		if f, lost = d.refusing(r); lost {
			_, alone = d.relief(r)
		}
	}
	if !lost {
		return nil
	}
	out := explain.Held{
		Reason: f.reason, Fenced: d.s.fenced(d.s.Primary.Node), Pause: d.s.Paused.fact(), Wait: d.cooldown(f), Alone: alone,
	}
	if !out.Fenced && out.Pause == nil && out.Wait == 0 && alone == "" {
		return nil
	}
	return &out
}

// fact returns what people are told of a pause, or nil if there is none.
func (p *Pause) fact() *explain.Pause {
	if p == nil {
		return nil
	}
	return &explain.Pause{Until: p.Until, Reason: p.Reason}
}

// losses returns what the death of each node that is there would lead to.
func (d *assessment) losses() []explain.Loss {
	var out []explain.Loss
	for _, m := range d.s.Members {
		if _, ok := d.v.report(m.ID, d.p); ok {
			out = append(out, explain.Loss{Node: m.ID, Outcome: d.ifDies(m.ID)})
		}
	}
	return out
}

// ifDies returns what the death of id would lead to.
func (d *assessment) ifDies(id pgcluster.NodeID) explain.Outcome {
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
	case d.s.Paused != nil:
		return explain.StayPaused{Until: d.s.Paused.Until}
	case durable.K == 0:
		return explain.AwaitPrimary{Alone: true}
	case needed > 0:
		return explain.AwaitPrimary{Needed: needed, Of: durable.Members}
	case len(candidates) == 0:
		return explain.AwaitPrimary{}
	}
	out := explain.TakeOver{Lonely: len(alive) == 1 && d.s.Settings.Mode != ModeAvailable}
	out.Candidates = slices.DeleteFunc(slices.Clone(candidates), func(id pgcluster.NodeID) bool { return len(d.unready(id)) > 0 })
	if len(out.Candidates) == 0 {
		out.Candidates, out.Unready = candidates, d.unready(candidates[0])
	}
	return out
}
