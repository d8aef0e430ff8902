package failover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// refusal is the reason why a node cannot become primary in a switchover.
type refusal struct {
	node pgcluster.NodeID
	why  explain.Fact
}

// formatRefusals joins the refusals into one line.
func formatRefusals(rs []refusal) string {
	out := make([]string, len(rs))
	for i, r := range rs {
		out[i] = fmt.Sprintf("%s %s", r.node, r.why)
	}
	return strings.Join(out, "; ")
}

// switchoverTarget returns the best standby for a switchover from the primary r, and the reasons why other standbys are
// ineligible. If to is not empty, only that node is considered. A standby with a flaw above the level tolerated is ineligible.
func (d *evaluator) switchoverTarget(r pgcluster.Report, to pgcluster.NodeID, tolerated flawLevel) (pgcluster.NodeID, []refusal) {
	var eligible []pgcluster.Member
	var refusals []refusal
	refuse := func(id pgcluster.NodeID, why explain.Fact) { refusals = append(refusals, refusal{id, why}) }
	for _, m := range d.s.dataMembers() {
		if m.ID == d.s.Primary.Node || (to != "" && m.ID != to) {
			continue
		}
		switch found := d.findFlaws(m.ID); {
		case m.NoFailover:
			refuse(m.ID, explain.NoFailover)
		case d.s.isAbsent(m.ID):
			refuse(m.ID, explain.LeftOut{Absence: d.s.Absent[m.ID]})
		case m.Leaving:
			refuse(m.ID, explain.Removing)
		case !d.isCaughtUp(r, m.ID):
			refuse(m.ID, explain.NotStreaming{Primary: d.s.Primary.Node})
		case !d.s.Sync.Durable.Has(m.ID) && (!m.NoSync || to == ""):
			refuse(m.ID, explain.NotInSyncSet)
		case d.replayBacklog(r, m.ID) != "":
			refuse(m.ID, explain.Plain(d.replayBacklog(r, m.ID)))
		case found.worst() > tolerated:
			refuse(m.ID, explain.NotReady{
				Unready: found.describe(tolerated+1, flawFatal), Forceable: tolerated == flawDependency && found.worst() == flawDisabling,
			})
		default:
			eligible = append(eligible, m)
		}
	}
	if len(eligible) == 0 {
		return "", refusals
	}
	flushed := func(id pgcluster.NodeID) pgcluster.LSN { s, _ := r.Sender(id); return s.Flushed }
	return slices.MaxFunc(eligible, func(a, b pgcluster.Member) int {
		return cmp.Or(
			compareBools(d.lowOnDisk(b.ID), d.lowOnDisk(a.ID)),
			cmp.Compare(d.rankFitness(b.ID), d.rankFitness(a.ID)),
			cmp.Compare(a.Priority, b.Priority),
			compareBools(d.s.sameZone(b.ID, r.Node), d.s.sameZone(a.ID, r.Node)),
			cmp.Compare(flushed(a.ID), flushed(b.ID)),
			cmp.Compare(d.replayedLSN(r, a.ID), d.replayedLSN(r, b.ID)),
		)
	}).ID, refusals
}

// replayedLSN returns the higher of the replay positions that standby id and the primary r report for that standby. An
// idle standby updates its primary late.
func (d *snapshot) replayedLSN(r pgcluster.Report, id pgcluster.NodeID) pgcluster.LSN {
	f, _ := d.v.report(id, d.p)
	s, _ := r.Sender(id)
	return max(f.Replayed, s.Replayed)
}

// replayBacklog describes the replay backlog of standby id if it is too large for a switchover, or returns "". A
// promotion, and therefore writes, would wait for the replay.
//
// The replay lag refers to the last replayed WAL, so it counts only while more WAL is waiting. Both checks are needed:
// only the lag may reveal a deliberately delayed standby, and only the distance may reveal a paused replay.
func (d *snapshot) replayBacklog(r pgcluster.Report, id pgcluster.NodeID) string {
	behind := max(r.Position.LSN, d.replayedLSN(r, id)) - d.replayedLSN(r, id)
	s, _ := r.Sender(id)
	switch {
	case behind > d.p.MaxGap:
		return fmt.Sprintf("has %d MiB of WAL to replay before it could accept writes", behind>>20)
	case behind > 0 && s.ReplayLag > d.p.MaxReplayLag:
		return fmt.Sprintf("has a replay lag of %s, which would delay writes", explain.Tenths(s.ReplayLag))
	}
	return ""
}

// checkpoint runs a checkpoint on the primary so that the following shutdown is short, for a switchover or an in-place restart.
// The primary still accepts clients. If the primary fails, the operation is aborted and reconcileOpen starts a failover.
func (d *decision) checkpoint() {
	op := d.s.Op
	r, ok := d.v.report(op.From, d.p)
	switch {
	case !ok || !r.Running():
		if d.v.timeSinceReport(op.From) >= d.p.Silence || r.Down() {
			d.abort(fmt.Sprintf("%s was lost before it was stopped", op.From))
		}
	case d.v.Now-d.v.PhaseSince >= d.p.StopWait:
		d.abort(fmt.Sprintf("the checkpoint did not finish within %s", d.p.StopWait))
	case op.Kind == KindSiteSwitchover && d.siteSwitchoverBlocker() != "":
		d.abort(d.siteSwitchoverBlocker())
	case !op.InPlace && !d.isCaughtUp(r, op.To):
		d.abort(fmt.Sprintf("%s is no longer streaming", op.To))
	case !op.InPlace && d.replayBacklog(r, op.To) != "":
		d.abort(fmt.Sprintf("%s %s", op.To, d.replayBacklog(r, op.To)))
	case r.Order.Kind == pgcluster.OrderCheckpoint && r.Order.Done && d.isCandidateReady():
		d.repoint()
	default:
		if r.Order.Kind != pgcluster.OrderCheckpoint || !r.Order.Done {
			d.order(pgcluster.Order{Node: op.From, Kind: pgcluster.OrderCheckpoint})
		}
		if to, ok := d.v.standby(op.To, d.p); ok && !op.InPlace {
			d.follow(to, r) // The order carries the rule from presetSync, which prepares the promotion.
		}
	}
}

// isCandidateReady reports whether the candidate has finished the preparations that are possible while the primary
// serves clients, or Policy.ReadyWait has passed.
func (d *snapshot) isCandidateReady() bool {
	op := d.s.Op
	to, ok := d.v.standby(op.To, d.p)
	prepared := to.Order.Sync == d.presetSync(op.To).Names() && to.Order.Done
	return op.InPlace || !ok || prepared || d.v.Now-d.v.PhaseSince >= d.p.ReadyWait
}

// presetSync returns the sync rule (synchronous_standby_names) that node id should load before its promotion, or an empty rule
// if id is not about to be promoted.
func (d *snapshot) presetSync(id pgcluster.NodeID) pgcluster.SyncSet {
	if op := d.s.Op; op != nil && op.Phase == PhaseCheckpoint && !op.InPlace && op.To == id {
		return d.nextSync(id)
	}
	return pgcluster.SyncSet{}
}

// repoint makes the standbys that commits do not need stream from the candidate (cascading replication), so that clients do not
// have to wait for those connections later. It then drains the endpoints and stops the primary. repoint never aborts the
// operation, because an order of the new epoch cannot be revoked. The stop phase handles all failures from here on.
func (d *decision) repoint() {
	op := d.s.Op
	from, fromOK := d.v.report(op.From, d.p)
	to, toOK := d.v.standby(op.To, d.p)
	timedOut := op.Phase == PhaseRepoint && d.v.Now-d.v.PhaseSince >= d.p.ReadyWait
	primaryRuns := fromOK && from.Running()
	candidateReady := toOK && to.Order.Sync != "" && to.Order.Done && d.isCaughtUp(from, op.To)
	if !timedOut && !op.Draining && !op.InPlace && primaryRuns && candidateReady {
		if toRepoint, wait := d.standbysToRepoint(from, to); wait {
			if op.Phase != PhaseRepoint {
				op.enterPhase(PhaseRepoint, d.v)
			}
			for _, r := range toRepoint {
				d.follow(r, to)
			}
			return
		}
	}
	d.drainAndStop()
}

// standbysToRepoint returns the standbys that still need the order to follow the candidate. It also reports whether the
// switchover must wait for any standby to receive or carry out that order. The argument from is the primary's report, and to is
// the candidate's report.
func (d *snapshot) standbysToRepoint(from, to pgcluster.Report) (toRepoint []pgcluster.Report, wait bool) {
	rest := d.s.Sync.target()
	for _, m := range d.s.dataMembers() {
		if r, ok := d.v.standby(m.ID, d.p); ok && d.isRepointed(r, to) {
			rest, wait = rest.Without(m.ID), wait || !r.Order.Done
		}
	}
	for _, m := range d.s.dataMembers() {
		if m.ID != to.Node && d.s.mayJoinSyncSet(m.ID) && d.isCaughtUp(from, m.ID) && countStreaming(from, rest.Without(m.ID)) >= rest.K {
			r, _ := d.v.standby(m.ID, d.p)
			rest, toRepoint = rest.Without(m.ID), append(toRepoint, r)
		}
	}
	return toRepoint, wait || len(toRepoint) > 0
}

// abort ends the running operation without a change of primary, and records the reason.
func (d *decision) abort(reason string) {
	d.record(Event{
		At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: "aborted", Node: d.s.Op.To, From: d.s.Op.From,
		Reason: reason, Took: max(0, d.v.Wall.Sub(d.s.Op.Began)).Round(time.Millisecond), Steps: d.s.Op.Steps,
	})
	d.s.Op = nil
}

// stopPrimary runs the stop phase: it orders the old primary to stop, and promotes the candidate once the candidate has
// received the old primary's last WAL. It does not wait for the old primary's processes to exit. A failure turns the operation
// into a failover. If the candidate became unreachable or did not receive the last WAL, that failover first tries to restart
// the old primary.
func (d *decision) stopPrimary() {
	op := d.s.Op
	if op.Kind == KindSiteSwitchover {
		d.handOverSite()
		return
	}
	if op.InPlace {
		d.stopInPlace()
		return
	}
	from, ok := d.v.report(op.From, d.p)
	stopped := ok && from.Shut() && from.Recruited == op.Epoch
	to, toOK := d.v.standby(op.To, d.p)
	switch {
	case stopped && from.PositionKnown && toOK && to.Position.LSN >= from.Position.LSN:
		d.promoteTo(op.To)
		d.promote()
	case stopped && (!from.PositionKnown || !toOK || d.v.Now-d.v.PhaseSince >= d.p.StopWait):
		d.recruitInstead(fmt.Sprintf("%s did not receive the end of %s's WAL", op.To, op.From), true)
	case d.v.timeSinceReport(op.From) >= d.p.Silence:
		d.recruitInstead(fmt.Sprintf("%s became unreachable while it was being stopped", op.From), false)
	case d.v.timeSinceReport(op.To) >= d.p.Silence:
		d.recruitInstead(fmt.Sprintf("%s became unreachable before it was promoted", op.To), true)
	case d.v.Now-d.v.PhaseSince >= d.p.StopWait:
		d.recruitInstead(fmt.Sprintf("%s did not stop within %s", op.From, d.p.StopWait), false)
	case !stopped:
		d.order(pgcluster.Order{Node: op.From, Kind: pgcluster.OrderStop, Upstream: op.To})
	}
}

// recruitInstead turns a failed operation into a failover in the same epoch. If inPlace is true, the failover first tries
// to restart the old primary, unless that primary's disk refuses writes.
func (d *decision) recruitInstead(reason string, inPlace bool) {
	op := d.s.Op
	op.Kind, op.To, op.Reason = KindFailover, "", reason
	op.InPlace = inPlace && !refusesForDisk(d.v.Reports[op.From].Report)
	op.enterPhase(PhaseRecruit, d.v)
	d.recruit()
}
