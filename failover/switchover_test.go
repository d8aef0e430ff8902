package failover_test

import (
	"errors"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestStep_switchover(t *testing.T) {
	t.Parallel()
	checkpointed := func(r *pgcluster.Report) {
		r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderCheckpoint, Done: true}
	}
	ready := func(r *pgcluster.Report) { r.Order.Sync = "ANY 1 (n3)" }
	done := func(r *pgcluster.Report) { r.Order.Done = true }
	gone := func(r *pgcluster.Report) { r.Receiver.Streaming = false }
	down := func(r *pgcluster.Report) { stopped(r); pledged(2)(r) }
	runSteps(t, []stepCase{
		{
			name: "F37 the checkpoint runs while clients write", state: switchoverState(failover.PhaseCheckpoint),
			view: newView(primary(), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 checkpoint n2 with none
				> n1 checkpoint e1
				> n2 follow e1 n1, ready for ANY 1 (n3)`,
		},
		{
			name: "F37 clients keep writing while the candidate prepares", state: switchoverState(failover.PhaseCheckpoint),
			view: newView(primary(checkpointed), standby("n2", func(r *pgcluster.Report) { ready(r); r.Order.Done = false }), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 checkpoint n2 with none`,
		},
		{
			name: "F37 the candidate does not prepare in time: the switchover continues", state: switchoverState(failover.PhaseCheckpoint),
			view: withPhaseAge(newView(primary(checkpointed), standby("n2"), standby("n3")), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop n2 with none
				> n1 stop e2`,
		},
		{
			name: "F37 the other standby follows the candidate before writes pause", state: switchoverState(failover.PhaseCheckpoint),
			view: withPhaseAge(newView(primary(checkpointed), standby("n2", ready), standby("n3")), 5*time.Second),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 repoint n2 with none
				> n3 follow e2 n2`,
		},
		{
			name: "F37 commits need the other standby: it stays until the promotion", state: changeState(switchoverState(failover.PhaseCheckpoint), func(s *failover.State) {
				s.Sync.Durable.K = 2
			}),
			view: newView(primary(checkpointed), standby("n2", ready), standby("n3")),
			want: `
				n1 closed e1 ANY 2 (n2, n3) floor 1:0/A
				switchover e2 stop n2 with none
				> n1 stop e2`,
		},
		{
			name: "F37 the other standby is being connected to the candidate: clients are served", state: switchoverState(failover.PhaseRepoint),
			view: newView(primary(checkpointed, withoutSenders("n3")), standby("n2", ready), standby("n3", repointed)),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 repoint n2 with none`,
		},
		{
			name: "F37 the other standby follows the candidate: the primary is closed and stopped", state: switchoverState(failover.PhaseRepoint),
			view: newView(primary(checkpointed, withoutSenders("n3")), standby("n2", ready), standby("n3", repointed, done)),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop n2 with none
				> n1 stop e2`,
		},
		{
			name: "F37 the other standby does not follow in time: the primary is stopped anyway", state: switchoverState(failover.PhaseRepoint),
			view: withPhaseAge(newView(primary(checkpointed, withoutSenders("n3")), standby("n2", ready), standby("n3", repointed)), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop n2 with none
				> n1 stop e2`,
		},
		{
			name: "F37 the candidate dies after the other standby was repointed: the old primary starts in place", state: switchoverState(failover.PhaseRepoint),
			view: withStaleReport(newView(primary(checkpointed, withoutSenders("n2", "n3")), standby("n3", repointed)), standby("n2", ready), 10*time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit in place
				> n1 recruit e2`,
		},
		{
			name: "F37 the candidate disconnects during the checkpoint: canceled without a pause", state: switchoverState(failover.PhaseCheckpoint),
			view: newView(primary(checkpointed, func(r *pgcluster.Report) { r.Senders = r.Senders[1:] }), standby("n2"), standby("n3")),
			want: `n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "F37 the candidate's replay falls behind during the checkpoint: canceled without a pause", state: switchoverState(failover.PhaseCheckpoint),
			view: newView(primary(checkpointed, func(r *pgcluster.Report) {
				r.Position.LSN = 101 + policy.MaxGap
				r.Senders[0].Flushed, r.Senders[1].Flushed = r.Position.LSN, r.Position.LSN
			}), standby("n2"), standby("n3")),
			want: `n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "F37 the checkpoint takes too long: canceled", state: switchoverState(failover.PhaseCheckpoint),
			view: withPhaseAge(newView(primary(), standby("n2"), standby("n3")), 10*time.Second),
			want: `n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "after a canceled switchover, the candidate becomes an ordinary standby again", state: steadyState(),
			view: newView(primary(), standby("n2", ready), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				> n2 follow e1 n1`,
		},
		{
			name: "F37 the primary has stopped, but the candidate lacks the last WAL: wait", state: switchoverState(failover.PhaseStop),
			view: newView(primary(down), standby("n2", atLSN(99)), standby("n3")),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop n2 with none`,
		},
		{
			name: "F37 the primary has stopped without a pledge: the order is repeated", state: switchoverState(failover.PhaseStop),
			view: newView(primary(stopped), standby("n2"), standby("n3")),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop n2 with none
				> n1 stop e2`,
		},
		{
			name: "F37 the candidate has all WAL: promoted", state: switchoverState(failover.PhaseStop),
			view: newView(primary(down), standby("n2"), standby("n3")),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				switchover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
		{
			name: "F37 the candidate has all WAL before the primary's last processes exit: promoted", state: switchoverState(failover.PhaseStop),
			view: newView(primary(down, shuttingDown), standby("n2"), standby("n3")),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				switchover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
		{
			name: "F37 the primary crashes while it stops: its backends may still commit", state: switchoverState(failover.PhaseStop),
			view: newView(primary(down, crashedWithBackends), standby("n2"), standby("n3")),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop n2 with none
				> n1 stop e2`,
		},
		{
			name: "F37 the candidate dies: the old primary starts in place", state: switchoverState(failover.PhaseStop),
			view: newView(primary(down), standby("n2", crashed, gone), standby("n3")),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n1 with ANY 1 (n3) in place
				> n1 lead e2 ANY 1 (n3) barrier true open false`,
		},
		{
			name: "F37 the old primary does not stop: standbys are recruited", state: switchoverState(failover.PhaseStop),
			view: withPhaseAge(newView(primary(), standby("n2"), standby("n3")), 10*time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n1 recruit e2
				> n2 recruit e2
				> n3 recruit e2`,
		},
	})
}

func TestStep_bootstrap(t *testing.T) {
	t.Parallel()
	fresh := failover.State{Members: steadyState().Members}
	blank := func(id pgcluster.NodeID) pgcluster.Report { return standby(id, withoutData) }
	initing := fresh
	initing.Ops = 1
	initing.Primary.Access = failover.AccessClosed
	initing.Op = &failover.Operation{ID: 1, Kind: failover.KindBootstrap, Epoch: 1, Phase: failover.PhaseInit, To: "n1"}
	made := primary(func(r *pgcluster.Report) {
		r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderInit, Done: true}
		r.SyncNames, r.Senders, r.Open, r.Barrier = "", nil, 0, 0
	})
	closed := changeState(initing, func(s *failover.State) {
		op := *s.Op
		op.Phase = failover.PhaseBarrier
		s.Op, s.SystemID = &op, "7"
	})
	runSteps(t, []stepCase{
		{
			name: "one node is unreachable: wait", state: fresh, view: newView(blank("n1"), blank("n2")),
			want: `e0 none floor 0:0/0`,
		},
		{
			name: "one node has data: no initdb", state: fresh, view: newView(blank("n1"), blank("n2"), standby("n3")),
			want: `e0 none floor 0:0/0`,
		},
		{
			name: "all are empty: initdb on the first", state: fresh, view: newView(blank("n1"), blank("n2"), blank("n3")),
			want: `
				closed e0 none floor 0:0/0
				bootstrap e1 init n1 with none`,
		},
		{
			name: "after initdb, the other nodes clone the first", state: initing, view: newView(made, blank("n2"), blank("n3")),
			want: `
				closed e0 none floor 0:0/0
				bootstrap e1 barrier n1 with none
				> n1 lead e1 none barrier false open false
				> n2 follow e1 n1
				> n3 follow e1 n1`,
		},
		{
			name: "F25 the first node crashes before it has a standby: it restarts in the next epoch", state: closed,
			view: newView(primary(crashed), blank("n2"), blank("n3")),
			want: `
				closed e0 none floor 0:0/0
				bootstrap e2 barrier n1 with none
				> n1 lead e2 none barrier false open false
				> n2 recruit e2
				> n3 recruit e2`,
		},
	})
}

func TestSwitchover(t *testing.T) {
	t.Parallel()
	all := newView(primary(), standby("n2"), standby("n3"))
	tests := []struct {
		name    string
		state   failover.State
		view    failover.View
		to      pgcluster.NodeID
		want    pgcluster.NodeID
		refused string
	}{
		{name: "to a named standby", state: steadyState(), view: all, to: "n3", want: "n3"},
		{
			name: "to the standby with the most WAL", state: steadyState(), want: "n3",
			view: newView(primary(func(r *pgcluster.Report) { r.Senders[0].Flushed = 99 }), standby("n2"), standby("n3")),
		},
		{
			name: "to a standby in another zone, although it has less WAL", want: "n2",
			state: changeState(steadyState(), func(s *failover.State) { s.Members[0].Zone, s.Members[1].Zone, s.Members[2].Zone = "a", "b", "a" }),
			view:  newView(primary(func(r *pgcluster.Report) { r.Senders[0].Flushed = 99 }), standby("n2"), standby("n3")),
		},
		{
			name: "to itself", state: steadyState(), view: all, to: "n1",
			refused: "refused: n1 is already the primary",
		},
		{
			name: "to an unknown node", state: steadyState(), view: all, to: "n9",
			refused: `refused: the cluster has no node "n9" that runs PostgreSQL`,
		},
		{
			name: "while an operation runs", state: failoverState(failover.PhaseRecruit), view: all,
			refused: "refused: a failover is in progress (phase recruit)",
		},
		{
			name: "without an open primary", view: all, refused: "refused: the cluster has no primary that accepts writes",
			state: changeState(steadyState(), func(s *failover.State) { s.Primary.Access = failover.AccessClosed }),
		},
		{
			name: "with the primary silent", state: steadyState(), view: newView(standby("n2"), standby("n3")),
			refused: "refused: the primary n1 is unreachable or not running",
		},
		{
			name: "to a standby that is too far behind", state: steadyState(), to: "n2",
			view:    newView(primary(func(r *pgcluster.Report) { r.Position.LSN = 101 + policy.MaxGap }), standby("n2"), standby("n3")),
			refused: "refused: n2 does not stream from n1, or is too far behind",
		},
		{
			name: "to a standby with much WAL to replay", state: steadyState(), to: "n2",
			view: newView(primary(func(r *pgcluster.Report) {
				r.Position.LSN = 101 + policy.MaxGap
				r.Senders[0].Flushed, r.Senders[0].Replayed = r.Position.LSN, 100
			}), standby("n2"), standby("n3")),
			refused: "refused: n2 has 16 MiB of WAL to replay before it could accept writes",
		},
		{
			name: "to a standby whose own report shows that it has caught up", state: steadyState(), to: "n2", want: "n2",
			view: newView(primary(func(r *pgcluster.Report) {
				r.Position.LSN = 101 + policy.MaxGap
				r.Senders[0].Flushed, r.Senders[0].Replayed = r.Position.LSN, 100
			}), standby("n2", atLSN(101+policy.MaxGap)), standby("n3")),
		},
		{
			name: "to a standby with a long replay lag", state: steadyState(), to: "n2",
			view: newView(primary(func(r *pgcluster.Report) {
				r.Senders[0].ReplayLag = 5*time.Second + time.Millisecond
			}), standby("n2", func(r *pgcluster.Report) { r.Replayed = 99 }), standby("n3")),
			refused: "refused: n2 has a replay lag of 5s, which would delay writes",
		},
		{
			name: "an idle primary's outdated replay lag is ignored", state: steadyState(), to: "n2", want: "n2",
			view: newView(primary(func(r *pgcluster.Report) { r.Senders[0].ReplayLag = time.Minute }), standby("n2"), standby("n3")),
		},
		{
			name: "among equal standbys, to the standby with less WAL to replay", state: steadyState(), want: "n3",
			view: newView(primary(), standby("n2", func(r *pgcluster.Report) { r.Replayed = 90 }), standby("n3")),
		},
		{
			name: "not to the preferred standby while its replay lags", want: "n3",
			state: steadyStateWith(withTags(map[int]pgcluster.Member{2: {Priority: 9}})),
			view: newView(primary(func(r *pgcluster.Report) { r.Senders[0].ReplayLag = time.Hour }),
				standby("n2", func(r *pgcluster.Report) { r.Replayed = 99 }), standby("n3")),
		},
		{
			name: "to a standby outside the sync set", view: all, to: "n3", refused: "refused: n3 is not in the sync set",
			state: changeState(steadyState(), func(s *failover.State) { s.Sync.Durable = anyOneOf("n2") }),
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got, err := failover.Switchover(tt.state, tt.view, policy, tt.to, "")
			if refusal, ok := errors.AsType[*failover.RefusedError](err); ok {
				if refusal.Error() != tt.refused {
					t.Errorf("Switchover() = %q, want %q", refusal, tt.refused)
				}
				return
			}
			if err != nil || tt.refused != "" {
				t.Fatalf("Switchover() = %v, want refusal %q", err, tt.refused)
			}
			if got.Op.To != tt.want || got.Op.Phase != failover.PhaseCheckpoint || got.Primary.Access != failover.AccessOpen {
				t.Errorf("Switchover() = %+v, want a checkpoint on the way to %s, still open", got.Op, tt.want)
			}
		})
	}
}
