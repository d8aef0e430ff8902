package failover_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestDecide_drainsEndpoints(t *testing.T) {
	t.Parallel()
	drainedFor := func(epoch uint64) func(*pgcluster.Report) {
		return func(r *pgcluster.Report) {
			r.Endpoints = &pgcluster.Endpoints{DrainTimeout: time.Second, Drained: epoch}
		}
	}
	checkpointed := func(r *pgcluster.Report) {
		r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderCheckpoint, Done: true}
	}
	draining := changeState(switchoverState(failover.PhaseRepoint), func(s *failover.State) { s.Op.Draining = true })
	inPlace := changeState(switchoverState(failover.PhaseCheckpoint), func(s *failover.State) { s.Op.InPlace = true })
	busy := func() failover.View {
		return newView(primary(checkpointed), standby("n2"), standby("n3", drainedFor(1)))
	}
	for name, tt := range map[string]struct {
		state        failover.State
		view         failover.View
		wantDraining bool
	}{
		"after a slow checkpoint":    {switchoverState(failover.PhaseCheckpoint), withPhaseAge(busy(), 5*time.Second), true},
		"before a restart in place":  {inPlace, busy(), true},
		"a node has not confirmed":   {draining, withPhaseAge(busy(), time.Second), true},
		"a node never confirms":      {draining, withPhaseAge(busy(), 2*time.Second), false},
		"all nodes have confirmed":   {draining, newView(primary(drainedFor(2)), standby("n2"), standby("n3", drainedFor(2))), false},
		"a node is unreachable":      {draining, newView(primary(drainedFor(2)), standby("n2")), false},
		"the primary is not running": {draining, newView(primary(stopped), standby("n2"), standby("n3", drainedFor(1))), false},
	} {
		next, _ := failover.Decide(tt.state, tt.view, failover.DefaultPolicy())
		open, stopping := next.Primary.Access == failover.AccessOpen, next.Op.Phase == failover.PhaseStop
		if next.Op.Draining != tt.wantDraining || open != tt.wantDraining || stopping == tt.wantDraining {
			t.Errorf("%s: draining %t, primary %s, phase %s", name, next.Op.Draining, next.Primary.Access, next.Op.Phase)
		}
	}
}
