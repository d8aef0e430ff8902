package controller_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// groupChanges returns the changes of the Raft group so far, as text.
func (l *fakeLog) groupChanges() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []string
	for _, c := range l.changes {
		out = append(out, string(c.Step)+" "+string(c.Server.ID))
	}
	return out
}

func TestController_groupFollowsTheMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(steadyState())
		n := newFakeNodes(l, steadyReports()...)
		c := startController(t, "n2", l, n)
		l.setLeader(true)
		advanceClock(5 * time.Second)
		if got := l.groupChanges(); len(got) != 0 {
			t.Fatalf("steps = %v, want none while the members are the voters", got)
		}

		l.changeState(func(s *failover.State) { s.Members = append(members(), pgcluster.Member{ID: "n4"}) })
		advanceClock(10 * time.Second)
		if diff := cmp.Diff([]string{"add n4"}, l.groupChanges()); diff != "" {
			t.Errorf("before n4 responds (-want +got):\n%s", diff)
		}
		n.changeReport("n4", func(r *pgcluster.Report) { r.Node, r.Role = "n4", pgcluster.RoleNone })
		advanceClock(1500 * time.Millisecond)
		if diff := cmp.Diff([]string{"add n4"}, l.groupChanges()); diff != "" {
			t.Errorf("before n4 is stable (-want +got):\n%s", diff)
		}
		advanceClock(2 * time.Second)
		if diff := cmp.Diff([]string{"add n4", "promote n4"}, l.groupChanges()); diff != "" {
			t.Errorf("when n4 is stable (-want +got):\n%s", diff)
		}
		if _, seen := c.View().Reports["n4"]; !seen {
			t.Error("n4 is not observed")
		}

		l.changeState(func(s *failover.State) { s.Members = slices.Delete(slices.Clone(s.Members), 2, 3) })
		advanceClock(1500 * time.Millisecond)
		if got := l.groupChanges(); len(got) != 2 {
			t.Errorf("steps = %v: n3 had no time to learn of its removal", got)
		}
		advanceClock(time.Second + 500*time.Millisecond)
		if got := l.groupChanges(); len(got) != 3 || got[2] != "remove n3" {
			t.Errorf("steps = %v, want the removal of n3", got)
		}
		if _, seen := c.View().Reports["n3"]; seen {
			t.Error("n3 is still observed")
		}
	})
}

// n1 fails while n3 is being removed. Without n3, the Raft group would have no majority, so n3 stays in the group until
// n1 returns.
func TestController_groupKeepsItsMajority(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(steadyState())
		n := newFakeNodes(l, steadyReports()...)
		startController(t, "n2", l, n)
		l.setLeader(true)
		advanceClock(time.Second)
		n.makeUnreachable("n1")
		l.changeState(func(s *failover.State) { s.Members = members()[:2] })
		advanceClock(10 * time.Second)
		if got := l.groupChanges(); len(got) != 0 {
			t.Errorf("steps = %v, want none, because n2 alone is not a majority", got)
		}
		n.mu.Lock()
		delete(n.unreachable, "n1")
		n.mu.Unlock()
		advanceClock(3 * time.Second)
		if diff := cmp.Diff([]string{"remove n3"}, l.groupChanges()); diff != "" {
			t.Errorf("when n1 is back (-want +got):\n%s", diff)
		}
	})
}

// A new member that hangs does not delay the addition and promotion of another member.
func TestController_groupDoesNotWaitForHungServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(steadyState())
		n := newFakeNodes(l, steadyReports()...)
		startController(t, "n2", l, n)
		l.setLeader(true)
		n.makeUnreachable("n4")
		n.changeReport("n5", func(r *pgcluster.Report) { r.Node, r.Role = "n5", pgcluster.RoleNone })
		l.changeState(func(s *failover.State) {
			s.Members = append(members(), pgcluster.Member{ID: "n4"}, pgcluster.Member{ID: "n5"})
		})
		advanceClock(15 * time.Second)
		if diff := cmp.Diff([]string{"add n4", "add n5", "promote n5"}, l.groupChanges()); diff != "" {
			t.Errorf("n4 hangs (-want +got):\n%s", diff)
		}
	})
}

func TestController_aLeaderThatIsRemovedHandsOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(steadyState())
		n := newFakeNodes(l, steadyReports()...)
		startController(t, "n3", l, n)
		l.setLeader(true)
		advanceClock(time.Second)
		l.changeState(func(s *failover.State) { s.Members = members()[:2] })
		advanceClock(3 * time.Second)
		if got := l.groupChanges(); len(got) != 0 {
			t.Errorf("steps = %v: the leader removed itself", got)
		}
		if len(l.transfers) == 0 || slices.Contains(l.transfers, "n3") {
			t.Errorf("transfers = %v, want some to the members", l.transfers)
		}
	})
}
