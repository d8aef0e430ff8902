package failover_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

var policy = failover.DefaultPolicy()

// now is the time of every test view. The reports of unreachable nodes are older.
const now = time.Minute

// steadyState returns a healthy cluster of three nodes, in which n1 is the open primary of epoch 1.
func steadyState() failover.State {
	return failover.State{
		Members:  []pgcluster.Member{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}},
		SystemID: "7",
		Primary:  failover.Primary{Node: "n1", Epoch: 1, Access: failover.AccessOpen},
		Sync:     failover.Sync{Durable: anyOneOf("n2", "n3"), Seq: 1},
		Floor:    pgcluster.Position{Timeline: 1, LSN: 10},
		Epochs:   []failover.Epoch{{Epoch: 1, Node: "n1", Timeline: 1}},
		Ops:      1,
	}
}

// failoverState returns steadyState with a closed primary and a failover to epoch 2 in phase ph.
func failoverState(ph failover.Phase, change ...func(*failover.Operation)) failover.State {
	s := steadyState()
	s.Primary.Access = failover.AccessClosed
	s.Op = &failover.Operation{ID: 2, Kind: failover.KindFailover, Epoch: 2, Phase: ph, From: "n1"}
	for _, f := range change {
		f(s.Op)
	}
	return s
}

// switchoverState returns steadyState with a switchover from n1 to n2 in phase ph.
func switchoverState(ph failover.Phase) failover.State {
	s := failoverState(ph, func(op *failover.Operation) { op.Kind, op.To = failover.KindSwitchover, "n2" })
	if ph == failover.PhaseCheckpoint || ph == failover.PhaseRepoint {
		s.Primary.Access = failover.AccessOpen
	}
	return s
}

// withCandidate makes id the node to promote, with the sync rule ANY 1 (members).
func withCandidate(id pgcluster.NodeID, members ...pgcluster.NodeID) func(*failover.Operation) {
	return func(op *failover.Operation) { op.To, op.Sync = id, anyOneOf(members...) }
}

func changeState(s failover.State, change func(*failover.State)) failover.State {
	change(&s)
	return s
}

// anyOneOf returns the sync rule ANY 1 (members).
func anyOneOf(members ...pgcluster.NodeID) pgcluster.SyncSet {
	return pgcluster.SyncSet{Members: members, K: 1}
}

// reportChange modifies a node's report. Tests describe a fault by applying changes to a healthy report.
type reportChange func(*pgcluster.Report)

func newReport(id pgcluster.NodeID, role pgcluster.Role, changes []reportChange) pgcluster.Report {
	r := pgcluster.Report{
		Node: id, SystemID: "7", Process: pgcluster.ProcessRunning, Role: role, PositionKnown: true,
		Position: pgcluster.Position{Timeline: 1, LSN: 100}, Replayed: 100, Pledged: pgcluster.Stamp{Epoch: 1},
	}
	for _, f := range changes {
		f(&r)
	}
	return r
}

// primary returns the report of n1 as the healthy primary of epoch 1, with the changes applied.
func primary(changes ...reportChange) pgcluster.Report {
	return newReport("n1", pgcluster.RolePrimary, append([]reportChange{func(r *pgcluster.Report) {
		r.Led, r.Open, r.Barrier, r.SyncNames = 1, 1, 1, "ANY 1 (n2, n3)"
		r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderLead, SyncSeq: 1, Done: true}
		r.Senders = []pgcluster.Sender{newSender("n2", 100), newSender("n3", 100)}
	}}, changes...))
}

func newSender(id pgcluster.NodeID, flushed pgcluster.LSN) pgcluster.Sender {
	return pgcluster.Sender{Node: id, Streaming: true, SyncPriority: 1, Flushed: flushed}
}

// standby returns the report of a node that streams from n1 in epoch 1, with the changes applied.
func standby(id pgcluster.NodeID, changes ...reportChange) pgcluster.Report {
	return newReport(id, pgcluster.RoleStandby, append([]reportChange{func(r *pgcluster.Report) {
		r.Followed = 1
		r.Receiver = pgcluster.Receiver{Upstream: "n1", Streaming: true}
		r.Order = pgcluster.OrderStatus{
			Kind: pgcluster.OrderFollow, Stamp: pgcluster.Stamp{Epoch: 1}, Upstream: "n1", Timeline: 1, Done: true,
		}
	}}, changes...))
}

// promotedPrimary returns the report of n2 as the primary of epoch 2. The standby n3 has flushed the barrier.
func promotedPrimary(changes ...reportChange) pgcluster.Report {
	return newReport("n2", pgcluster.RolePrimary, append([]reportChange{func(r *pgcluster.Report) {
		r.Pledged.Epoch, r.Led, r.Barrier, r.BarrierAt, r.SyncNames = 2, 2, 2, 110, "ANY 1 (n3)"
		r.Position = pgcluster.Position{Timeline: 2, LSN: 110}
		r.Lineage = pgcluster.Lineage{{Parent: 1, At: 100, Child: 2}}
		r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderLead, SyncSeq: 1}
		r.Senders = []pgcluster.Sender{newSender("n3", 110)}
	}}, changes...))
}

// pledged marks a node that has pledged to the epoch and stopped streaming.
func pledged(epoch uint64) reportChange {
	return func(r *pgcluster.Report) {
		r.Recruited, r.Pledged.Epoch, r.Receiver = epoch, epoch, pgcluster.Receiver{}
		r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderRecruit, Stamp: pgcluster.Stamp{Epoch: epoch}, Done: true}
	}
}

// leadsEpoch2 marks a node that has accepted the order to lead epoch 2. The promotion may still be pending.
func leadsEpoch2(r *pgcluster.Report) { r.Led = 2 }

// repointed marks a standby that was ordered to follow n2 in epoch 2, before the promotion of n2.
func repointed(r *pgcluster.Report) {
	r.Pledged.Epoch, r.Followed, r.Receiver.Upstream = 2, 2, "n2"
	r.Order.Stamp.Epoch, r.Order.Upstream, r.Order.Done = 2, "n2", false
}

// barrierUnacknowledged marks a primary whose barrier no standby has acknowledged yet.
func barrierUnacknowledged(r *pgcluster.Report) { r.Barrier = 0 }

func atLSN(lsn pgcluster.LSN) reportChange {
	return func(r *pgcluster.Report) { r.Position.LSN, r.Replayed = lsn, lsn }
}

// withoutSenders removes the walsenders of the given standbys from a primary's report.
func withoutSenders(ids ...pgcluster.NodeID) reportChange {
	return func(r *pgcluster.Report) {
		r.Senders = slices.DeleteFunc(slices.Clone(r.Senders), func(s pgcluster.Sender) bool { return slices.Contains(ids, s.Node) })
	}
}

// crashedWithBackends marks a server whose postmaster has crashed while backends are still running.
func crashedWithBackends(r *pgcluster.Report) { r.Process, r.Ending = pgcluster.ProcessCrashed, true }

// shuttingDown marks a primary that has written its last WAL record but still has running processes.
func shuttingDown(r *pgcluster.Report) { r.Process, r.Ending = pgcluster.ProcessStopped, true }

func crashed(r *pgcluster.Report) {
	r.Process, r.PositionKnown, r.Senders, r.Open = pgcluster.ProcessCrashed, false, nil, 0
	r.Receiver.Streaming = false
}

func stopped(r *pgcluster.Report) {
	r.Process, r.Senders, r.Open = pgcluster.ProcessStopped, nil, 0
}

func starting(r *pgcluster.Report) {
	stopped(r)
	r.Process, r.PositionKnown = pgcluster.ProcessStarting, false
}

func unresponsive(r *pgcluster.Report) { r.AnsweredAgo = 5 * time.Second }

func notHearingPrimary(r *pgcluster.Report) { r.Receiver.HeardAgo = 5 * time.Second }

func withoutData(r *pgcluster.Report) {
	*r = pgcluster.Report{Node: r.Node, Process: pgcluster.ProcessStopped, Role: pgcluster.RoleNone}
}

// newView returns a view in which the given reports are current. All other nodes have never reported.
func newView(reports ...pgcluster.Report) failover.View {
	v := failover.View{
		Now: now, PhaseSince: now, Reports: map[pgcluster.NodeID]failover.Observation{},
		Streamed: map[pgcluster.NodeID]time.Duration{"n2": now, "n3": now},
	}
	for _, r := range reports {
		v.Reports[r.Node] = failover.Observation{Report: r, At: now}
	}
	return v
}

// withStaleReport adds r to the view as the node's last report, with the age ago.
func withStaleReport(v failover.View, r pgcluster.Report, ago time.Duration) failover.View {
	v.Reports[r.Node] = failover.Observation{Report: r, At: v.Now - ago}
	return v
}

// withPhaseAge sets how long ago the current phase began.
func withPhaseAge(v failover.View, ago time.Duration) failover.View {
	v.PhaseSince = v.Now - ago
	return v
}

// formatDecision formats a result of Decide. The first line shows the primary, its epoch (e1), the sync rule and the
// floor. The next line shows the operation, if there is one. Each line that starts with ">" is an order to a node.
func formatDecision(s failover.State, orders []pgcluster.Order) []string {
	first := fmt.Sprintf("%s %s e%d %s floor %s", s.Primary.Node, s.Primary.Access, s.Primary.Epoch, s.Sync.Durable, s.Floor)
	if s.Sync.Pending != nil {
		first += fmt.Sprintf(" pending %s mark %s", s.Sync.Pending, s.Sync.Mark)
	}
	if s.Sync.Past > 0 {
		first += fmt.Sprintf(" past %s", s.Sync.Past)
	}
	out := []string{strings.TrimSpace(first)}
	if op := s.Op; op != nil {
		line := fmt.Sprintf("%s e%d %s", op.Kind, op.Epoch, op.Phase)
		if op.To != "" {
			line += fmt.Sprintf(" %s with %s", op.To, op.Sync)
		}
		if op.Alone {
			line += " alone"
		}
		if op.InPlace {
			line += " in place"
		}
		if len(op.Tried) > 0 {
			line += fmt.Sprintf(" tried %v", op.Tried)
		}
		out = append(out, line)
	}
	for _, o := range orders {
		line := fmt.Sprintf("> %s %s e%d", o.Node, o.Kind, o.Stamp.Epoch)
		switch {
		case o.Kind == pgcluster.OrderLead:
			line += fmt.Sprintf(" %s barrier %t open %t", o.Sync, o.Barrier, o.Open)
		case o.Kind == pgcluster.OrderFollow && o.Reclone:
			line += fmt.Sprintf(" %s, reclone", o.Upstream)
		case o.Kind == pgcluster.OrderFollow && o.Sync.K > 0:
			line += fmt.Sprintf(" %s, ready for %s", o.Upstream, o.Sync)
		case o.Kind == pgcluster.OrderFollow:
			line += fmt.Sprintf(" %s", o.Upstream)
		}
		out = append(out, line)
	}
	slices.Sort(out[min(len(out), 2):])
	return out
}

// stepCase is one call of Decide. A prefix such as F19 in the name refers to a fault in docs/internals/testing.md.
type stepCase struct {
	name  string
	state failover.State
	view  failover.View
	want  string // The expected lines of formatDecision.
}

func runSteps(t *testing.T, tests []stepCase) {
	t.Helper()
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			var want []string
			for line := range strings.Lines(strings.TrimSpace(tt.want)) {
				want = append(want, strings.TrimSpace(line))
			}
			if diff := cmp.Diff(want, formatDecision(failover.Decide(tt.state, tt.view, policy))); diff != "" {
				t.Errorf("Decide() (-want +got):\n%s", diff)
			}
		})
	}
}
