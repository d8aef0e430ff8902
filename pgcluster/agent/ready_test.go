package agent_test

import (
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Before a switchover, the successor presets synchronous_standby_names, and the other standby streams from the
// successor. This cascading connection survives the promotion, so commits do not wait for a reconnect.
func TestAgent_preparesForPromotion(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	exec(t, n1.connectService(), "CREATE TABLE t AS SELECT 1 AS v")
	next := pgcluster.SyncSet{Members: []pgcluster.NodeID{"n3"}, K: 1}

	r := n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 20), Upstream: "n1", Sync: next})
	if r.Order.Sync != next.Names() || !r.Receiver.Streaming {
		t.Errorf("the successor reports %+v, want %q and a stream", r, next.Names())
	}
	if names := query[string](t, n2.connectAdmin(), "SHOW synchronous_standby_names"); names != next.Names() {
		t.Errorf("the successor would start with %q, want %q", names, next.Names())
	}
	n3.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 21), Upstream: "n2"})
	const receiver = "SELECT pid FROM pg_stat_wal_receiver"
	before := query[int](t, n3.connectAdmin(), receiver)
	exec(t, n1.connectService(), "INSERT INTO t VALUES (2)")

	n1.submitOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 22)})
	end := n1.awaitReport("the last record", pgcluster.Report.Shut)
	n2.awaitReport("all of it", func(r pgcluster.Report) bool { return r.Position == end.Position })
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 23), Sync: next, Barrier: true, Open: true})

	exec(t, n2.connectService(), "INSERT INTO t VALUES (3)")
	n3.awaitReport("what was written since", caughtUp(n2))
	if rows := query[int](t, n3.connectService(), "SELECT count(*) FROM t"); rows != 3 {
		t.Errorf("the other standby has %d rows, want 3", rows)
	}
	if after := query[int](t, n3.connectAdmin(), receiver); after != before {
		t.Errorf("the other standby reconnected: walreceiver %d, before %d", after, before)
	}
}
