package failover_test

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// raftState is the compact form of failover.Sync for the exhaustive search.
type raftState struct {
	durable   mask
	k         uint8
	removed   uint8 // The 1-based number of the member that is leaving the sync set, or 0.
	raising   bool
	past      uint8
	mark      uint8
	seq       uint8
	wantK     uint8 // The k that the operator requested.
	kRequests uint8 // The number of such requests so far.
}

// target returns the rule that PostgreSQL should have in force.
func (a raftState) target() rule {
	switch {
	case a.removed != 0:
		return rule{a.durable &^ (1 << (a.removed - 1)), a.k}
	case a.raising:
		return rule{a.durable, a.k + 1}
	}
	return rule{a.durable, a.k}
}

func (a raftState) pending() bool { return a.removed != 0 || a.raising }

// String formats the state for traces.
func (a raftState) String() string {
	if !a.pending() {
		return fmt.Sprintf("%s as rule %d", a.target(), a.seq)
	}
	return fmt.Sprintf("%s as rule %d instead of %s, past %d, mark %d", a.target(), a.seq, rule{a.durable, a.k}, a.past, a.mark)
}

// primaryReport is a report of the primary, which can be outdated.
type primaryReport struct {
	taken  bool
	seq    uint8
	loaded rule
	end    uint8
	m      [maxStandbys]senderReport
}

type senderReport struct {
	streaming, counts bool
	flushed           uint8
}

func (m senderReport) key() int {
	k := int(m.flushed) << 2
	if m.streaming {
		k++
	}
	if m.counts {
		k += 2
	}
	return k
}

// takeReport returns the primary's report in state w.
func (x *search) takeReport(w modelState) primaryReport {
	v := primaryReport{taken: true, loaded: w.primary.loaded, end: w.primary.end}
	// The agent reports the rule number only after commits wait as the rule requires.
	if w.primary.knowsOrder && w.primary.commitsWait == (w.primary.loaded.k > 0) {
		v.seq = w.primary.accepted
	}
	for i, m := range w.m[:x.n] {
		if m.streaming {
			v.m[i] = senderReport{true, m.counts(i), m.flushed}
		}
	}
	return v
}

// decider runs Decide on model states and caches the results.
type decider struct {
	n         int
	available bool
	decisions map[decisionKey]raftState
	choices   map[choiceKey]int
}

type decisionKey struct {
	raft raftState
	view primaryReport
}

type choiceKey struct {
	raft    raftState
	flushed [maxStandbys]uint8 // The flushed positions of the pledged standbys.
}

func newDecider(n int, available bool) *decider {
	return &decider{n: n, available: available, decisions: map[decisionKey]raftState{}, choices: map[choiceKey]int{}}
}

// primaryName sorts after the names of the standbys.
const primaryName = "p"

func (r *decider) toSyncSet(x rule) pgcluster.SyncSet {
	s := pgcluster.SyncSet{K: int(x.k)}
	for i := range r.n {
		if x.m.has(i) {
			s.Members = append(s.Members, standbyName(i))
		}
	}
	return s
}

func (r *decider) toMask(s pgcluster.SyncSet) mask {
	var m mask
	for i := range r.n {
		if s.Has(standbyName(i)) {
			m |= 1 << i
		}
	}
	return m
}

func (r *decider) toState(a raftState) failover.State {
	s := steadyState()
	s.Primary.Node, s.Epochs[0].Node = primaryName, primaryName
	s.Floor.LSN = firstLSN
	s.Settings.K = int(a.wantK)
	if r.available {
		s.Settings.Mode = failover.ModeAvailable
	}
	s.Members = []pgcluster.Member{{ID: primaryName}}
	for i := range r.n {
		s.Members = append(s.Members, pgcluster.Member{ID: standbyName(i)})
	}
	s.Sync = failover.Sync{
		Durable: r.toSyncSet(rule{a.durable, a.k}), Past: pgcluster.LSN(a.past), Mark: pgcluster.LSN(a.mark), Seq: uint64(a.seq),
	}
	if a.pending() {
		pending := r.toSyncSet(a.target())
		s.Sync.Pending = &pending
	}
	return s
}

// decideCached returns the Raft state after Decide has processed the report v.
func (r *decider) decideCached(a raftState, v primaryReport) raftState {
	key := decisionKey{a, v}
	next, ok := r.decisions[key]
	if !ok {
		next = r.decide(a, v)
		r.decisions[key] = next
	}
	return next
}

func (r *decider) decide(a raftState, v primaryReport) raftState {
	up := primary()
	up.Node, up.SyncNames, up.Order.SyncSeq = primaryName, r.toSyncSet(v.loaded).Names(), uint64(v.seq)
	up.Position.LSN, up.Senders = pgcluster.LSN(v.end), nil
	view := newView()
	for i := range r.n {
		if m := v.m[i]; m.streaming {
			s := newSender(standbyName(i), pgcluster.LSN(m.flushed))
			if !m.counts {
				s.SyncPriority = 0
			}
			up.Senders = append(up.Senders, s)
		}
		down := standby(standbyName(i))
		down.Receiver.Upstream = primaryName
		view.Reports[down.Node] = failover.Observation{Report: down, At: now}
	}
	view.Reports[primaryName] = failover.Observation{Report: up, At: now}
	view.Streamed = map[pgcluster.NodeID]time.Duration{} // A standby that does not stream counts as lost for a long time.
	s, _ := failover.Decide(r.toState(a), view, policy)
	next := a
	next.durable, next.k = r.toMask(s.Sync.Durable), uint8(s.Sync.Durable.K)
	next.past, next.mark, next.seq = uint8(s.Sync.Past), uint8(s.Sync.Mark), uint8(s.Sync.Seq)
	next.removed, next.raising = 0, s.Sync.Pending != nil && s.Sync.Pending.K > s.Sync.Durable.K
	if s.Sync.Pending != nil && !next.raising {
		gone := next.durable &^ r.toMask(*s.Sync.Pending)
		for !gone.has(int(next.removed)) {
			next.removed++
		}
		next.removed++
	}
	return next
}

// chooseCached returns the index of the standby that Decide promotes, or -1. The standbys with a nonzero flushed
// position have pledged, and all other nodes are unreachable.
func (r *decider) chooseCached(a raftState, flushed [maxStandbys]uint8) int {
	key := choiceKey{a, flushed}
	to, ok := r.choices[key]
	if !ok {
		to = r.choose(a, flushed)
		r.choices[key] = to
	}
	return to
}

func (r *decider) choose(a raftState, flushed [maxStandbys]uint8) int {
	s := r.toState(a)
	s.Primary.Access = failover.AccessClosed
	s.Op = &failover.Operation{ID: 2, Kind: failover.KindFailover, Epoch: 2, Phase: failover.PhaseRecruit, From: primaryName}
	view := newView()
	for i := range r.n {
		if flushed[i] > 0 {
			down := standby(standbyName(i), pledged(2), atLSN(pgcluster.LSN(flushed[i])))
			view.Reports[down.Node] = failover.Observation{Report: down, At: now}
		}
	}
	s, _ = failover.Decide(s, view, policy)
	if s.Op.Phase != failover.PhasePromote {
		return -1
	}
	for i := range r.n {
		if standbyName(i) == s.Op.To {
			return i
		}
	}
	return -1
}
