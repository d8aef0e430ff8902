package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// forcedTo marks an operation as a forced failover, in which the operator accepts data loss. An empty to allows any
// node.
func forcedTo(to pgcluster.NodeID) func(*failover.Operation) {
	return func(op *failover.Operation) { op.Forced = &failover.Forced{To: to, Reason: "both are burnt"} }
}

func TestStep_forced(t *testing.T) {
	t.Parallel()
	afterLeaseExpiry := func(v failover.View) failover.View { return withPhaseAge(v, 3*time.Second) }
	raiseFloor := func(s *failover.State) { s.Floor.LSN = 100 }
	runSteps(t, []stepCase{
		{
			name: "F19 data loss is accepted, but a lease may last yet: wait", state: failoverState(failover.PhaseRecruit, forcedTo("")),
			view: withPhaseAge(newView(standby("n2", pledged(2))), 2900*time.Millisecond),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
		{
			name: "F19 then whoever is there is promoted, and what it has is the floor", state: changeState(failoverState(failover.PhaseRecruit, forcedTo("")), raiseFloor),
			view: afterLeaseExpiry(newView(standby("n2", pledged(2), atLSN(50)))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/32
				failover e2 promote n2 with ANY 1 (n1, n3)
				> n2 lead e2 ANY 1 (n1, n3) barrier true open false`,
		},
		{
			name: "F19 not who has not pledged", state: failoverState(failover.PhaseRecruit, forcedTo("")),
			view: afterLeaseExpiry(newView(standby("n2", pledged(1)))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit
				> n2 recruit e2`,
		},
		{
			name: "F19 nor who was not asked for", state: failoverState(failover.PhaseRecruit, forcedTo("n3")),
			view: afterLeaseExpiry(newView(standby("n2", pledged(2)))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
		{
			name: "F26 nor who has WAL of an epoch that never opened",
			state: changeState(failoverState(failover.PhaseRecruit, forcedTo("")), func(s *failover.State) {
				s.Primary.Epoch, s.Op.Epoch = 3, 4
				s.Epochs = append(s.Epochs, failover.Epoch{Epoch: 3, Node: "n1", Timeline: 2})
				s.Lineage = pgcluster.Lineage{{Parent: 1, At: 5, Child: 2}}
			}),
			view: afterLeaseExpiry(newView(standby("n2", pledged(4), onTimeline2(2)))),
			want: `
				n1 closed e3 ANY 1 (n2, n3) floor 1:0/A
				failover e4 recruit`,
		},
		{
			name: "F19 a quorum returned in time: nothing is lost", state: changeState(failoverState(failover.PhaseRecruit, forcedTo("n2")), raiseFloor),
			view: afterLeaseExpiry(newView(standby("n2", pledged(2), atLSN(50)), standby("n3", pledged(2), atLSN(101)))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/65
				failover e2 promote n3 with ANY 1 (n2)
				> n3 lead e2 ANY 1 (n2) barrier true open false`,
		},
	})
}

func TestForceFailover_abandonsWALOfOtherNodes(t *testing.T) {
	t.Parallel()
	// n1 was the primary of epochs 1 and 2, and n3 of epoch 3 on timeline 2. n2 has received no WAL since epoch 2.
	s := steadyState()
	s.Primary = failover.Primary{Node: "n3", Epoch: 3, Access: failover.AccessOpen}
	s.Sync.Durable = anyOneOf("n1", "n2")
	s.Epochs = append(s.Epochs, failover.Epoch{Epoch: 2, Node: "n1", Timeline: 1}, failover.Epoch{Epoch: 3, Node: "n3", Timeline: 2})
	s.Lineage = pgcluster.Lineage{{Parent: 1, At: 90, Child: 2}}
	s.Floor = pgcluster.Position{Timeline: 2, LSN: 95}
	v := newView(standby("n2", atLSN(80), func(r *pgcluster.Report) { r.Followed = 2 }))
	v = withStaleReport(v, newReport("n3", pgcluster.RolePrimary, []reportChange{onTimeline2(0), atLSN(120), func(r *pgcluster.Report) { r.Led = 3 }}), 10*time.Second)
	v.Streamed = map[pgcluster.NodeID]time.Duration{"n2": v.Now - 14*time.Second}

	s, err := failover.ForceFailover(s, v, policy, "", "n1 and n3 are burnt")
	if err != nil {
		t.Fatal(err)
	}
	if s.Op.Phase != failover.PhaseRecruit || s.Primary.Access != failover.AccessClosed {
		t.Fatalf("operation %+v, access %s", s.Op, s.Primary.Access)
	}
	v.Reports["n2"] = failover.Observation{Report: standby("n2", atLSN(80), pledged(1004), func(r *pgcluster.Report) { r.Followed = 2 }), At: v.Now}
	s, _ = failover.Decide(s, withPhaseAge(v, 3*time.Second), policy)
	want := failover.DataLoss{
		Has: pgcluster.Position{Timeline: 1, LSN: 80}, Known: pgcluster.Position{Timeline: 2, LSN: 120},
		Bytes: 40, For: 4 * time.Second,
	}
	if s.Op.To != "n2" || s.Op.Forced == nil {
		t.Fatalf("operation %+v, want n2 promoted", s.Op)
	}
	if diff := cmp.Diff(&want, s.Op.Forced.Loss); diff != "" {
		t.Errorf("loss (-want +got):\n%s", diff)
	}
	if s.Floor != want.Has {
		t.Errorf("floor %s, want %s", s.Floor, want.Has)
	}

	// With an earlier release, the promotion of n2 creates a second timeline 2. A node on the first timeline 2 is recloned, although its epoch
	// had opened.
	s.Op.Phase = failover.PhaseBarrier
	led := promotedPrimary(func(r *pgcluster.Report) {
		r.Led, r.Pledged.Epoch, r.Barrier, r.Senders = 1004, 1004, 0, nil
		r.Lineage = pgcluster.Lineage{{Parent: 1, At: 80, Child: 2}}
	})
	_, orders := failover.Decide(s, newView(led, standby("n1", pledged(1004), onTimeline2(3))), policy)
	recloned := false
	for _, o := range orders {
		recloned = recloned || o.Node == "n1" && o.Kind == pgcluster.OrderFollow && o.Reclone
	}
	if !recloned {
		t.Errorf("orders %+v, want n1 cloned", orders)
	}
}

// After xpd recover, the state lacks the epochs and timelines that the lost nodes started without the survivor.
func TestForceFailover_skipsNumbersOfLostNodes(t *testing.T) {
	t.Parallel()
	isCurrentRelease := func(r *pgcluster.Report) { r.HoldsSubscriptions = true }
	s, err := failover.ForceFailover(failoverState(failover.PhaseRecruit), newView(standby("n2", pledged(2))), policy, "", "n1 and n3 are burnt")
	if err != nil {
		t.Fatal(err)
	}
	const lostEpoch, lostTimeline = 50, 10
	for name, c := range map[string]struct {
		change reportChange
		least  pgcluster.Timeline
	}{
		"without backups": {func(*pgcluster.Report) {}, lostTimeline + 1},
		"with an archived timeline": {func(r *pgcluster.Report) {
			r.Backups = &pgcluster.BackupReport{System: s.SystemID, Repositories: [2]pgcluster.RepositoryReport{{Timeline: 70}}}
		}, 71},
	} {
		_, orders := failover.Decide(s, withPhaseAge(newView(standby("n2", pledged(s.Op.Epoch), isCurrentRelease, c.change)), 3*time.Second), policy)
		if len(orders) != 1 || orders[0].Stamp.Epoch <= lostEpoch || orders[0].Site.MinTimeline < c.least {
			t.Errorf("%s: the orders are %+v, want a promotion after epoch %d, to timeline %d or later", name, orders, lostEpoch, c.least)
		}
	}
	if _, orders := failover.Decide(s, withPhaseAge(newView(standby("n2", pledged(s.Op.Epoch))), 3*time.Second), policy); orders[0].Site.MinTimeline != 0 {
		t.Errorf("a node of an earlier release gets the order %+v, which it may reject", orders[0])
	}
}

func TestStep_forcedOpensAlone(t *testing.T) {
	t.Parallel()
	s := failoverState(failover.PhaseBarrier, withCandidate("n2", "n1", "n3"), forcedTo(""))
	loss := failover.DataLoss{Has: pgcluster.Position{Timeline: 1, LSN: 100}, Known: pgcluster.Position{Timeline: 1, LSN: 130}, Bytes: 30, For: -1}
	s.Op.Forced.Loss = &loss
	s.Op.Reason = "n1 silent"
	viewWithoutStandbys := func(change ...reportChange) failover.View {
		return withPhaseAge(newView(promotedPrimary(append(change, func(r *pgcluster.Report) { r.Senders = nil })...)), 2*time.Second)
	}
	s, _ = failover.Decide(s, viewWithoutStandbys(func(r *pgcluster.Report) { r.SyncNames, r.Barrier = "ANY 1 (n1, n3)", 0 }), policy)
	if s.Op == nil || s.Op.Sync.K != 0 {
		t.Fatalf("operation %+v, want k = 0, because no standby is available", s.Op)
	}
	s, _ = failover.Decide(s, viewWithoutStandbys(func(r *pgcluster.Report) { r.SyncNames, r.Order.SyncSeq = "", s.Sync.Seq }), policy)
	if s.Op != nil || s.Primary.Node != "n2" || s.Primary.Access != failover.AccessOpen {
		t.Fatalf("operation %+v of %s, want it open", s.Op, s.Primary.Node)
	}
	e := s.History[len(s.History)-1]
	if e.Lost == nil || *e.Lost != loss || !strings.Contains(e.Reason, "at least 30 bytes of WAL are lost, from 1:0/64 to 1:0/82") {
		t.Errorf("event %+v, want it to describe the lost data", e)
	}
}

// A forced failover has left the primary without a standby. In mode protect, only that primary may start without one.
func TestStep_restartsAloneAfterForcedFailover(t *testing.T) {
	t.Parallel()
	for primary, want := range map[pgcluster.NodeID]int{"n2": 0, "n1": 1} {
		s := failoverState(failover.PhaseBarrier, withCandidate("n2", "n1", "n3"))
		s.Primary.Node, s.Sync.Durable = primary, pgcluster.SyncSet{}
		v := newView(promotedPrimary(func(r *pgcluster.Report) { r.Senders, r.SyncNames, r.Barrier = nil, "ANY 1 (n1, n3)", 0 }))
		if s, _ = failover.Decide(s, withPhaseAge(v, 2*time.Second), policy); s.Op.Sync.K != want {
			t.Errorf("after the primary %s, n2 starts with %s, want k = %d", primary, s.Op.Sync, want)
		}
	}
}

// If the first candidate of a forced failover fails, the recorded loss must match the node that is finally promoted.
func TestStep_forcedLoss(t *testing.T) {
	t.Parallel()
	given := failover.DataLoss{Has: pgcluster.Position{Timeline: 1, LSN: 50}, Known: pgcluster.Position{Timeline: 1, LSN: 100}, Bytes: 50, For: -1}
	// n2 was promoted with data loss accepted, and failed.
	s := failoverState(failover.PhaseRecruit, forcedTo("n2"))
	s.Op.Epoch, s.Op.Tried, s.Floor = 3, []pgcluster.NodeID{"n2"}, given.Has
	s.Op.Forced.Loss = &given

	back, _ := failover.Decide(s, withPhaseAge(newView(primary(stopped, pledged(3))), time.Second), policy)
	if back.Op.To != "n1" || back.Op.Forced != nil {
		t.Errorf("%q is promoted with %+v, want n1, which has all commits", back.Op.To, back.Op.Forced)
	}

	v := withPhaseAge(newView(standby("n3", pledged(3), atLSN(40))), time.Second)
	other, err := failover.ForceFailover(s, v, policy, "n3", "n2 failed, too")
	if err != nil {
		t.Fatal(err)
	}
	if enough, _ := failover.Decide(other, newView(standby("n3", pledged(3), atLSN(60))), policy); enough.Op.To != "n3" || enough.Op.Forced.Loss == nil {
		t.Errorf("%q is promoted with %+v, want n3, with the accepted data loss", enough.Op.To, enough.Op.Forced)
	}
	next, _ := failover.Decide(other, withPhaseAge(v, 3*time.Second), policy)
	want := failover.DataLoss{Has: pgcluster.Position{Timeline: 1, LSN: 40}, Known: given.Known, Bytes: 60, For: -1}
	if next.Op.To != "n3" || next.Op.Forced == nil {
		t.Fatalf("operation %+v, want n3 promoted", next.Op)
	}
	if diff := cmp.Diff(&want, next.Op.Forced.Loss); diff != "" {
		t.Errorf("loss (-want +got):\n%s", diff)
	}
}

func TestForceFailover_refused(t *testing.T) {
	t.Parallel()
	onlyN2Left := withStaleReport(newView(standby("n2", notHearingPrimary)), primary(), time.Minute)
	tests := []struct {
		name  string
		state failover.State
		view  failover.View
		to    pgcluster.NodeID
		want  string // A part of the refusal, or "" if the request succeeds.
	}{
		{"F19 primary and a standby lost", steadyState(), onlyN2Left, "", ""},
		{"F19 the same, and its PostgreSQL is stopped: it is started when it pledges", steadyState(), withStaleReport(newView(standby("n2", stopped, notHearingPrimary)), primary(), time.Minute), "", ""},
		{"F19 the same, while recruiting", failoverState(failover.PhaseRecruit), newView(standby("n2", pledged(2))), "", ""},
		{"k = 0, and the primary is lost", changeState(steadyState(), func(s *failover.State) { s.Sync.Durable.K = 0 }), withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), primary(), time.Minute), "n3", ""},
		{"F3 it hangs, and a standby is lost", steadyState(), newView(primary(unresponsive), standby("n2", notHearingPrimary)), "", ""},
		{"all is well", steadyState(), newView(primary(), standby("n2", notStreaming)), "", "the primary n1 is reachable"},
		{"only just silent", steadyState(), withStaleReport(newView(standby("n2", notHearingPrimary)), primary(), 1400*time.Millisecond), "", "the primary n1 is reachable"},
		{"a standby hears it", steadyState(), withStaleReport(newView(standby("n2")), primary(), time.Minute), "", "still receives"},
		{"a quorum is there", steadyState(), withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), primary(), time.Minute), "", "because a failover starts automatically"},
		{"F38 the same, while paused", pausedUntil(noon.Add(time.Hour), steadyState()), atNoon(withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), primary(), time.Minute)), "", "run pgctl resume"},
		{"recruiting has found a quorum", failoverState(failover.PhaseRecruit), newView(standby("n2", pledged(2)), standby("n3", pledged(2))), "", "no data loss is necessary: n2 has all acknowledged commits"},
		{"the barrier waits", failoverState(failover.PhaseBarrier, withCandidate("n2", "n3")), onlyN2Left, "", "in progress (phase barrier)"},
		{"accepted already", failoverState(failover.PhaseRecruit, forcedTo("")), newView(standby("n2", pledged(2))), "", "already"},
		{"nobody is there", steadyState(), withStaleReport(newView(), primary(), time.Minute), "", "no standby is available"},
		{"who was asked for is not there", steadyState(), onlyN2Left, "n3", "no standby is available"},
		{"no such node", steadyState(), onlyN2Left, "n9", `no node "n9"`},
		{"not started", failover.State{}, newView(), "", "not started"},
	}
	for _, tt := range tests {
		s, err := failover.ForceFailover(tt.state, tt.view, policy, tt.to, "fire")
		switch {
		case tt.want == "" && (err != nil || s.Op == nil || s.Op.Forced == nil || eventKinds(s) != "data loss accepted"):
			t.Errorf("%s: ForceFailover() = %+v, %v", tt.name, s.Op, err)
		case tt.want != "" && (!isRefused(err) || !strings.Contains(err.Error(), tt.want)):
			t.Errorf("%s: ForceFailover() = %v, want it refused: %s", tt.name, err, tt.want)
		}
	}
}

// Both standbys had received a part of a WAL record when n2 was chosen. The promotion of n2 failed, and n3 dropped the partial
// record in a restart. The standbys run an earlier release, which does not report partial records, so the controller cannot
// distinguish that record from an acknowledged commit.
func TestStep_floorInsidePartialRecord(t *testing.T) {
	t.Parallel()
	const lastCompleteRecord, received = 90, 100
	n3 := standby("n3", pledged(3), atLSN(lastCompleteRecord))
	for _, tt := range []struct {
		name   string
		view   failover.View
		forced *failover.Forced
		want   pgcluster.NodeID
	}{
		{"the failover waits", newView(n3), nil, ""},
		{"the old primary returns", newView(n3, primary(crashed, pledged(3))), nil, "n1"},
		{"the candidate returns as a primary", newView(n3, promotedPrimary(crashed, pledged(3))), nil, "n2"},
		{"the operator forces the failover", newView(n3), &failover.Forced{}, "n3"},
	} {
		s := failoverState(failover.PhaseRecruit)
		s.Op.Epoch, s.Op.Tried, s.Op.Forced, s.Floor.LSN = 3, []pgcluster.NodeID{"n2"}, tt.forced, received
		if s, _ = failover.Decide(s, withPhaseAge(tt.view, time.Minute), policy); s.Op.To != tt.want {
			t.Errorf("%s: the candidate is %q, want %q", tt.name, s.Op.To, tt.want)
		}
	}
}
