package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// A prepared transaction keeps the agent from disabling the subscription, so that the node can crash after its promotion.
func TestAgent_lossyPromotionHoldsSubscriptionsThroughACrash(t *testing.T) {
	t.Parallel()
	publisher := newNodesWith(t, 1, func(o *agent.Options) { o.Secrets.Admin, o.Settings["wal_level"] = "admin", "logical" })
	initCluster(publisher, false)
	source := publisher[0].connectAdminToXpd()
	exec(t, source, "CREATE TABLE t (id int PRIMARY KEY); CREATE PUBLICATION feed FOR TABLE t")
	nodes := newNodesWith(t, 2, func(o *agent.Options) { o.Settings["max_prepared_transactions"] = "1" })
	initCluster(nodes, false)
	n1, n2 := nodes[0], nodes[1]
	conn := n1.connectAdminToXpd()
	exec(t, conn, "CREATE TABLE t (id int PRIMARY KEY)")
	exec(t, conn, fmt.Sprintf("CREATE SUBSCRIPTION feed CONNECTION $$%s$$ PUBLICATION feed WITH (copy_data = false, synchronous_commit = on)",
		publisher[0].dsn(agent.AdminRole, "admin", agent.Database)))
	exec(t, conn, "BEGIN; UPDATE pg_subscription SET subenabled = true; PREPARE TRANSACTION 'p'")
	n2.awaitReport("the subscription", caughtUp(n1))
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	exec(t, source, "INSERT INTO t VALUES (1)")

	countHeldWorkers := func() int {
		log, _ := os.ReadFile(filepath.Join(n2.opts.Dir, "pg", "log", "postgres.log"))
		return strings.Count(string(log), "subscriptions-held/libpqwalreceiver.so\": ")
	}
	n2.submitOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Lossy: true, Barrier: true})
	n2.awaitReport("a worker that is held", func(pgcluster.Report) bool { return countHeldWorkers() > 0 })
	n2.stopAgent(true)
	n2.startAgent()
	n2.awaitReport("the crash", pgcluster.Report.Down)
	before := countHeldWorkers()
	n2.submitOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(3, 22), Barrier: true, Open: true})
	n2.awaitReport("a worker that is held after the restart", func(r pgcluster.Report) bool { return r.Running() && countHeldWorkers() > before })

	conn = n2.connectAdminToXpd()
	exec(t, conn, "SET default_transaction_read_only = off")
	exec(t, conn, "ROLLBACK PREPARED 'p'")
	namesFeed := func(r pgcluster.Report) bool {
		return slices.ContainsFunc(r.Findings, func(f pgcluster.ReportedFinding) bool {
			return f.Code == "XPD-D119" && strings.HasSuffix(f.Problem, ": feed (database xpd)")
		})
	}
	n2.awaitReport("an open primary that names the subscription", func(r pgcluster.Report) bool { return r.Open == 3 && namesFeed(r) })
	if query[bool](t, conn, "SELECT subenabled OR EXISTS (SELECT FROM t) FROM pg_subscription") {
		t.Error("the subscription is enabled, or has received a row")
	}

	exec(t, conn, "ALTER SUBSCRIPTION feed ENABLE")
	n2.awaitReport("the resumed subscription without its mark", func(r pgcluster.Report) bool {
		return !namesFeed(r) && query[bool](t, conn, "SELECT EXISTS (SELECT FROM t) AND (SELECT count(*) FROM pg_replication_origin) = 1")
	})
}
