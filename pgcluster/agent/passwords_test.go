package agent_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// The cluster's secret is rotated without a restart of PostgreSQL. Afterwards, the standby can reconnect and can be
// promoted.
func TestAgent_anotherSecret(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	pid, _ := n1.postmasterPID()
	for _, n := range nodes {
		n.stopAgent(false)
		n.opts.Secrets = agent.Secrets{Admin: "another admin", Replication: "another replication", Service: "another service"}
		n.startAgent()
	}
	if _, err := n1.tryConnectService(); err == nil {
		t.Fatal("invalid test setup: the new password works before it is set")
	}
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 11), Sync: anyOf(1, "n2"), Barrier: true, Open: true})
	if now, _ := n1.postmasterPID(); now != pid {
		t.Error("PostgreSQL was restarted for another secret")
	}
	exec(t, n1.connectService(), "INSERT INTO t VALUES (1)")
	n1.opts.Secrets.Service = "service"
	if _, err := n1.tryConnectService(); err == nil {
		t.Error("the old password still works")
	}
	n1.opts.Secrets.Service = "another service"

	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 12), Upstream: "n1", Lineage: n1.Report().Lineage})
	n2.kill9()
	n2.awaitReport("crash", pgcluster.Report.Down)
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 13), Upstream: "n1", Lineage: n1.Report().Lineage})
	exec(t, n1.connectService(), "INSERT INTO t VALUES (2)")
	n1.kill9()
	n1.awaitReport("crash", pgcluster.Report.Down)
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Barrier: true, Open: true})
	if got := query[int](t, n2.connectService(), "SELECT count(*)::int FROM t"); got != 2 {
		t.Errorf("%d rows on the promoted standby, want 2", got)
	}
}

// The agent reverts manual changes to xpd's roles through its existing sessions. While the agent cannot revert a
// change, it reports the problem.
func TestAgent_rolesChangedByHand(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	admin, second := n1.connectAdmin(), n1.connectAdmin()
	awaitRepair := func(what string, roles ...string) {
		t.Helper()
		n1.awaitReport(what, func(r pgcluster.Report) bool {
			return len(r.Unready) == 0 && !slices.ContainsFunc(roles, func(role string) bool { return !containsPrefix(r.Overrides, "role "+role+": ") })
		})
	}
	for _, sql := range []string{
		"ALTER ROLE xpd PASSWORD 'another'", "ALTER ROLE xpd_replication NOLOGIN", "ALTER ROLE xpd_admin VALID UNTIL '2001-01-01'",
	} {
		exec(t, admin, sql)
	}
	awaitRepair("roles that can log in", agent.ServiceRole, agent.ReplicationRole, agent.AdminRole)
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")

	// A second session queues for a lock on pg_authid, and gets the lock before the agent sees the committed change.
	exec(t, admin, "BEGIN")
	exec(t, admin, "ALTER ROLE xpd_replication PASSWORD 'another'")
	locked := make(chan error, 1)
	go func() {
		_, err := second.Exec(t.Context(), "BEGIN; LOCK TABLE pg_authid IN SHARE ROW EXCLUSIVE MODE")
		locked <- err
	}()
	n1.awaitReport("a waiter", func(pgcluster.Report) bool {
		return query[bool](t, admin, "SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted)")
	})
	exec(t, admin, "COMMIT")
	if err := <-locked; err != nil {
		t.Fatal(err)
	}
	r := n1.awaitReport("what cannot be set right", func(r pgcluster.Report) bool { return len(r.Unready) > 0 })
	if !strings.HasPrefix(r.Unready[0], "xpd_replication cannot log in with the cluster's secret") {
		t.Errorf("reported: %q", r.Unready)
	}
	exec(t, second, "ROLLBACK")
	awaitRepair("the end of it")

	n1.kill9()
	n1.awaitReport("crash", pgcluster.Report.Down)
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	n2.submitOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Sync: anyOf(1, "n1"), Barrier: true})
	lineage := n2.awaitReport("promotion", func(r pgcluster.Report) bool { return r.Role == pgcluster.RolePrimary && r.Running() }).Lineage
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 22), Upstream: "n2", Lineage: lineage})
}

// The agent removes a connection limit from the service role, because the limit could lock a node out permanently.
func TestAgent_connectionLimitIsSetBack(t *testing.T) {
	t.Parallel()
	n1 := startCluster(t, 2, true)[0]
	admin := n1.connectAdmin()
	const otherRoleVersion = "SELECT xmin::text FROM pg_authid WHERE rolname = 'xpd_replication'"
	before := query[string](t, admin, otherRoleVersion)
	exec(t, admin, "ALTER ROLE xpd CONNECTION LIMIT 0")
	n1.awaitReport("a role without a limit", func(r pgcluster.Report) bool { return containsPrefix(r.Overrides, "role xpd: ") })
	exec(t, n1.connectService(), "SELECT 1")
	if query[string](t, admin, otherRoleVersion) != before {
		t.Error("the agent also rewrote an intact role, which would undo a concurrent change without reporting the change")
	}
}

func TestAgent_restoresPasswordRemovedWhileStopped(t *testing.T) {
	t.Parallel()
	n1 := startCluster(t, 2, true)[0]
	n1.stopAgent(false)
	exec(t, n1.connectAdmin(), "ALTER ROLE xpd PASSWORD NULL")
	n1.startAgent()
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 11), Sync: anyOf(1, "n2"), Barrier: true, Open: true})
	exec(t, n1.connectService(), "SELECT 1")
}
