package failover_test

import (
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// committedRollback returns the state right after the commit of a rollback in a cluster that was once restored. All
// three nodes have built the rollback's data, and n1 is being promoted.
func committedRollback() failover.State {
	s := steadyState()
	s.Restored, s.Ops = 2, 9
	s.Primary = failover.Primary{Node: "n1", Epoch: 7, Access: failover.AccessClosed}
	s.Epochs = []failover.Epoch{{Epoch: 6, Node: "n2", Timeline: 1}, {Epoch: 7, Node: "n1", Timeline: 1}}
	s.Generation = pgcluster.Generation{ID: 9, Major: 15, Epoch: 7, Replaces: "8", Undoes: true, Fresh: true}
	s.Upgrade = &failover.Upgrade{From: 15, To: 17, Stage: failover.StageUndoing, Holders: []pgcluster.NodeID{"n1", "n2", "n3"}}
	s.Op = &failover.Operation{
		ID: 9, Kind: failover.KindUndo, Phase: failover.PhasePromote, Epoch: 8, From: "n1", To: "n1", Sync: s.Sync.Durable,
	}
	return s
}

// stillCloning returns the report of a node that has no data directory, because its clone after the upgrade had not
// finished when the rollback began.
func stillCloning(id pgcluster.NodeID) pgcluster.Report {
	r := pgcluster.Report{Node: id}
	withoutData(&r)
	r.Pledged.Epoch = 7
	return r
}

func findOrder(t *testing.T, orders []pgcluster.Order, id pgcluster.NodeID, kind pgcluster.OrderKind) pgcluster.Order {
	t.Helper()
	i := slices.IndexFunc(orders, func(o pgcluster.Order) bool { return o.Node == id && o.Kind == kind })
	if i < 0 {
		t.Fatalf("%s gets no %s order: %+v", id, kind, orders)
	}
	return orders[i]
}

func TestUndo_keepsTheDataThatANodeHasBuilt(t *testing.T) {
	t.Parallel()
	_, orders := failover.Decide(committedRollback(), newView(stillCloning("n1"), stillCloning("n2"), stillCloning("n3")), policy)
	if o := findOrder(t, orders, "n3", pgcluster.OrderFollow); !o.Generation.Made || o.Reclone || o.Superseded {
		t.Errorf("n3 must install the data that it has built and keep that data, but its order is %+v", o)
	}
}

func TestUndo_failoverRecruitsANodeThatHasNotInstalledItsData(t *testing.T) {
	t.Parallel()
	s := committedRollback()
	s.Op.Kind, s.Op.Phase, s.Op.Epoch, s.Op.To = failover.KindFailover, failover.PhaseRecruit, 9, ""
	_, orders := failover.Decide(s, newView(stillCloning("n1"), stillCloning("n2"), stillCloning("n3")), policy)
	if o := findOrder(t, orders, "n1", pgcluster.OrderRecruit); !o.Generation.Made {
		t.Errorf("n1 must install the data that it has built, but its order is %+v", o)
	}
}
