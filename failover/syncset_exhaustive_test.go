package failover_test

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// TestSyncSet_exhaustive explores every order of the events that can occur while the sync set changes. It checks the
// following invariants in each state:
//
//   - I3 holds both for the postmaster's rule and for the rule that the walsenders apply.
//   - Every acknowledged commit is on K members of the recorded set, so every quorum has the commit. If the recorded K
//     is 0, no quorum exists.
//   - After any quorum has pledged, the node that Decide chooses has every commit that the old primary ever
//     acknowledges.
//
// The real Decide makes the decisions, on reports of any age. Orders arrive late, out of order or never. The failure
// of a leader between two steps needs no move of its own, because the leader's next step then simply does not happen.
//
// A walsender applies a reload late, but before it reads the reply to any WAL that it sent after the signal. The
// checkpointer, which is also late, determines whether commits wait at all.
func TestSyncSet_exhaustive(t *testing.T) {
	t.Parallel()
	all := func(n int) mask { return 1<<n - 1 }
	for _, s := range []scenario{
		// A standby joins the sync set, and can leave and rejoin repeatedly.
		{name: "grow", n: 2, k: 1, durable: all(1), flaky: all(2), changes: 3, commits: 2, leaders: 1},
		{name: "grow, four changes", n: 2, k: 1, durable: all(1), flaky: 2, changes: 4, commits: 2, leaders: 1},
		{name: "grow, two leaders", n: 2, k: 1, durable: all(1), flaky: 2, changes: 3, commits: 1, leaders: 2},
		{name: "grow", n: 3, k: 1, durable: all(2), flaky: 4, changes: 4, commits: 1, leaders: 1},
		{name: "grow", n: 3, k: 2, durable: all(2), flaky: 6, changes: 3, commits: 1, leaders: 1},
		{name: "grow", n: 4, k: 2, durable: all(3), flaky: 8, changes: 3, commits: 1, leaders: 1},
		{name: "grow", n: 5, k: 2, durable: all(4), flaky: 16, changes: 3, commits: 1, leaders: 1},
		{name: "grow", n: 5, k: 3, durable: all(4), flaky: 16, changes: 3, commits: 1, leaders: 1},
		// A standby leaves the sync set, and can return at any step of the removal.
		{name: "shrink", n: 2, k: 1, durable: all(2), flaky: all(2), changes: 3, commits: 2, leaders: 1},
		{name: "shrink, two leaders", n: 2, k: 1, durable: all(2), flaky: 2, changes: 3, commits: 1, leaders: 2},
		{name: "shrink", n: 3, k: 1, durable: all(3), flaky: 6, changes: 3, commits: 1, leaders: 1},
		{name: "shrink", n: 3, k: 2, durable: all(3), flaky: 6, changes: 3, commits: 1, leaders: 1},
		{name: "shrink", n: 4, k: 2, durable: all(4), flaky: 8, changes: 3, commits: 1, leaders: 1},
		{name: "shrink", n: 5, k: 2, durable: all(5), flaky: 16, changes: 3, commits: 1, leaders: 1},
		{name: "shrink", n: 5, k: 3, durable: all(5), flaky: 16, changes: 3, commits: 1, leaders: 1},
		// An operator raises or lowers k.
		{name: "raise", n: 2, k: 1, ks: []uint8{2, 1}, durable: all(2), flaky: 2, changes: 3, commits: 2, leaders: 1},
		{name: "raise, two leaders", n: 2, k: 1, ks: []uint8{2}, durable: all(2), flaky: 2, changes: 3, commits: 2, leaders: 2},
		{name: "raise and grow", n: 3, k: 1, ks: []uint8{2}, durable: all(2), changes: 4, commits: 2, leaders: 1},
		{name: "raise", n: 4, k: 1, ks: []uint8{2}, durable: all(4), changes: 3, commits: 2, leaders: 1},
		{name: "raise", n: 5, k: 2, ks: []uint8{3}, durable: all(5), changes: 2, commits: 2, leaders: 1},
		{name: "lower", n: 3, k: 2, ks: []uint8{1, 2}, durable: all(3), changes: 3, commits: 2, leaders: 1},
		{name: "lower", n: 4, k: 3, ks: []uint8{1}, durable: all(4), flaky: 8, changes: 3, commits: 1, leaders: 1},
		{name: "lower", n: 5, k: 3, ks: []uint8{2}, durable: all(5), changes: 3, commits: 1, leaders: 1},
		// In ModeAvailable, k drops to 0 as standbys are lost, and rises when they return.
		{name: "available", n: 1, k: 1, available: true, durable: all(1), flaky: all(1), changes: 4, commits: 2, leaders: 1},
		{name: "available, two leaders", n: 1, k: 1, available: true, durable: all(1), flaky: all(1), changes: 3, commits: 1, leaders: 2},
		{name: "available", n: 2, k: 1, available: true, durable: all(2), flaky: all(2), changes: 3, commits: 1, leaders: 1},
		{name: "available", n: 2, k: 2, available: true, durable: all(2), flaky: all(2), changes: 3, commits: 1, leaders: 1},
		{name: "available", n: 3, k: 1, available: true, durable: all(2), flaky: 3, changes: 3, commits: 1, leaders: 1},
	} {
		t.Run(fmt.Sprintf("%s %d of %d", s.name, s.k, s.n), func(t *testing.T) {
			t.Parallel()
			if s.n > 3 && testing.Short() || s.n > 1 && raceEnabled {
				t.Skip("a big search")
			}
			s.checkAllStates(t)
		})
	}
}

// scenario sets the initial state and the bounds of a search over n standbys.
type scenario struct {
	name      string
	n         int
	k         uint8   // The initial k in Raft.
	ks        []uint8 // The values of k that an operator requests, in order.
	durable   mask    // The initial sync set in Raft.
	available bool
	flaky     mask  // The standbys that can disconnect and reconnect.
	changes   uint8 // The highest rule number.
	commits   uint8
	leaders   int // The number of leaders, each with a view of its own age.
}

// mask is a set of standbys, with one bit per standby.
type mask uint8

func (m mask) has(i int) bool { return m&(1<<i) != 0 }
func (m mask) len() int       { return bits.OnesCount8(uint8(m)) }

const (
	maxStandbys = 5
	maxRules    = 6
	firstLSN    = 1 // Every node starts with the WAL up to this position.
)

// modelState is one state of the model. It is compact, because a search stores millions of states.
type modelState struct {
	raft    raftState
	rules   [maxRules]rule // The rules whose orders can still arrive, by rule number.
	primary primaryModel
	m       [maxStandbys]standbyModel
	views   [2]primaryReport
	failing bool // A failover has begun.
}

// primaryModel models the primary's PostgreSQL and its agent.
type primaryModel struct {
	accepted    uint8 // The rule number of the last accepted order.
	knowsOrder  bool  // xpd has not restarted since that order.
	file        rule  // The rule in the configuration file.
	loaded      rule  // The rule that the postmaster has loaded.
	commitsWait bool  // The checkpointer has enabled synchronous commits.
	end         uint8
	acked       uint8
}

// standbyModel models a standby and its walsender.
type standbyModel struct {
	streaming  bool
	rule       rule  // The rule that the walsender has loaded.
	signaledAt uint8 // The end of the WAL when the walsender was signaled to reload, or 0 if no reload is pending.
	flushed    uint8
	pledged    bool
}

// rule is a value of synchronous_standby_names: ANY k (m).
type rule struct {
	m mask
	k uint8
}

// String formats the rule for failure messages.
func (r rule) String() string { return fmt.Sprintf("%d of %s", r.k, r.m) }

// counts reports whether the walsender of standby i considers itself synchronous.
func (m standbyModel) counts(i int) bool { return m.streaming && m.rule.k > 0 && m.rule.m.has(i) }

// visitedState is a state and the move that led to it.
type visitedState struct {
	state  modelState
	parent int
	move   string // A format string for arg.
	arg    any
}

// checkAllStates visits every reachable state breadth-first and checks the invariants.
func (s scenario) checkAllStates(t *testing.T) {
	t.Helper()
	x := &search{scenario: s, decider: newDecider(s.n, s.available), known: map[modelState]struct{}{}}
	x.visit(s.initialState(), 0, "begin", nil)
	for at := 0; at < len(x.states); at++ { //nolint:intrange // the slice grows during the loop
		w := x.states[at].state
		if problem := x.findViolation(w); problem != "" {
			t.Fatalf("%s, after\n%s", problem, x.formatTrace(at))
		}
		x.forEachMove(w, func(next modelState, move string, arg any) { x.visit(next, at, move, arg) })
	}
	t.Logf("%d states", len(x.states))
	if !x.grown && s.durable.len() < s.n || !x.shrunk && s.flaky != 0 && s.durable.len() > 1 {
		t.Errorf("the set never grew (%t) or never shrank (%t)", x.grown, x.shrunk)
	}
	for _, k := range s.ks {
		if !x.hadK[k] || (s.available && !x.hadK[0]) {
			t.Errorf("k was never %d, or never 0", k)
		}
	}
}

type search struct {
	scenario
	decider *decider
	known   map[modelState]struct{}
	states  []visitedState

	grown, shrunk bool
	hadK          [maxStandbys + 1]bool
}

func (s scenario) initialState() modelState {
	var w modelState
	first := rule{s.durable, s.k}
	w.raft = raftState{durable: s.durable, k: s.k, wantK: s.k, seq: 1}
	w.rules[1] = first
	w.primary = primaryModel{accepted: 1, knowsOrder: true, file: first, loaded: first, commitsWait: true, end: firstLSN, acked: firstLSN}
	for i := range s.n {
		w.m[i] = standbyModel{streaming: true, rule: first, flushed: firstLSN}
	}
	return w
}

func (x *search) visit(w modelState, parent int, move string, arg any) {
	w = x.canonicalize(w)
	if _, ok := x.known[w]; ok {
		return
	}
	x.known[w] = struct{}{}
	x.states = append(x.states, visitedState{w, parent, move, arg})
}

// canonicalize maps equivalent states to one state. It clears fields that no longer matter, and sorts the standbys that
// are always connected and in the sync set, because they are interchangeable.
func (x *search) canonicalize(w modelState) modelState {
	for seq := range w.primary.accepted {
		w.rules[seq] = rule{}
	}
	if w.failing {
		w.views = [2]primaryReport{}
	}
	stable := 0
	for stable < x.n && !x.flaky.has(stable) && x.durable.has(stable) {
		stable++
	}
	if stable < 2 {
		return w
	}
	type column struct {
		m     standbyModel
		views [2]senderReport
	}
	var columns [maxStandbys]column
	for i := range stable {
		columns[i] = column{w.m[i], [2]senderReport{w.views[0].m[i], w.views[1].m[i]}}
	}
	slices.SortFunc(columns[:stable], func(a, b column) int {
		return a.m.key() - b.m.key() + (a.views[0].key()-b.views[0].key())<<16 + (a.views[1].key()-b.views[1].key())<<22
	})
	for i := range stable {
		w.m[i], w.views[0].m[i], w.views[1].m[i] = columns[i].m, columns[i].views[0], columns[i].views[1]
	}
	return w
}

func (m standbyModel) key() int {
	k := int(m.signaledAt)<<12 + int(m.rule.k)<<9 + int(m.rule.m)<<4 + int(m.flushed)<<2
	if m.streaming {
		k++
	}
	if m.pledged {
		k += 2
	}
	return k
}

// moveFunc receives a successor state and a description of the move.
type moveFunc func(next modelState, format string, arg any)

// forEachMove calls to for every successor of w.
func (x *search) forEachMove(w modelState, to moveFunc) {
	if !w.failing {
		x.leaderMoves(w, to)
	}
	x.primaryMoves(w, to)
	for i := range x.n {
		x.memberMoves(w, i, to)
	}
}

// leaderMoves generates the moves in which a leader takes a report or decides, an operator changes k, or a failover
// begins.
func (x *search) leaderMoves(w modelState, to moveFunc) {
	for l := range x.leaders {
		next := w
		next.views[l] = x.takeReport(w)
		to(next, "leader %d takes a report", l)
		if !w.views[l].taken {
			continue
		}
		if raft := x.decider.decideCached(w.raft, w.views[l]); raft != w.raft && raft.seq <= x.changes {
			next := w
			next.raft = raft
			x.grown = x.grown || raft.durable.len() > w.raft.durable.len()
			x.shrunk = x.shrunk || raft.durable.len() < w.raft.durable.len()
			x.hadK[raft.k] = true
			next.rules[raft.seq] = raft.target()
			to(next, "leader saves %v", raft)
		}
	}
	next := w
	if int(w.raft.kRequests) < len(x.ks) {
		next.raft.wantK = x.ks[w.raft.kRequests]
		next.raft.kRequests++
		to(next, "an operator requests k = %d", next.raft.wantK)
		next = w
	}
	next.failing = true
	to(next, "a failover begins%v", "")
}

// primaryMoves generates the moves in which an order arrives, xpd restarts, PostgreSQL reloads or a client commits.
func (x *search) primaryMoves(w modelState, to moveFunc) {
	p := w.primary
	for seq := p.accepted; seq <= w.raft.seq; seq++ {
		if seq == p.accepted && p.knowsOrder {
			continue
		}
		next := w
		next.primary.accepted, next.primary.knowsOrder, next.primary.file = seq, true, w.rules[seq]
		to(next, "order %d arrives", seq)
	}
	if p.knowsOrder && !w.failing {
		next := w
		next.primary.knowsOrder = false
		to(next, "xpd of the primary restarts%v", "")
	}
	if p.loaded != p.file {
		to(x.reloadPostmaster(w), "the postmaster reloads%v", "")
	}
	if armed := p.loaded.k > 0; armed != p.commitsWait {
		next := w
		next.primary.commitsWait = armed
		if !armed {
			next.primary.acked = p.end // Waiting commits are released.
		}
		to(next, "the checkpointer lets commits wait: %t", armed)
	}
	if p.end < firstLSN+x.commits {
		next := w
		next.primary.end++
		if !p.commitsWait {
			next.primary.acked = next.primary.end
		}
		to(next, "a client commits%v", "")
	}
}

// reloadPostmaster loads the configuration file and signals the walsenders.
func (x *search) reloadPostmaster(w modelState) modelState {
	w.primary.loaded = w.primary.file
	for i := range x.n {
		switch m := &w.m[i]; {
		case !m.streaming || m.rule == w.primary.loaded:
			m.signaledAt = 0
		case m.signaledAt == 0:
			m.signaledAt = w.primary.end
		}
	}
	return w
}

// memberMoves generates the moves in which standby i reconnects, reloads, flushes, disconnects or pledges. A move that
// changes the confirmed positions also releases the waiting commits.
func (x *search) memberMoves(w modelState, i int, to moveFunc) {
	m := w.m[i]
	next := w
	switch {
	case !m.streaming && !m.pledged && x.flaky.has(i):
		next.m[i].streaming, next.m[i].rule = true, w.primary.loaded
		to(x.releaseCommits(next), "%c returns", rune('a'+i))
	case m.streaming && m.signaledAt != 0:
		next.m[i].rule, next.m[i].signaledAt = w.primary.loaded, 0
		to(x.releaseCommits(next), "the walsender of %c reloads", rune('a'+i))
	}
	if m.streaming && m.flushed < w.primary.end && (m.signaledAt == 0 || m.flushed < m.signaledAt) {
		next := w
		next.m[i].flushed++
		to(x.releaseCommits(next), "%c flushes", rune('a'+i))
	}
	if m.streaming && x.flaky.has(i) {
		next := w
		next.m[i].streaming, next.m[i].rule, next.m[i].signaledAt = false, rule{}, 0
		to(next, "%c disconnects", rune('a'+i))
	}
	if w.failing && !m.pledged && w.raft.durable.has(i) && w.pledged().len() < x.quorum(w) {
		next := w
		next.m[i] = standbyModel{flushed: m.flushed, pledged: true}
		to(next, "%c pledges", rune('a'+i))
	}
}

// releaseCommits acknowledges the commits that k synchronous standbys have flushed. Each walsender uses the k of its
// own rule.
func (x *search) releaseCommits(w modelState) modelState {
	flushed := make([]uint8, 0, maxStandbys)
	for i, m := range w.m[:x.n] {
		if m.counts(i) {
			flushed = append(flushed, m.flushed)
		}
	}
	slices.Sort(flushed)
	for i, m := range w.m[:x.n] {
		if k := int(m.rule.k); m.counts(i) && len(flushed) >= k {
			w.primary.acked = max(w.primary.acked, flushed[len(flushed)-k])
		}
	}
	return w
}

func (w modelState) pledged() mask {
	var p mask
	for i, m := range w.m {
		if m.pledged {
			p |= 1 << i
		}
	}
	return p
}

// quorum returns how many members a failover must recruit. It uses the formula n-k+1, independently of the code under
// test.
func (x *search) quorum(w modelState) int { return w.raft.durable.len() - int(w.raft.k) + 1 }

// findViolation describes the invariant that w violates, or returns "".
func (x *search) findViolation(w modelState) string {
	if w.failing {
		return x.findFailoverViolation(w)
	}
	if w.raft.k == 0 {
		return "" // Only the primary itself could be promoted.
	}
	in := w.primary.loaded
	if !w.primary.commitsWait {
		in = rule{}
	}
	counting := rule{k: in.k}
	for i, m := range w.m[:x.n] {
		if m.counts(i) {
			counting.m |= 1 << i
			counting.k = min(max(counting.k, 1), m.rule.k)
		}
	}
	for i, in := range []rule{in, counting} {
		if i == 1 && (counting.m == 0 || !w.primary.commitsWait) {
			continue
		}
		union := in.m | w.raft.durable
		if int(in.k)+x.quorum(w) <= union.len() || (union != in.m && union != w.raft.durable) {
			what := []string{"in the postmaster", "that walsenders apply"}[i]
			return fmt.Sprintf("I3: %s is the rule %s, while failovers recruit %d of %s", in, what, x.quorum(w), w.raft.durable)
		}
	}
	held := 0
	for i, m := range w.m[:x.n] {
		if w.raft.durable.has(i) && m.flushed >= w.primary.acked {
			held++
		}
	}
	if held < int(w.raft.k) {
		return fmt.Sprintf("lost: only %d of %s have commit %d, which was acknowledged", held, w.raft.durable, w.primary.acked)
	}
	return ""
}

// findFailoverViolation checks the candidate that Decide chooses among the pledged standbys.
func (x *search) findFailoverViolation(w modelState) string {
	var flushed [maxStandbys]uint8
	for i, m := range w.m[:x.n] {
		if m.pledged {
			flushed[i] = m.flushed
		}
	}
	to := x.decider.chooseCached(w.raft, flushed)
	switch {
	case to < 0 && w.raft.k > 0 && w.pledged().len() >= x.quorum(w):
		return fmt.Sprintf("stuck: %s pledged, and nobody is chosen", w.pledged())
	case to >= 0 && w.m[to].flushed < w.primary.acked:
		return fmt.Sprintf("lost: %s pledged, %s is chosen and has not commit %d, which was acknowledged", w.pledged(), standbyName(to), w.primary.acked)
	}
	return ""
}

// formatTrace lists the moves that led to a state. Interchangeable standbys can swap names within the trace.
func (x *search) formatTrace(at int) string {
	var lines []string
	for at > 0 {
		lines = append(lines, "  "+fmt.Sprintf(x.states[at].move, x.states[at].arg))
		at = x.states[at].parent
	}
	slices.Reverse(lines)
	return strings.Join(lines, "\n")
}

func standbyName(i int) pgcluster.NodeID { return pgcluster.NodeID('a' + rune(i)) }

// String lists the members.
func (m mask) String() string {
	var names []string
	for i := range maxStandbys {
		if m.has(i) {
			names = append(names, string(standbyName(i)))
		}
	}
	return "{" + strings.Join(names, " ") + "}"
}
