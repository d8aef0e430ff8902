package failover_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestStep_loss(t *testing.T) {
	t.Parallel()
	runSteps(t, []stepCase{
		{
			name: "nothing is wrong: nothing is done", state: steadyState(),
			view: newView(primary(), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "F1 primary's postgres is dead: everybody is recruited", state: steadyState(),
			view: newView(primary(crashed), standby("n2"), standby("n3")),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n1 recruit e2
				> n2 recruit e2
				> n3 recruit e2`,
		},
		{
			name: "F1 its backends are not, yet: enough standbys are there to begin", state: steadyState(),
			view: newView(primary(crashedWithBackends), standby("n2"), standby("n3")),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n1 recruit e2
				> n2 recruit e2
				> n3 recruit e2`,
		},
		{
			name: "F1 its backends are not, yet, and it may have to start in place: wait for their end", state: steadyState(),
			view: newView(primary(crashedWithBackends), standby("n2")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "F6 xpd of the primary is dead, a standby hears its postgres: no failover", state: steadyState(),
			view: withStaleReport(newView(standby("n2"), standby("n3", notHearingPrimary)), primary(), 5*time.Second),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "F7 xpd and postgres are dead: failover once the silence is long enough", state: steadyState(),
			view: withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), primary(), 1500*time.Millisecond),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n2 recruit e2
				> n3 recruit e2`,
		},
		{
			name: "F7 silent for a little less: wait", state: steadyState(),
			view: withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), primary(), 1400*time.Millisecond),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "F3 primary's postgres hangs, and no standby hears it", state: steadyState(),
			view: newView(primary(unresponsive), standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n1 recruit e2
				> n2 recruit e2
				> n3 recruit e2`,
		},
		{
			name: "F31 F44 primary's postgres does not answer its agent, but a standby hears it: no failover", state: steadyState(),
			view: newView(primary(unresponsive), standby("n2", notHearingPrimary), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "F19 primary silent and one standby too: nobody could be chosen, so nothing is closed", state: steadyState(),
			view: withStaleReport(newView(standby("n2", notHearingPrimary)), primary(), time.Minute),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "F20 all postgres are down: the primary starts in place, others are left alone", state: steadyState(),
			view: newView(primary(crashed), standby("n2", crashed), standby("n3", crashed)),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit in place
				> n1 recruit e2`,
		},
		{
			name: "the primary lost its data: its standbys are recruited, nothing is awaited in place", state: steadyState(),
			view: newView(primary(withoutData), standby("n2", crashed), standby("n3", crashed)),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n2 recruit e2
				> n3 recruit e2`,
		},
	})
}

func TestStep_recruit(t *testing.T) {
	t.Parallel()
	crashedAndPledged := func(r *pgcluster.Report) { crashed(r); pledged(2)(r) }
	inPlace := func(op *failover.Operation) { op.InPlace = true }
	tried := func(op *failover.Operation) { op.Epoch, op.Tried = 3, []pgcluster.NodeID{"n2"} }
	raiseFloor := func(s *failover.State) { s.Floor.LSN = 100 }
	runSteps(t, []stepCase{
		{
			name: "F1 a quorum pledged: who has most WAL is promoted, its floor recorded", state: failoverState(failover.PhaseRecruit),
			view: newView(standby("n2", pledged(2), atLSN(100)), standby("n3", pledged(2), atLSN(101))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/65
				failover e2 promote n3 with ANY 1 (n2)
				> n3 lead e2 ANY 1 (n2) barrier true open false`,
		},
		{
			name: "F19 a quorum after a long time: whoever is chosen has as long as ever", state: failoverState(failover.PhaseRecruit),
			view: withPhaseAge(newView(standby("n2", pledged(2)), standby("n3", pledged(2))), time.Minute),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
		{
			name: "equal WAL: who has less to replay", state: failoverState(failover.PhaseRecruit),
			view: newView(standby("n2", pledged(2), func(r *pgcluster.Report) { r.Replayed = 90 }), standby("n3", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n3 with ANY 1 (n2)
				> n3 lead e2 ANY 1 (n2) barrier true open false`,
		},
		{
			name: "equal in all: the first by name", state: failoverState(failover.PhaseRecruit),
			view: newView(standby("n3", pledged(2)), standby("n2", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
		{
			name: "a pledge to the epoch before does not count", state: failoverState(failover.PhaseRecruit),
			view: newView(standby("n2", pledged(2)), standby("n3", pledged(1))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n3 recruit e2`,
		},
		{
			name: "who does not know its WAL's end does not count, and is recruited again", state: failoverState(failover.PhaseRecruit),
			view: newView(standby("n2", pledged(2)), standby("n3", crashed, pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n3 recruit e2`,
		},
		{
			name: "F17 primary lost within a shrink: the set before it is recruited from",
			state: changeState(failoverState(failover.PhaseRecruit), func(s *failover.State) {
				s.Sync.Pending = &pgcluster.SyncSet{Members: []pgcluster.NodeID{"n2"}, K: 1}
			}),
			view: newView(standby("n2", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/0
				failover e2 recruit`,
		},
		{
			name: "F19 one of two pledged: blocked", state: failoverState(failover.PhaseRecruit),
			view: withPhaseAge(newView(standby("n2", pledged(2))), time.Hour),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
		{
			name: "F19 the old primary returned crashed: standbys get their time", state: failoverState(failover.PhaseRecruit),
			view: newView(primary(crashedAndPledged), standby("n2", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
		{
			name: "F19 then it is started in place: it has everything", state: failoverState(failover.PhaseRecruit),
			view: withPhaseAge(newView(primary(crashedAndPledged), standby("n2", pledged(2))), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 promote n1 with ANY 1 (n2)
				> n1 lead e2 ANY 1 (n2) barrier true open false`,
		},
		{
			name: "the old primary stopped cleanly: one standby with all of it is enough", state: failoverState(failover.PhaseRecruit),
			view: newView(primary(stopped, pledged(2)), standby("n2", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n2 with ANY 1 (n1, n3)
				> n2 lead e2 ANY 1 (n1, n3) barrier true open false`,
		},
		{
			name: "the old primary stopped cleanly, the standby lacks its end: wait", state: failoverState(failover.PhaseRecruit),
			view: newView(primary(stopped, pledged(2)), standby("n2", pledged(2), atLSN(99))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
		{
			name: "F20 in place: as soon as it pledged", state: failoverState(failover.PhaseRecruit, inPlace),
			view: newView(primary(crashedAndPledged), standby("n2", crashed)),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 promote n1 with ANY 1 (n2, n3) in place
				> n1 lead e2 ANY 1 (n2, n3) barrier true open false`,
		},
		{
			name: "F20 in place, but it falls silent: the others are recruited", state: failoverState(failover.PhaseRecruit, inPlace),
			view: newView(standby("n2", crashed), standby("n3", crashed)),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n2 recruit e2
				> n3 recruit e2`,
		},
		{
			name: "F21 a quorum below the floor: nobody", state: changeState(failoverState(failover.PhaseRecruit), raiseFloor),
			view: newView(standby("n2", pledged(2), atLSN(50)), standby("n3", pledged(2), atLSN(99))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 recruit`,
		},
		{
			name: "F25 an earlier choice set the floor: one at the floor is enough", state: changeState(failoverState(failover.PhaseRecruit, tried), raiseFloor),
			view: newView(standby("n3", pledged(3))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e3 promote n3 with ANY 1 (n1, n2) tried [n2]
				> n3 lead e3 ANY 1 (n1, n2) barrier true open false`,
		},
		{
			name: "F25 an earlier choice set the floor: one below is not", state: changeState(failoverState(failover.PhaseRecruit, tried), raiseFloor),
			view: newView(standby("n3", pledged(3), atLSN(99))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e3 recruit tried [n2]`,
		},
		{
			name:  "F30 who has just failed, with a full disk perhaps, is not started again before another",
			state: changeState(failoverState(failover.PhaseRecruit, tried, func(op *failover.Operation) { op.Failed = "n1" }), raiseFloor),
			view:  withPhaseAge(newView(primary(crashed, pledged(3)), unmanagedNode("n2", pgcluster.RolePrimary, crashed, pledged(3), func(r *pgcluster.Report) { r.Led = 2 })), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e3 promote n2 with ANY 1 (n1, n3) tried [n2]
				> n2 lead e3 ANY 1 (n1, n3) barrier true open false`,
		},
		{
			name:  "F30 who has just failed is started again if there is nobody else",
			state: changeState(failoverState(failover.PhaseRecruit, tried, func(op *failover.Operation) { op.Failed = "n1" }), raiseFloor),
			view:  withPhaseAge(newView(primary(crashed, pledged(3))), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e3 promote n1 with ANY 1 (n2, n3) tried [n2]
				> n1 lead e3 ANY 1 (n2, n3) barrier true open false`,
		},
		{
			name: "F26 WAL of an epoch that never opened is no candidate's, and does not count",
			state: changeState(failoverState(failover.PhaseRecruit), func(s *failover.State) {
				s.Primary.Epoch, s.Op.Epoch = 3, 4
				s.Epochs = append(s.Epochs, failover.Epoch{Epoch: 3, Node: "n1", Timeline: 2})
				s.Lineage = pgcluster.Lineage{{Parent: 1, At: 5, Child: 2}}
				s.Floor.Timeline = 2
			}),
			view: newView(standby("n2", pledged(4), onTimeline2(3)), standby("n3", pledged(4), onTimeline2(2))),
			want: `
				n1 closed e3 ANY 1 (n2, n3) floor 2:0/A
				failover e4 recruit`,
		},
		{
			name: "the old primary runs as a standby: it does not stand for all", state: failoverState(failover.PhaseRecruit),
			view: newView(standby("n1", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
		{
			name:  "what the old primary wrote in an attempt that never opened is not waited for",
			state: failoverState(failover.PhaseRecruit, func(op *failover.Operation) { op.Epoch = 3 }),
			view: newView(
				primary(stopped, pledged(3), atLSN(110), func(r *pgcluster.Report) { r.Led = 2 }),
				standby("n2", pledged(3)), standby("n3", pledged(3)),
			),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e3 promote n2 with ANY 1 (n3)
				> n2 lead e3 ANY 1 (n3) barrier true open false`,
		},
		{
			name: "another cluster's data does not count", state: failoverState(failover.PhaseRecruit),
			view: newView(standby("n2", pledged(2)), standby("n3", pledged(2), func(r *pgcluster.Report) { r.SystemID = "8" })),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
	})
}

// onTimeline2 moves a report to timeline 2, which forked from timeline 1 at LSN 5. The argument is the epoch in which
// the node last followed a primary.
func onTimeline2(followed uint64) reportChange {
	return func(r *pgcluster.Report) {
		r.Position.Timeline, r.Followed = 2, followed
		r.Lineage = pgcluster.Lineage{{Parent: 1, At: 5, Child: 2}}
	}
}

func TestStep_syncSet(t *testing.T) {
	t.Parallel()
	shrinking := func(mark pgcluster.LSN) failover.State {
		return changeState(steadyState(), func(s *failover.State) {
			s.Sync.Pending, s.Sync.Mark, s.Sync.Seq = &pgcluster.SyncSet{Members: []pgcluster.NodeID{"n2"}, K: 1}, mark, 2
		})
	}
	shrunk := func(r *pgcluster.Report) {
		r.SyncNames, r.Order.SyncSeq = "ANY 1 (n2)", 2
		r.Senders = r.Senders[:1]
	}
	loseStandby := func(id pgcluster.NodeID, v failover.View) failover.View {
		v.Streamed[id] = v.Now - 2*time.Second
		return v
	}
	loseN3 := func(v failover.View) failover.View { return loseStandby("n3", v) }
	onlyN2Streams := func(r *pgcluster.Report) { r.Senders = r.Senders[:1] }
	runSteps(t, []stepCase{
		{
			name: "F16 a standby is lost: the smaller rule goes to PostgreSQL first", state: steadyState(),
			view: loseN3(newView(primary(onlyN2Streams), standby("n2"))),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/0
				> n1 lead e1 ANY 1 (n2) barrier true open true`,
		},
		{
			name: "F1 PostgreSQL of a standby died: its agent waits to be told", state: steadyState(),
			view: withPhaseAge(newView(primary(), standby("n2"), standby("n3", crashed)), policy.Settled),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				> n3 follow e1 n1`,
		},
		{
			name: "right after a change of primary, those who waited for it come first", state: steadyState(),
			view: newView(primary(), standby("n2"), standby("n3", crashed)),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "unless commits wait for another standby", state: steadyState(),
			view: newView(primary(func(r *pgcluster.Report) { r.Senders = nil }), standby("n3", crashed)),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				> n3 follow e1 n1`,
		},
		{
			name: "F16 the last that k needs is lost: writes wait", state: changeState(steadyState(), func(s *failover.State) {
				s.Sync.Durable = anyOneOf("n3")
			}),
			view: loseN3(newView(primary(func(r *pgcluster.Report) { r.SyncNames, r.Senders = "ANY 1 (n3)", nil }))),
			want: `
				n1 open e1 ANY 1 (n3) floor 1:0/A`,
		},
		{
			name: "F16 the names are in force but its walsender still counts: wait", state: shrinking(0),
			view: newView(primary(shrunk, func(r *pgcluster.Report) { r.Senders = append(r.Senders, newSender("n3", 50)) }), standby("n2")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/0`,
		},
		{
			name: "F16 the names match by a report of before: wait, and order again", state: shrinking(0),
			view: newView(primary(shrunk, func(r *pgcluster.Report) { r.Order.SyncSeq = 1 }), standby("n2")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/0
				> n1 lead e1 ANY 1 (n2) barrier true open true`,
		},
		{
			name: "F35 the names were in force and somebody has changed them: wait, and order again", state: shrinking(0),
			view: newView(primary(shrunk, func(r *pgcluster.Report) { r.SyncNames = "" }), standby("n2")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/0
				> n1 lead e1 ANY 1 (n2) barrier true open true`,
		},
		{
			name: "F16 nobody counts any more: what was flushed by then is the mark", state: shrinking(0),
			view: newView(primary(shrunk), standby("n2")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/64`,
		},
		{
			name: "F17 the rest lacks what only the lost one may have acknowledged: wait", state: shrinking(101),
			view: newView(primary(shrunk), standby("n2")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/65`,
		},
		{
			name: "F16 the rest has it: Raft forgets the lost one", state: shrinking(100),
			view: newView(primary(shrunk), standby("n2")),
			want: `
				n1 open e1 ANY 1 (n2) floor 1:0/A`,
		},
		{
			name: "F19 both standbys are lost: whoever returns first must count, so nobody is removed", state: steadyState(),
			view: loseN3(loseStandby("n2", newView(primary(func(r *pgcluster.Report) { r.Senders = nil })))),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "F17 F18 the rest is lost within a shrink and the removed one streams again: taken back", state: shrinking(0),
			view: loseStandby("n2", newView(primary(shrunk, func(r *pgcluster.Report) {
				back := newSender("n3", 100)
				back.SyncPriority = 0
				r.Senders = []pgcluster.Sender{back}
			}), standby("n3"))),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				> n1 lead e1 ANY 1 (n2, n3) barrier true open true`,
		},
		{
			name: "a standby streams: Raft counts it first", state: changeState(steadyState(), func(s *failover.State) {
				s.Sync.Durable = anyOneOf("n2")
			}),
			view: newView(primary(func(r *pgcluster.Report) { r.SyncNames = "ANY 1 (n2)" }), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				> n1 lead e1 ANY 1 (n2, n3) barrier true open true`,
		},
		{
			name: "a standby streams on the orders of another epoch: not counted", state: changeState(steadyState(), func(s *failover.State) {
				s.Sync.Durable = anyOneOf("n2")
			}),
			view: newView(primary(func(r *pgcluster.Report) { r.SyncNames = "ANY 1 (n2)" }), standby("n2"),
				standby("n3", func(r *pgcluster.Report) { r.Followed = 0 })),
			want: `
				n1 open e1 ANY 1 (n2) floor 1:0/A`,
		},
	})
}
