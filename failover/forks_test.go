package failover_test

import (
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestForks_recordOnlyPromotionsThatMayLoseCommits(t *testing.T) {
	t.Parallel()
	snapshot := pgcluster.Snapshot{Oldest: 700, Next: 710}
	replayed := func(r *pgcluster.Report) { r.Snapshot, r.Replayed = snapshot, 40 }
	n2, n3 := standby("n2", pledged(2), atLSN(50), replayed), standby("n3", pledged(2), atLSN(50), replayed)
	for name, c := range map[string]struct {
		state failover.State
		view  failover.View
		want  []pgcluster.Fork
	}{
		"ordinary":             {state: failoverState(failover.PhaseRecruit), view: newView(n2, n3)},
		"the quorum came back": {state: failoverState(failover.PhaseRecruit, forcedTo("")), view: newView(n2, n3)},
		"forced":               {failoverState(failover.PhaseRecruit, forcedTo("")), newView(n2), []pgcluster.Fork{{Timeline: 1, Replayed: 40, Snapshot: snapshot}}},
	} {
		s, _ := failover.Decide(c.state, withPhaseAge(c.view, 3*time.Second), policy)
		if s.Op.Phase != failover.PhasePromote || !slices.Equal(s.Forks, c.want) {
			t.Errorf("%s: the phase is %s and the forks are %+v, want %+v", name, s.Op.Phase, s.Forks, c.want)
		}
	}
}

// An earlier release rejects an order with unknown fields, and could then never rejoin.
func TestForks_reachOnlyNodesThatRecoverWrites(t *testing.T) {
	t.Parallel()
	s := failoverState(failover.PhaseBarrier, withCandidate("n2", "n1", "n3"), forcedTo(""))
	s.Forks = []pgcluster.Fork{{Timeline: 1, Snapshot: pgcluster.Snapshot{Oldest: 700, Next: 710}}}
	waiting := promotedPrimary(func(r *pgcluster.Report) { r.Barrier, r.Senders = 0, nil })
	_, orders := failover.Decide(s, newView(waiting, standby("n1", pledged(2), func(r *pgcluster.Report) { r.RecoversWrites = true }), standby("n3", pledged(2))), policy)
	forks := map[pgcluster.NodeID]int{}
	for _, o := range orders {
		if o.Kind == pgcluster.OrderFollow {
			forks[o.Node] = len(o.Forks)
		}
	}
	if len(forks) != 2 || forks["n1"] != 1 || forks["n3"] != 0 {
		t.Errorf("the follow orders have these numbers of forks: %v; want 1 for n1 and 0 for n3", forks)
	}
}
