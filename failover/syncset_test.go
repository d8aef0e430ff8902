package failover_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func availableMode(s *failover.State) { s.Settings.Mode = failover.ModeAvailable }

func withDesiredK(k int) func(*failover.State) {
	return func(s *failover.State) { s.Settings.K = k }
}

// withSyncSet sets the sync rule in Raft to ANY k (members).
func withSyncSet(k int, members ...pgcluster.NodeID) func(*failover.State) {
	return func(s *failover.State) { s.Sync.Durable = pgcluster.SyncSet{K: k, Members: members} }
}

// withTags replaces the tags of members. The key 1 stands for n1.
func withTags(change map[int]pgcluster.Member) func(*failover.State) {
	return func(s *failover.State) {
		for i, m := range change {
			m.ID = s.Members[i-1].ID
			s.Members[i-1] = m
		}
	}
}

// steadyStateWith returns steadyState with the changes applied.
func steadyStateWith(changes ...func(*failover.State)) failover.State {
	s := steadyState()
	for _, f := range changes {
		f(&s)
	}
	return s
}

// primaryWithRule returns the report of a primary that applies the sync rule names as rule number 1.
func primaryWithRule(names string, senders ...pgcluster.Sender) pgcluster.Report {
	return primary(func(r *pgcluster.Report) { r.SyncNames, r.Senders = names, senders })
}

func TestStep_k(t *testing.T) {
	t.Parallel()
	two := pgcluster.SyncSet{Members: []pgcluster.NodeID{"n2", "n3"}, K: 2}
	raising := func(past, mark pgcluster.LSN) failover.State {
		return steadyStateWith(withDesiredK(2), func(s *failover.State) { s.Sync.Pending, s.Sync.Past, s.Sync.Mark = &two, past, mark })
	}
	raised := primaryWithRule("ANY 2 (n2, n3)", newSender("n2", 100), newSender("n3", 100))
	lose := func(v failover.View, ids ...pgcluster.NodeID) failover.View {
		for _, id := range ids {
			v.Streamed[id] = v.Now - 2*time.Second
		}
		return v
	}
	runSteps(t, []stepCase{
		{
			name: "a higher k goes to PostgreSQL before Raft records it", state: steadyStateWith(withDesiredK(2)),
			view: newView(primary(), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 2 (n2, n3) mark 0/0
				> n1 lead e1 ANY 2 (n2, n3) barrier true open true`,
		},
		{
			name: "k is not raised above the number of streaming standbys", state: steadyStateWith(withDesiredK(2)),
			view: newView(primaryWithRule("ANY 1 (n2, n3)", newSender("n2", 100)), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "PostgreSQL has loaded the higher k: the WAL senders must pass the current position", state: raising(0, 0),
			view: newView(raised, standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 2 (n2, n3) mark 0/0 past 0/64`,
		},
		{
			name: "one WAL sender has not passed that position: wait", state: raising(100, 0),
			view: newView(primaryWithRule("ANY 2 (n2, n3)", newSender("n2", 101), newSender("n3", 100)), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 2 (n2, n3) mark 0/0 past 0/64`,
		},
		{
			name: "all WAL senders have passed that position: the flushed position becomes the mark", state: raising(99, 0),
			view: newView(raised, standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 2 (n2, n3) mark 0/64 past 0/63`,
		},
		{
			name: "only one standby has reached the mark: wait", state: raising(90, 101),
			view: newView(primaryWithRule("ANY 2 (n2, n3)", newSender("n2", 101), newSender("n3", 100)), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 2 (n2, n3) mark 0/65 past 0/5A`,
		},
		{
			name: "both standbys have reached the mark: Raft records the higher k", state: raising(90, 100),
			view: newView(raised, standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 2 (n2, n3) floor 1:0/A`,
		},
		{
			name: "a standby is lost while k is raised: the raise is reverted", state: raising(90, 0),
			view: newView(primaryWithRule("ANY 2 (n2, n3)", newSender("n2", 100)), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				> n1 lead e1 ANY 1 (n2, n3) barrier true open true`,
		},
		{
			name: "the higher k is no longer wanted: the raise is reverted", state: changeState(raising(90, 0), withDesiredK(1)),
			view: newView(raised, standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				> n1 lead e1 ANY 1 (n2, n3) barrier true open true`,
		},
		{
			name: "Raft records a lower k before PostgreSQL gets it", state: steadyStateWith(withDesiredK(1), withSyncSet(2, "n2", "n3")),
			view: newView(raised, standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				> n1 lead e1 ANY 1 (n2, n3) barrier true open true`,
		},
		{
			name: "mode available, all standbys are lost: Raft records k = 0 first", state: steadyStateWith(availableMode),
			view: lose(newView(primaryWithRule("ANY 1 (n2, n3)")), "n2", "n3"),
			want: `
				n1 open e1 none floor 1:0/A
				> n1 lead e1 none barrier true open true`,
		},
		{
			name: "mode available, all standbys are briefly disconnected: wait", state: steadyStateWith(availableMode),
			view: newView(primaryWithRule("ANY 1 (n2, n3)")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "mode available, a standby returns: k is raised", state: steadyStateWith(availableMode, withSyncSet(0, "n2", "n3")),
			view: newView(primaryWithRule("", newSender("n2", 100)), standby("n2")),
			want: `
				n1 open e1 none floor 1:0/A pending ANY 1 (n2, n3) mark 0/0
				> n1 lead e1 ANY 1 (n2, n3) barrier true open true`,
		},
		{
			name: "mode available, the last standby is lost during a shrink: the shrink is reverted first", state: steadyStateWith(availableMode, func(s *failover.State) {
				s.Sync.Pending = &pgcluster.SyncSet{Members: []pgcluster.NodeID{"n2"}, K: 1}
			}),
			view: lose(newView(primaryWithRule("ANY 1 (n2)")), "n2", "n3"),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				> n1 lead e1 ANY 1 (n2, n3) barrier true open true`,
		},
	})
}

func TestStep_zones(t *testing.T) {
	t.Parallel()
	zones := func(a, b, c string) func(*failover.State) {
		return withTags(map[int]pgcluster.Member{1: {Zone: a}, 2: {Zone: b}, 3: {Zone: c}})
	}
	runSteps(t, []stepCase{
		{
			name: "a standby in the primary's zone leaves the sync set", state: steadyStateWith(zones("a", "a", "b")),
			view: newView(primary(), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n3) mark 0/0
				> n1 lead e1 ANY 1 (n3) barrier true open true`,
		},
		{
			name: "a standby in the primary's zone does not rejoin the sync set", state: steadyStateWith(zones("a", "a", "b"), withSyncSet(1, "n3")),
			view: newView(primaryWithRule("ANY 1 (n3)", newSender("n2", 100), newSender("n3", 100)), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n3) floor 1:0/A`,
		},
		{
			name: "a standby in the primary's zone rejoins if no other standby streams", state: steadyStateWith(zones("a", "a", "b"), withSyncSet(1, "n3")),
			view: func() failover.View {
				v := newView(primaryWithRule("ANY 1 (n3)", newSender("n2", 100)), standby("n2"))
				v.Streamed["n3"] = v.Now - 2*time.Second
				return v
			}(),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A
				> n1 lead e1 ANY 1 (n2, n3) barrier true open true`,
		},
		{
			name: "zones have no effect if all nodes share one zone", state: steadyStateWith(zones("a", "a", "a")),
			view: newView(primary(), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A`,
		},
		{
			name: "among equal candidates, the standby in another zone is promoted", state: changeState(failoverState(failover.PhaseRecruit), zones("a", "a", "b")),
			view: newView(standby("n2", pledged(2)), standby("n3", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n3 with ANY 1 (n2)
				> n3 lead e2 ANY 1 (n2) barrier true open false`,
		},
		{
			name: "more WAL takes precedence over the zone", state: changeState(failoverState(failover.PhaseRecruit), zones("a", "a", "b")),
			view: newView(standby("n2", pledged(2), atLSN(101)), standby("n3", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/65
				failover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
	})
}

func TestStep_roles(t *testing.T) {
	t.Parallel()
	tags := func(m2, m3 pgcluster.Member) failover.State {
		return changeState(failoverState(failover.PhaseRecruit), withTags(map[int]pgcluster.Member{2: m2, 3: m3}))
	}
	noFailover, noSync := pgcluster.Member{NoFailover: true}, pgcluster.Member{NoSync: true}
	runSteps(t, []stepCase{
		{
			name: "among equal candidates, the higher priority is promoted", state: tags(pgcluster.Member{}, pgcluster.Member{Priority: 1}),
			view: newView(standby("n2", pledged(2)), standby("n3", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n3 with ANY 1 (n2)
				> n3 lead e2 ANY 1 (n2) barrier true open false`,
		},
		{
			name: "a nofailover standby counts towards the quorum, but is not promoted", state: tags(noFailover, pgcluster.Member{}),
			view: newView(standby("n2", pledged(2)), standby("n3", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n3 with ANY 1 (n2)
				> n3 lead e2 ANY 1 (n2) barrier true open false`,
		},
		{
			name: "only the nofailover standby has the latest WAL: the failover is blocked", state: tags(noFailover, pgcluster.Member{}),
			view: withPhaseAge(newView(standby("n2", pledged(2), atLSN(101)), standby("n3", pledged(2))), time.Hour),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
		{
			name:  "with k = 2, WAL that only one standby has was never acknowledged",
			state: changeState(tags(noFailover, pgcluster.Member{}), withSyncSet(2, "n2", "n3")),
			view:  newView(standby("n2", pledged(2), atLSN(101)), standby("n3", pledged(2))),
			want: `
				n1 closed e1 ANY 2 (n2, n3) floor 1:0/64
				failover e2 promote n3 with ANY 1 (n2)
				> n3 lead e2 ANY 1 (n2) barrier true open false`,
		},
		{
			name:  "with k = 2, the standby with the most WAL is promoted, so that no standby needs a rewind",
			state: changeState(tags(pgcluster.Member{}, pgcluster.Member{}), withSyncSet(2, "n2", "n3")),
			view:  newView(standby("n2", pledged(2)), standby("n3", pledged(2), atLSN(101))),
			want: `
				n1 closed e1 ANY 2 (n2, n3) floor 1:0/64
				failover e2 promote n3 with ANY 1 (n2)
				> n3 lead e2 ANY 1 (n2) barrier true open false`,
		},
		{
			name: "a nosync standby is not promoted immediately", state: tags(noSync, noFailover),
			view: newView(standby("n2", pledged(2)), standby("n3", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
		{
			name: "a nosync standby is promoted as a last resort", state: tags(noSync, noFailover),
			view: withPhaseAge(newView(standby("n2", pledged(2)), standby("n3", pledged(2))), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
		{
			name: "k = 0: no standby is promoted", state: changeState(failoverState(failover.PhaseRecruit), withSyncSet(0, "n2", "n3")),
			view: withPhaseAge(newView(standby("n2", pledged(2)), standby("n3", pledged(2))), time.Hour),
			want: `
				n1 closed e1 none floor 1:0/A
				failover e2 recruit`,
		},
		{
			name:  "k = 0: the primary restarts in place, without standbys",
			state: changeState(changeState(failoverState(failover.PhaseRecruit), withSyncSet(0, "n2", "n3")), availableMode),
			view:  withPhaseAge(newView(primary(crashed, pledged(2), func(r *pgcluster.Report) { r.Process = pgcluster.ProcessCrashed })), time.Second),
			want: `
				n1 closed e1 none floor 1:0/A
				failover e2 promote n1 with none alone
				> n1 lead e2 none barrier true open false`,
		},
		{
			name: "an operation does not raise the k that it has ordered before",
			state: changeState(changeState(failoverState(failover.PhaseRecruit, func(op *failover.Operation) {
				op.Epoch, op.Tried, op.Sync = 3, []pgcluster.NodeID{"n2"}, anyOneOf("n1", "n3")
			}), withSyncSet(2, "n2", "n3")), withDesiredK(2)),
			view: newView(standby("n3", pledged(3))),
			want: `
				n1 closed e1 ANY 2 (n2, n3) floor 1:0/A
				failover e3 promote n3 with ANY 1 (n1, n2) tried [n2]
				> n3 lead e3 ANY 1 (n1, n2) barrier true open false`,
		},
		{
			name: "a change of primary does not raise k", state: changeState(failoverState(failover.PhaseRecruit), withDesiredK(2)),
			view: newView(standby("n2", pledged(2)), standby("n3", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
		{
			name:  "a standby that gets the tag nosync leaves the sync set",
			state: steadyStateWith(withTags(map[int]pgcluster.Member{3: noSync}), withDesiredK(1)),
			view:  newView(primary(), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/0
				> n1 lead e1 ANY 1 (n2) barrier true open true`,
		},
		{
			name: "a witness is given no orders", state: changeState(failoverState(failover.PhaseRecruit), withTags(map[int]pgcluster.Member{3: {Witness: true}})),
			view: newView(standby("n2"), standby("n3")),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n2 recruit e2`,
		},
	})
}

// In ModeAvailable, a new primary opens without standbys if no standby connects in time.
func TestStep_opensAlone(t *testing.T) {
	t.Parallel()
	closed := promotedPrimary(func(r *pgcluster.Report) { r.Senders, r.Barrier = nil, 0 })
	state := failoverState(failover.PhaseBarrier, withCandidate("n2", "n3"))
	alone := changeState(failoverState(failover.PhaseBarrier, withCandidate("n2"), func(op *failover.Operation) {
		op.Sync, op.Alone = pgcluster.SyncSet{Members: []pgcluster.NodeID{}}, true
	}), availableMode)
	runSteps(t, []stepCase{
		{
			name: "mode protect keeps waiting for a standby", state: state, view: withPhaseAge(newView(closed), 2*time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 barrier n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
		{
			name: "mode available waits 2 s for a standby", state: changeState(state, availableMode), view: withPhaseAge(newView(closed), 1900*time.Millisecond),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 barrier n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
		{
			name: "mode available then records that the primary will open alone", state: changeState(failoverState(failover.PhaseBarrier, withCandidate("n2", "n3")), availableMode),
			view: withPhaseAge(newView(closed), 2*time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 barrier n2 with none alone
				> n2 lead e2 none barrier true open false`,
		},
		{
			name: "the primary opens alone after its own barrier commit", state: alone,
			view: newView(promotedPrimary(func(r *pgcluster.Report) { r.Senders, r.SyncNames = nil, "" })),
			want: `
				n2 open e2 none floor 2:0/6E
				> n2 lead e2 none barrier true open true`,
		},
		{
			name:  "the primary stays closed if the mode has changed to protect",
			state: changeState(alone, func(s *failover.State) { s.Settings.Mode = failover.ModeProtect }),
			view:  newView(promotedPrimary(func(r *pgcluster.Report) { r.Senders, r.SyncNames = nil, "" })),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 barrier n2 with none
				> n2 lead e2 none barrier false open false`,
		},
	})
}

// An absent node must not count toward raising k, because that node could then never leave the sync set.
func TestStep_raiseIgnoresLeavingMembers(t *testing.T) {
	t.Parallel()
	s := steadyStateWith(withSyncSet(0, "n2"), withAbsence("n2", failover.Absence{Kind: failover.AbsenceReclone}))
	s.Settings.Mode = failover.ModeAvailable
	s.Sync.Pending = nil
	raising := pgcluster.SyncSet{Members: s.Sync.Durable.Members, K: 1}
	v := newView(primary(), standby("n2"))

	if next, _ := failover.Decide(s, v, policy); next.Sync.Pending != nil && next.Sync.Pending.K > 0 {
		t.Errorf("Decide() begins to raise k to %d", next.Sync.Pending.K)
	}
	s.Sync.Pending = &raising
	if next, _ := failover.Decide(s, v, policy); next.Sync.Pending != nil {
		t.Errorf("Decide() keeps the pending rule %s", next.Sync.Pending)
	}
}

// Each sync rule gets a new number. The same rule may have been in force before, and a report from that time must not
// confirm the new rule.
func TestStep_numbersAShrink(t *testing.T) {
	t.Parallel()
	v := newView(primary(func(r *pgcluster.Report) { r.Senders = r.Senders[:1] }), standby("n2"))
	v.Streamed["n3"] = v.Now - 2*time.Second
	before := steadyState()
	s, _ := failover.Decide(before, v, policy)
	if s.Sync.Pending == nil || s.Sync.Seq != before.Sync.Seq+1 {
		t.Errorf("a shrink began as %+v; want the number after %d", s.Sync, before.Sync.Seq)
	}
}
