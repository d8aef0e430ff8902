package agent_test

import (
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Before a switchover, one standby gets ready to lead and passes on what it receives. The
// stream to the other goes on over the promotion, so that commits need not wait for a new one.
func TestAgent_preparesForPromotion(t *testing.T) {
	t.Parallel()
	nodes := initialized(t, 3, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	exec(t, n1.service(), "CREATE TABLE t AS SELECT 1 AS v")
	next := pgcluster.SyncSet{Members: []pgcluster.NodeID{"n3"}, K: 1}

	r := n2.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 20), Upstream: "n1", Sync: next})
	if r.Order.Sync != next.Names() || !r.Receiver.Streaming {
		t.Errorf("who got ready reports %+v, want %q and a stream", r, next.Names())
	}
	if names := query[string](t, n2.admin(), "SHOW synchronous_standby_names"); names != next.Names() {
		t.Errorf("who got ready would start with %q, want %q", names, next.Names())
	}
	n3.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 21), Upstream: "n2"})
	const receiver = "SELECT pid FROM pg_stat_wal_receiver"
	before := query[int](t, n3.admin(), receiver)
	exec(t, n1.service(), "INSERT INTO t VALUES (2)")

	n1.submit(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 22)})
	end := n1.await("the last record", pgcluster.Report.Shut)
	n2.await("all of it", func(r pgcluster.Report) bool { return r.Position == end.Position })
	n2.do(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 23), Sync: next, Barrier: true, Open: true})

	exec(t, n2.service(), "INSERT INTO t VALUES (3)")
	n3.await("what was written since", caughtUp(n2))
	if rows := query[int](t, n3.service(), "SELECT count(*) FROM t"); rows != 3 {
		t.Errorf("the other standby has %d rows, want 3", rows)
	}
	if after := query[int](t, n3.admin(), receiver); after != before {
		t.Errorf("the other standby connected anew: walreceiver %d, before %d", after, before)
	}
}
