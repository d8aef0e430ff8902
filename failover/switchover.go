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

// refusal is why a node cannot take over.
type refusal struct {
	node pgcluster.NodeID
	why  explain.Fact
}

// refusals says them in a line.
func refusals(rs []refusal) string {
	out := make([]string, len(rs))
	for i, r := range rs {
		out[i] = fmt.Sprintf("%s %s", r.node, r.why)
	}
	return strings.Join(out, "; ")
}

// switchoverTarget returns the standby that the role should move to, or to if that can take
// it over; and why others cannot.
func (d *succession) switchoverTarget(r pgcluster.Report, to pgcluster.NodeID) (pgcluster.NodeID, []refusal) {
	var able []pgcluster.Member
	var unable []refusal
	no := func(id pgcluster.NodeID, why explain.Fact) { unable = append(unable, refusal{id, why}) }
	for _, m := range d.s.dataMembers() {
		if m.ID == d.s.Primary.Node || (to != "" && m.ID != to) {
			continue
		}
		switch {
		case m.NoFailover:
			no(m.ID, explain.NoFailover)
		case d.s.absent(m.ID):
			no(m.ID, explain.LeftOut{Absence: d.s.Absent[m.ID]})
		case m.Leaving:
			no(m.ID, explain.Removing)
		case !d.joinable(r, m.ID):
			no(m.ID, explain.NotStreaming{Primary: d.s.Primary.Node})
		case !d.s.Sync.Durable.Has(m.ID) && (!m.NoSync || to == ""):
			no(m.ID, explain.NotInSyncSet)
		case d.replays(r, m.ID) != "":
			no(m.ID, explain.Plain(d.replays(r, m.ID)))
		case len(d.unready(m.ID)) > 0:
			no(m.ID, explain.NotReady{Unready: d.unready(m.ID)})
		default:
			able = append(able, m)
		}
	}
	if len(able) == 0 {
		return "", unable
	}
	flushed := func(id pgcluster.NodeID) pgcluster.LSN { s, _ := r.Sender(id); return s.Flushed }
	return slices.MaxFunc(able, func(a, b pgcluster.Member) int {
		return cmp.Or(
			boolsDiffer(d.lowOnDisk(b.ID), d.lowOnDisk(a.ID)),
			cmp.Compare(a.Priority, b.Priority),
			boolsDiffer(d.s.sameZone(b.ID, r.Node), d.s.sameZone(a.ID, r.Node)),
			cmp.Compare(flushed(a.ID), flushed(b.ID)),
			cmp.Compare(d.replayed(r, a.ID), d.replayed(r, b.ID)),
		)
	}).ID, unable
}

// unready returns why id would make a poor primary, by what it has said last. What the
// primary's host lacks as well is no reason.
func (d *situation) unready(id pgcluster.NodeID) []string {
	r := d.v.Reports[id].Report
	why := slices.Clone(r.Unready)
	if r.Damaged != "" {
		why = append(why, "its data are damaged")
	}
	for _, what := range r.Lacks {
		if !slices.Contains(d.v.Reports[d.s.Primary.Node].Report.Lacks, what) {
			why = append(why, "its host lacks the "+what)
		}
	}
	return why
}

// replayed is how far id has replayed at least, as it says itself or the primary r heard from
// it: a standby that is idle tells its primary late.
func (d *situation) replayed(r pgcluster.Report, id pgcluster.NodeID) pgcluster.LSN {
	f, _ := d.v.report(id, d.p)
	s, _ := r.Sender(id)
	return max(f.Replayed, s.Replayed)
}

// replays says that id, which has the WAL of the primary r, has too much of it to replay yet,
// or "": a promotion waits for that, and so do writes. The lag is of the last WAL that was
// replayed, so it counts only while there is more. It may be all that tells of a standby that
// applies late on purpose, and the distance all that tells of one whose replay is paused.
func (d *situation) replays(r pgcluster.Report, id pgcluster.NodeID) string {
	behind := max(r.Position.LSN, d.replayed(r, id)) - d.replayed(r, id)
	s, _ := r.Sender(id)
	switch {
	case behind > d.p.MaxGap:
		return fmt.Sprintf("has %d MiB to replay before it could take writes", behind>>20)
	case behind > 0 && s.ReplayLag > d.p.MaxReplayLag:
		return fmt.Sprintf("replays what is %s old: writes would wait for it", explain.Tenths(s.ReplayLag))
	}
	return ""
}

// checkpoint keeps the stop short, also of a primary that is restarted in place. It is
// open meanwhile; if it dies, the operation is forgotten and steady fails over.
func (d *decision) checkpoint() {
	op := d.s.Op
	r, ok := d.v.report(op.From, d.p)
	switch {
	case !ok || !r.Running():
		if d.v.silentFor(op.From) >= d.p.Silence || r.Down() {
			d.abort(fmt.Sprintf("%s was lost before it was stopped", op.From))
		}
	case d.v.Now-d.v.PhaseSince >= d.p.StopWait:
		d.abort("the checkpoint did not end in time")
	case !op.InPlace && !d.joinable(r, op.To):
		d.abort(fmt.Sprintf("%s does not stream any more", op.To))
	case !op.InPlace && d.replays(r, op.To) != "":
		d.abort(fmt.Sprintf("%s %s", op.To, d.replays(r, op.To)))
	case r.Order.Kind == pgcluster.OrderCheckpoint && r.Order.Done && d.ready():
		d.repoint()
	default:
		if r.Order.Kind != pgcluster.OrderCheckpoint || !r.Order.Done {
			d.order(pgcluster.Order{Node: op.From, Kind: pgcluster.OrderCheckpoint})
		}
		if to, ok := d.v.standby(op.To, d.p); ok && !op.InPlace {
			d.follow(to, r) // and get ready
		}
	}
}

// ready reports whether the candidate has done what of its promotion can be done while the
// primary still serves clients, or was waited for long enough.
func (d *situation) ready() bool {
	op := d.s.Op
	to, ok := d.v.standby(op.To, d.p)
	return op.InPlace || !ok || to.Order.Sync == d.preset(op.To).Names() && to.Order.Done || d.v.Now-d.v.PhaseSince >= d.p.ReadyWait
}

// preset returns the rule that id is to have before it is promoted, if it is about to be.
func (d *situation) preset(id pgcluster.NodeID) pgcluster.SyncSet {
	if op := d.s.Op; op != nil && op.Phase == PhaseCheckpoint && !op.InPlace && op.To == id {
		return d.nextSync(id)
	}
	return pgcluster.SyncSet{}
}

// repoint has the standbys that commits can do without stream from the candidate already,
// which passes on what it receives: clients need not wait for their new connections, then.
// An order of the new epoch cannot be taken back, so whatever goes wrong is left to stop.
func (d *decision) repoint() {
	op := d.s.Op
	from, fromOK := d.v.report(op.From, d.p)
	to, toOK := d.v.standby(op.To, d.p)
	late := op.Phase == PhaseRepoint && d.v.Now-d.v.PhaseSince >= d.p.ReadyWait
	if !late && !op.InPlace && fromOK && from.Running() && toOK && to.Order.Sync != "" && to.Order.Done && d.joinable(from, op.To) {
		if tell, wait := d.spared(from, to); wait {
			if op.Phase != PhaseRepoint {
				op.enter(PhaseRepoint, d.v)
			}
			for _, r := range tell {
				d.follow(r, to)
			}
			return
		}
	}
	d.s.Primary.Access = AccessClosed
	op.enter(PhaseStop, d.v)
	d.stop()
}

// spared returns the standbys that are still to be told to follow the candidate to, and
// whether to wait for these or for others that were told.
func (d *situation) spared(from, to pgcluster.Report) (tell []pgcluster.Report, wait bool) {
	rest := d.s.Sync.target()
	for _, m := range d.s.dataMembers() {
		if r, ok := d.v.standby(m.ID, d.p); ok && d.repointed(r, to) {
			rest, wait = rest.Without(m.ID), wait || !r.Order.Done
		}
	}
	for _, m := range d.s.dataMembers() {
		if m.ID != to.Node && d.s.mayJoin(m.ID) && d.joinable(from, m.ID) && streaming(from, rest.Without(m.ID)) >= rest.K {
			r, _ := d.v.standby(m.ID, d.p)
			rest, tell = rest.Without(m.ID), append(tell, r)
		}
	}
	return tell, wait || len(tell) > 0
}

func (d *decision) abort(reason string) {
	d.record(Event{
		At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: "aborted", Node: d.s.Op.To, From: d.s.Op.From,
		Reason: reason, Took: max(0, d.v.Wall.Sub(d.s.Op.Began)).Round(time.Millisecond), Steps: d.s.Op.Steps,
	})
	d.s.Op = nil
}

// stop waits until the old primary has written its last and the candidate has all of it.
// The end of its processes, which takes a while longer, is nothing to wait for. Whatever
// goes wrong, the old primary is the first to be started again.
func (d *decision) stop() {
	op := d.s.Op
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
		d.recruitInstead(fmt.Sprintf("%s did not receive the end of %s's log", op.To, op.From), true)
	case d.v.silentFor(op.From) >= d.p.Silence:
		d.recruitInstead(fmt.Sprintf("%s fell silent while it was stopped", op.From), false)
	case d.v.silentFor(op.To) >= d.p.Silence:
		d.recruitInstead(fmt.Sprintf("%s fell silent before it was promoted", op.To), true)
	case d.v.Now-d.v.PhaseSince >= d.p.StopWait:
		d.recruitInstead(fmt.Sprintf("%s did not stop in time", op.From), false)
	case !stopped:
		d.order(pgcluster.Order{Node: op.From, Kind: pgcluster.OrderStop, Upstream: op.To})
	}
}

// recruitInstead turns a switchover that failed into a failover of its epoch.
func (d *decision) recruitInstead(reason string, inPlace bool) {
	op := d.s.Op
	op.Kind, op.To, op.Reason = KindFailover, "", reason
	op.InPlace = inPlace && !refusesForDisk(d.v.Reports[op.From].Report)
	op.enter(PhaseRecruit, d.v)
	d.recruit()
}
