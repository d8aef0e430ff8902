package failover_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// withAbsence takes node id out of service. The absence has the operation number 3.
func withAbsence(id pgcluster.NodeID, a failover.Absence) func(*failover.State) {
	a.ID, a.Since, a.Reason = 3, noon, "kernel update"
	if a.Kind == failover.AbsenceMaintenance {
		a.Until = noon.Add(time.Hour)
	}
	return func(s *failover.State) { s.Absent = map[pgcluster.NodeID]failover.Absence{id: a} }
}

func n3InMaintenance() func(*failover.State) {
	return withAbsence("n3", failover.Absence{Kind: failover.AbsenceMaintenance})
}

func restOrderDone(r *pgcluster.Report) {
	r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderRest, Stamp: pgcluster.Stamp{Epoch: 1}, Done: true}
}

// primarySyncedToN2 returns the report of a primary whose only synchronous and only streaming standby is n2.
func primarySyncedToN2(changes ...reportChange) pgcluster.Report {
	return primary(append([]reportChange{func(r *pgcluster.Report) {
		r.SyncNames, r.Senders = "ANY 1 (n2)", []pgcluster.Sender{newSender("n2", 100)}
	}}, changes...)...)
}

const openWithoutN3 = `n1 open e1 ANY 1 (n2) floor 1:0/A`

func TestStep_maintenance(t *testing.T) {
	t.Parallel()
	n3OutOfSyncSet := steadyStateWith(withSyncSet(1, "n2"), n3InMaintenance())
	afterPrimaryLoss := func(s failover.State) failover.State {
		return changeState(s, func(s *failover.State) {
			s.Primary.Access = failover.AccessClosed
			s.Op = &failover.Operation{ID: 4, Kind: failover.KindFailover, Epoch: 2, Phase: failover.PhaseRecruit, From: "n1"}
		})
	}
	runSteps(t, []stepCase{
		{
			name: "the node leaves the sync set before it gets any order", state: steadyStateWith(n3InMaintenance()),
			view: atNoon(newView(primary(), standby("n2"), standby("n3"))),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/0
				> n1 lead e1 ANY 1 (n2) barrier true open true`,
		},
		{
			name: "a node that crashes before it has left the sync set is restarted", state: changeState(steadyStateWith(n3InMaintenance()), func(s *failover.State) {
				s.Sync.Pending, s.Sync.Seq = &pgcluster.SyncSet{Members: []pgcluster.NodeID{"n2"}, K: 1}, 1
			}),
			view: atNoon(withPhaseAge(newView(primary(func(r *pgcluster.Report) { r.SyncNames = "ANY 1 (n2)" }), standby("n2"), standby("n3", crashed)), policy.Settled)),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/0
				> n3 follow e1 n1`,
		},
		{
			name: "a node outside the sync set gets the rest order", state: n3OutOfSyncSet, view: atNoon(newView(primarySyncedToN2(), standby("n2"), standby("n3"))),
			want: openWithoutN3 + `
				> n3 rest e1`,
		},
		{
			name: "a manually stopped PostgreSQL stays down", state: n3OutOfSyncSet,
			view: atNoon(withPhaseAge(newView(primarySyncedToN2(), standby("n2"), standby("n3", restOrderDone, crashed)), policy.Settled)), want: openWithoutN3,
		},
		{
			name: "a streaming node in maintenance stays outside the sync set", state: n3OutOfSyncSet,
			view: atNoon(newView(primarySyncedToN2(func(r *pgcluster.Report) {
				r.Senders = append(r.Senders, pgcluster.Sender{Node: "n3", Streaming: true, Flushed: 100})
			}),
				standby("n2"), standby("n3", restOrderDone))), want: openWithoutN3,
		},
		{
			name: "maintenance expires: the node gets a follow order", state: steadyStateWith(withSyncSet(1, "n2"), n3InMaintenance(), func(s *failover.State) {
				a := s.Absent["n3"]
				a.Until = noon
				s.Absent["n3"] = a
			}),
			view: atNoon(withPhaseAge(newView(primarySyncedToN2(), standby("n2"), standby("n3", restOrderDone, crashed)), policy.Settled)),
			want: openWithoutN3 + `
				> n3 follow e1 n1`,
		},
		{
			name: "a failover does not recruit the node", state: afterPrimaryLoss(n3OutOfSyncSet),
			view: atNoon(newView(standby("n2"), standby("n3", restOrderDone))),
			want: `
				n1 closed e1 ANY 1 (n2) floor 1:0/A
				failover e2 recruit
				> n2 recruit e2`,
		},
		{
			name: "a failover recruits the node while it is still in the sync set", state: afterPrimaryLoss(steadyStateWith(n3InMaintenance())),
			view: atNoon(newView(standby("n2"), standby("n3"))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n2 recruit e2
				> n3 recruit e2`,
		},
		{
			name: "the node is not promoted, even with the most WAL", state: afterPrimaryLoss(steadyStateWith(n3InMaintenance())),
			view: atNoon(withPhaseAge(newView(standby("n2", pledged(2)), standby("n3", pledged(2), atLSN(101))), time.Minute)),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
	})
}

func TestStep_reclone(t *testing.T) {
	t.Parallel()
	recloning := withAbsence("n3", failover.Absence{Kind: failover.AbsenceReclone})
	recloneCanceled := withAbsence("n3", failover.Absence{Kind: failover.AbsenceReclone, Cancelled: true})
	cloneOrdered := func(r *pgcluster.Report) { r.Order.Clone = 3 }
	n3Streams := func(r *pgcluster.Report) { r.Senders = append(r.Senders, newSender("n3", 100)) }
	cloneDone := func(r *pgcluster.Report) { r.Order.Clone, r.Cloned = 3, 3 }
	runSteps(t, []stepCase{
		{
			name: "the node leaves the sync set before the reclone", state: steadyStateWith(recloning), view: newView(primary(), standby("n2"), standby("n3")),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/0
				> n1 lead e1 ANY 1 (n2) barrier true open true`,
		},
		{
			name: "then the node gets the order", state: steadyStateWith(withSyncSet(1, "n2"), recloning), view: newView(primarySyncedToN2(n3Streams), standby("n2"), standby("n3")),
			want: openWithoutN3 + `
				> n3 follow e1 n1`,
		},
		{
			name: "the order is not repeated", state: steadyStateWith(withSyncSet(1, "n2"), recloning), view: newView(primarySyncedToN2(n3Streams), standby("n2"), standby("n3", cloneOrdered)),
			want: openWithoutN3,
		},
		{
			name: "the clone is complete and streams: no further order", state: steadyStateWith(withSyncSet(1, "n2"), recloning),
			view: newView(primarySyncedToN2(n3Streams), standby("n2"), standby("n3", cloneDone)), want: openWithoutN3,
		},
		{
			name: "a canceled reclone stays outside the sync set until the node confirms", state: steadyStateWith(withSyncSet(1, "n2"), recloneCanceled),
			view: newView(primarySyncedToN2(n3Streams), standby("n2"), standby("n3", cloneOrdered)),
			want: openWithoutN3 + `
				> n3 follow e1 n1`,
		},
	})
	if s, _ := failover.Decide(steadyStateWith(withSyncSet(1, "n2"), recloneCanceled), newView(primarySyncedToN2(n3Streams), standby("n2"), standby("n3", cloneOrdered)), policy); len(s.Absent) != 1 {
		t.Error("a cancelled reclone has ended before the node confirmed the cancellation")
	}
	s, _ := failover.Decide(steadyStateWith(withSyncSet(1, "n2"), recloning), newView(primarySyncedToN2(n3Streams), standby("n2"), standby("n3", cloneDone)), policy)
	if len(s.Absent) != 0 {
		t.Errorf("absent %v, want no absences", s.Absent)
	}
	next, _ := failover.Decide(s, newView(primarySyncedToN2(n3Streams), standby("n2"), standby("n3", cloneDone)), policy)
	if !next.Sync.Durable.Has("n3") {
		t.Errorf("sync set %s, want n3 in it", next.Sync.Durable)
	}
}

func TestStep_fence(t *testing.T) {
	t.Parallel()
	fence := func(id pgcluster.NodeID) func(*failover.State) {
		return withAbsence(id, failover.Absence{Kind: failover.AbsenceFence})
	}
	stopOrderDone := func(r *pgcluster.Report) { r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderStop, Done: true} }
	runSteps(t, []stepCase{
		{
			name: "a standby that has left the sync set is stopped", state: steadyStateWith(withSyncSet(1, "n2"), fence("n3")),
			view: newView(primarySyncedToN2(), standby("n2"), standby("n3")),
			want: openWithoutN3 + `
				> n3 stop e1`,
		},
		{
			name: "a stopped standby gets no further order", state: steadyStateWith(withSyncSet(1, "n2"), fence("n3")),
			view: newView(primarySyncedToN2(), standby("n2"), standby("n3", stopped, stopOrderDone)), want: openWithoutN3,
		},
		{
			name: "a standby that runs again after a reboot is stopped", state: steadyStateWith(withSyncSet(1, "n2"), fence("n3")),
			view: newView(primarySyncedToN2(), standby("n2"), standby("n3", func(r *pgcluster.Report) { r.Order = pgcluster.OrderStatus{} })),
			want: openWithoutN3 + `
				> n3 stop e1`,
		},
		{
			name: "the primary is stopped, and nothing else is done", state: steadyStateWith(fence("n1")),
			view: newView(primary(), standby("n2"), standby("n3", crashed)),
			want: primaryUnchanged + `
				> n1 stop e1`,
		},
		{
			name: "the fenced primary is down: no failover starts", state: steadyStateWith(fence("n1")),
			view: newView(primary(stopped, stopOrderDone), standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), want: primaryUnchanged,
		},
		{
			name: "the fenced primary is not started in place", state: changeState(failoverState(failover.PhaseRecruit), fence("n1")),
			view: withPhaseAge(newView(primary(stopped, pledged(2)), standby("n2", crashed), standby("n3", crashed)), time.Minute),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n2 recruit e2
				> n3 recruit e2`,
		},
		{
			name: "a failover does not wait for WAL that only the fenced primary has", state: changeState(failoverState(failover.PhaseRecruit), fence("n1")),
			view: newView(primary(stopped, pledged(2), atLSN(200)), standby("n2", pledged(2)), standby("n3", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
		{
			name: "the second candidate does not wait for that WAL either", state: changeState(failoverState(failover.PhaseRecruit, func(op *failover.Operation) {
				op.Epoch, op.Tried = 3, []pgcluster.NodeID{"n2"}
			}), fence("n1")),
			view: newView(primary(stopped, pledged(3), atLSN(200)), standby("n3", pledged(3))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e3 promote n3 with ANY 1 (n2) tried [n2]
				> n3 lead e3 ANY 1 (n2) barrier true open false`,
		},
		{
			name: "too few pledges, but a standby has all WAL of the fenced primary", state: changeState(failoverState(failover.PhaseRecruit), fence("n1")),
			view: newView(primary(stopped, pledged(2)), standby("n2", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
		{
			name: "too few pledges, and the standby lacks WAL of the fenced primary", state: changeState(failoverState(failover.PhaseRecruit), fence("n1")),
			view: newView(primary(stopped, pledged(2), atLSN(200)), standby("n2", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
	})
}

// A switchover from a fenced primary runs as a failover, because xpd must find the standby that has all acknowledged
// commits.
func TestSwitchover_fromAFencedPrimary(t *testing.T) {
	t.Parallel()
	s := steadyStateWith(withAbsence("n1", failover.Absence{Kind: failover.AbsenceFence}))
	v := newView(primary(stopped), standby("n2", notHearingPrimary), standby("n3", notHearingPrimary))
	next, err := failover.Switchover(s, v, policy, "", "bad disk")
	if err != nil || next.Op == nil || next.Op.Kind != failover.KindFailover || next.Op.InPlace || next.Primary.Access != failover.AccessClosed {
		t.Errorf("Switchover() = %+v, %v; want a failover", next.Op, err)
	}
	plan := failover.PlanSwitchover(s, v, policy, "")
	if plan.Kind != failover.KindFailover || plan.To == "" {
		t.Errorf("PlanSwitchover() = %+v, want a failover with a candidate", plan)
	}
	// The only possible synchronous standby of the new primary would be the fenced node.
	alone := s
	alone.Members = slices.Clone(s.Members)
	alone.Members[2].NoSync = true
	alone.Sync.Durable = anyOneOf("n2")
	if _, err := failover.Switchover(alone, v, policy, "", ""); !isRefused(err) || !strings.Contains(err.Error(), "unfence n1") {
		t.Errorf("Switchover() with one other node = %v, want it refused", err)
	}
	for name, tt := range map[string]struct {
		to   pgcluster.NodeID
		v    failover.View
		want string
	}{
		"by name":         {"n2", v, "n1 is fenced, so xpd must choose the standby that has all acknowledged commits: do not name a target node"},
		"not stopped yet": {"", newView(primary(), standby("n2"), standby("n3")), "n1 is fenced, and its PostgreSQL has not stopped yet: try again"},
		"too few": {
			"", newView(primary(stopped), standby("n2", notHearingPrimary)),
			"n1 is fenced, and too few standbys are reachable to determine which has all acknowledged commits; a failover needs one of: n3",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := failover.Switchover(s, tt.v, policy, tt.to, "")
			if refused, ok := errors.AsType[*failover.RefusedError](err); !ok || refused.Reason != tt.want {
				t.Errorf("Switchover() = %v, want %q", err, tt.want)
			}
		})
	}
}

type absenceCase struct {
	name    string
	state   failover.State
	view    failover.View // The default is a healthy cluster of three nodes.
	request func(failover.State, failover.View) (failover.State, error)
	want    failover.AbsenceKind // The expected absence of the requested node, or "" for none.
	refused string
}

func TestAbsences(t *testing.T) {
	t.Parallel()
	hour := noon.Add(time.Hour)
	beginMaintenance := func(id pgcluster.NodeID, until time.Time) func(failover.State, failover.View) (failover.State, error) {
		return func(s failover.State, v failover.View) (failover.State, error) {
			return failover.SetMaintenance(s, v, policy, id, until, "test")
		}
	}
	reclone := func(id pgcluster.NodeID, discard bool) func(failover.State, failover.View) (failover.State, error) {
		return func(s failover.State, v failover.View) (failover.State, error) {
			return failover.Reclone(s, v, policy, id, discard, "test")
		}
	}
	fence := func(id pgcluster.NodeID) func(failover.State, failover.View) (failover.State, error) {
		return func(s failover.State, v failover.View) (failover.State, error) {
			return failover.Fence(s, v, policy, id, "test")
		}
	}
	endMaintenance := func(s failover.State, v failover.View) (failover.State, error) {
		return failover.EndMaintenance(s, v, policy, "n3", "")
	}
	withFreeMB := func(free uint64) reportChange {
		return func(r *pgcluster.Report) {
			r.DataBytes, r.Disks = 400<<20, []pgcluster.Disk{{Use: "data", Free: free << 20}}
		}
	}
	big := func(r *pgcluster.Report) { r.DataBytes = 1000 << 20 }
	cloning := func(free uint64) failover.View {
		return newView(primary(big), standby("n2"), standby("n3", withFreeMB(free)))
	}
	five := steadyStateWith(func(s *failover.State) {
		s.Members = append(s.Members, pgcluster.Member{ID: "n4"}, pgcluster.Member{ID: "n5"})
		s.Sync.Durable.K = 2
	})
	for _, tt := range []absenceCase{
		{name: "maintenance", state: steadyState(), request: beginMaintenance("n3", hour), want: failover.AbsenceMaintenance},
		{name: "maintenance, with another end", state: steadyStateWith(n3InMaintenance()), request: beginMaintenance("n3", noon.Add(2*time.Hour)), want: failover.AbsenceMaintenance},
		{name: "maintenance ends", state: steadyStateWith(n3InMaintenance()), request: endMaintenance},
		{name: "maintenance ends twice", state: steadyState(), request: endMaintenance, refused: "n3 is not in maintenance"},
		{name: "maintenance of the primary", state: steadyState(), request: beginMaintenance("n1", hour), refused: "n1 is the primary: run pgctl switchover first"},
		{name: "maintenance of an unknown node", state: steadyState(), request: beginMaintenance("n9", hour), refused: `the cluster has no node "n9"`},
		{name: "maintenance that ends in the past", state: steadyState(), request: beginMaintenance("n3", noon), refused: "the maintenance would end at 2026-11-21T12:00:00Z, which is in the past"},
		{name: "maintenance for too long", state: steadyState(), request: beginMaintenance("n3", hour.AddDate(0, 1, 0)), refused: "the maintenance can last at most 168h0m0s"},
		{
			name: "maintenance while paused", state: pausedUntil(hour, steadyState()), request: beginMaintenance("n3", hour),
			refused: "the cluster is paused, so no node can leave the sync set: run pgctl resume first",
		},
		{
			name: "maintenance while the primary changes", state: failoverState(failover.PhaseRecruit), request: beginMaintenance("n3", hour),
			refused: "a failover is in progress (phase recruit)",
		},
		{
			name: "maintenance of a standby that commits need", state: steadyState(), request: beginMaintenance("n3", hour),
			view:    newView(primary(func(r *pgcluster.Report) { r.Senders = r.Senders[1:] }), standby("n2"), standby("n3")),
			refused: "commits wait for n3, and too few other standbys (n2) are streaming (0 of 1 required): first bring a standby back or add a standby",
		},
		{
			name: "maintenance of a node that the Raft majority needs", state: steadyStateWith(withSyncSet(1, "n2")), request: beginMaintenance("n3", hour),
			view:    withStaleReport(newView(primarySyncedToN2(), standby("n3")), standby("n2"), time.Minute),
			refused: "Raft needs 2 of 3 nodes, and only 1 would be reachable and not in maintenance without n3: bring a node back, or add a node or a witness first (pgctl node add)",
		},
		{
			name: "maintenance of a third node out of five", state: changeState(five, func(s *failover.State) {
				s.Absent = map[pgcluster.NodeID]failover.Absence{"n4": {Kind: failover.AbsenceMaintenance}, "n5": {Kind: failover.AbsenceMaintenance}}
				s.Sync.Durable = anyOneOf("n2")
			}), request: beginMaintenance("n3", hour), view: newView(primary(), standby("n2"), standby("n3"), standby("n4"), standby("n5")),
			refused: "Raft needs 3 of 5 nodes, and only 2 would be reachable and not in maintenance without n3: bring a node back, or add a node or a witness first (pgctl node add)",
		},
		{name: "reclone", state: steadyState(), request: reclone("n3", false), want: failover.AbsenceReclone},
		{
			name: "reclone during maintenance", state: steadyStateWith(n3InMaintenance()), request: reclone("n3", false),
			refused: "n3 is already out of service (maintenance until 2026-11-21T13:00:00Z: kernel update): run pgctl maintenance n3 --end first",
		},
		{name: "reclone of the primary", state: steadyState(), request: reclone("n1", false), refused: "n1 is the primary: run pgctl switchover first"},
		{
			name: "reclone of an empty node", state: steadyStateWith(withSyncSet(1, "n2")), request: reclone("n3", false), view: newView(primarySyncedToN2(), standby("n2"), standby("n3", withoutData)),
			refused: "n3 has no data and is cloned automatically",
		},
		{
			name: "reclone of a silent node", state: steadyStateWith(withSyncSet(1, "n2")), request: reclone("n3", false), view: newView(primarySyncedToN2(), standby("n2")),
			refused: "xpd on n3 is unreachable: start xpd on that node first",
		},
		{name: "reclone with disk space for both copies", state: steadyState(), request: reclone("n3", false), view: cloning(1064), want: failover.AbsenceReclone},
		{
			name: "reclone without disk space for both copies", state: steadyState(), request: reclone("n3", false), view: cloning(1063),
			refused: "a copy of n1 needs 1064 MB on n3, and only 1063 MB are free beside the existing data: free disk space, or use --discard to delete the existing data first",
		},
		{name: "reclone that discards the existing data", state: steadyState(), request: reclone("n3", true), view: cloning(664), want: failover.AbsenceReclone},
		{
			name: "reclone without disk space for one copy", state: steadyState(), request: reclone("n3", true), view: cloning(663),
			refused: "a copy of n1 needs 1064 MB on n3, and only 1063 MB would be free even without the existing data: free disk space",
		},
		{name: "fence a standby", state: steadyState(), request: fence("n3"), want: failover.AbsenceFence},
		{name: "fence the primary", state: steadyState(), request: fence("n1"), want: failover.AbsenceFence},
		{
			name: "fence the primary twice", state: steadyStateWith(withAbsence("n1", failover.Absence{Kind: failover.AbsenceFence})), request: fence("n1"),
			refused: "n1 is already fenced: to remove the fence, run pgctl unfence n1",
		},
		{
			name: "fence a primary that is silent", state: steadyState(), request: fence("n1"), view: newView(standby("n2"), standby("n3")),
			refused: "xpd on n1 is unreachable, so it cannot stop its PostgreSQL",
		},
		{
			name: "fence a witness", state: steadyStateWith(withTags(map[int]pgcluster.Member{3: {Witness: true}})), request: fence("n3"),
			refused: "n3 is a witness and has no PostgreSQL to stop",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			tt.run(t)
		})
	}
}

func (tt absenceCase) run(t *testing.T) {
	t.Helper()
	if tt.view.Reports == nil {
		tt.view = newView(primary(), standby("n2"), standby("n3"))
	}
	got, err := tt.request(tt.state, atNoon(tt.view))
	if tt.refused != "" {
		if refused, ok := errors.AsType[*failover.RefusedError](err); !ok || refused.Reason != tt.refused {
			t.Errorf("error is %v, want %q", err, tt.refused)
		}
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	var kind failover.AbsenceKind
	for _, a := range got.Absent {
		kind = a.Kind
		if a.ID == 0 || a.Reason == "" {
			t.Errorf("absence %+v", a)
		}
	}
	if kind != tt.want || len(got.History) != 1 {
		t.Errorf("absent %v, history %v; want %q and one event", got.Absent, got.History, tt.want)
	}
}

// A node in maintenance gets a note in the status and does not degrade the cluster.
func TestExplain_maintenance(t *testing.T) {
	t.Parallel()
	s := steadyStateWith(withSyncSet(1, "n2"), n3InMaintenance(), func(s *failover.State) { s.Members = append(s.Members, pgcluster.Member{ID: "n4"}) })
	s.Sync.Durable = anyOneOf("n2", "n4")
	v := atNoon(newView(primary(func(r *pgcluster.Report) {
		r.SyncNames, r.Senders = "ANY 1 (n2, n4)", []pgcluster.Sender{newSender("n2", 100), newSender("n4", 100)}
	}), standby("n2"), standby("n4")))
	got := failover.Explain(s, v, policy)
	if got.Level != failover.LevelOK {
		t.Errorf("level %s, want %s", got.Level, failover.LevelOK)
	}
	n3 := got.Nodes[2]
	if len(n3.Notes) != 1 || n3.Notes[0] != "maintenance until 2026-11-21T13:00:00Z: kernel update" || n3.Released {
		t.Errorf("n3 is %+v", n3)
	}
	for _, f := range failover.Examine(s, v, policy, failover.Group{Leader: "n2", Confirmed: true}) {
		if f.Node == "n3" && f.Code != failover.CodeAbsent {
			t.Errorf("found %+v", f)
		}
	}
}

// An unreachable node never counts as released, because the state of its PostgreSQL is unknown.
func TestExplain_releasedIsWhatWasReported(t *testing.T) {
	t.Parallel()
	for _, kind := range []failover.AbsenceKind{failover.AbsenceMaintenance, failover.AbsenceFence} {
		s := steadyStateWith(withSyncSet(1, "n2"), withAbsence("n3", failover.Absence{Kind: kind}))
		done := standby("n3", restOrderDone, stopped)
		if n3 := failover.Explain(s, atNoon(newView(primarySyncedToN2(), standby("n2"), done)), policy).Nodes[2]; !n3.Released {
			t.Errorf("%s: n3 is %+v, want it released", kind, n3)
		}
		if n3 := failover.Explain(s, atNoon(withStaleReport(newView(primarySyncedToN2(), standby("n2")), done, time.Minute)), policy).Nodes[2]; n3.Released {
			t.Errorf("%s: n3 is %+v, which is released although it is unreachable", kind, n3)
		}
	}
}

func TestPlanReclone(t *testing.T) {
	t.Parallel()
	v := newView(primary(func(r *pgcluster.Report) { r.DataBytes = 5 << 20 }), standby("n2"), standby("n3"))
	got := failover.PlanReclone(steadyState(), v, policy, "n3", false)
	if got.Refused != "" || got.From != "n1" || got.Bytes != 5<<20 || got.Sync != "ANY 1 (n2)" || len(got.IfDies) != 2 || got.IfDies[1].Safe {
		t.Errorf("PlanReclone() = %+v", got)
	}
	got = failover.PlanReclone(steadyState(), v, policy, "n1", false)
	if got.Refused != "n1 is the primary: run pgctl switchover first" || len(got.IfDies) != 0 {
		t.Errorf("PlanReclone() of the primary = %+v", got)
	}
}
