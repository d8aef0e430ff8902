package agent_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// TestAgent_anotherSecret replaces the secret while PostgreSQL runs on. The standby then
// logs in anew, and is promoted.
func TestAgent_anotherSecret(t *testing.T) {
	t.Parallel()
	nodes := initialized(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.service(), "CREATE TABLE t (v int)")
	pid, _ := n1.postmaster()
	for _, n := range nodes {
		n.end(false)
		n.o.Secrets = agent.Secrets{Admin: "another admin", Replication: "another replication", Service: "another service"}
		n.start()
	}
	if _, err := n1.tryService(); err == nil {
		t.Fatal("the new password works before anybody has set it: this tests nothing")
	}
	n1.do(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 11), Sync: anyOf(1, "n2"), Barrier: true, Open: true})
	if now, _ := n1.postmaster(); now != pid {
		t.Error("PostgreSQL was restarted for another secret")
	}
	exec(t, n1.service(), "INSERT INTO t VALUES (1)")
	n1.o.Secrets.Service = "service"
	if _, err := n1.tryService(); err == nil {
		t.Error("the old password still opens")
	}
	n1.o.Secrets.Service = "another service"

	n2.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 12), Upstream: "n1", Lineage: n1.Report().Lineage})
	n2.kill9()
	n2.await("crash", pgcluster.Report.Down)
	n2.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 13), Upstream: "n1", Lineage: n1.Report().Lineage})
	exec(t, n1.service(), "INSERT INTO t VALUES (2)")
	n1.kill9()
	n1.await("crash", pgcluster.Report.Down)
	n2.do(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	n2.do(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Barrier: true, Open: true})
	if got := query[int](t, n2.service(), "SELECT count(*)::int FROM t"); got != 2 {
		t.Errorf("%d rows on the promoted standby, want 2", got)
	}
}

// What somebody does to the roles by hand is set right while the sessions that are there go
// on, and reported for as long as it cannot be.
func TestAgent_rolesChangedByHand(t *testing.T) {
	t.Parallel()
	nodes := initialized(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	admin, second := n1.admin(), n1.admin()
	mended := func(what string, roles ...string) {
		t.Helper()
		n1.await(what, func(r pgcluster.Report) bool {
			return len(r.Unready) == 0 && !slices.ContainsFunc(roles, func(role string) bool { return !mentions(r.Overrides, "role "+role+": ") })
		})
	}
	for _, sql := range []string{
		"ALTER ROLE xpd PASSWORD 'another'", "ALTER ROLE xpd_replication NOLOGIN", "ALTER ROLE xpd_admin VALID UNTIL '2001-01-01'",
	} {
		exec(t, admin, sql)
	}
	mended("roles that can log in", agent.ServiceRole, agent.ReplicationRole, agent.AdminRole)
	exec(t, n1.service(), "CREATE TABLE t (v int)")

	// Whoever waits for the lock has it before the agent knows that it would want it.
	exec(t, admin, "BEGIN")
	exec(t, admin, "ALTER ROLE xpd_replication PASSWORD 'another'")
	locked := make(chan error, 1)
	go func() {
		_, err := second.Exec(t.Context(), "BEGIN; LOCK TABLE pg_authid IN SHARE ROW EXCLUSIVE MODE")
		locked <- err
	}()
	n1.await("a waiter", func(pgcluster.Report) bool {
		return query[bool](t, admin, "SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted)")
	})
	exec(t, admin, "COMMIT")
	if err := <-locked; err != nil {
		t.Fatal(err)
	}
	r := n1.await("what cannot be set right", func(r pgcluster.Report) bool { return len(r.Unready) > 0 })
	if !strings.HasPrefix(r.Unready[0], "xpd_replication cannot log in with the cluster's secret") {
		t.Errorf("reported: %q", r.Unready)
	}
	exec(t, second, "ROLLBACK")
	mended("the end of it")

	n1.kill9()
	n1.await("crash", pgcluster.Report.Down)
	n2.do(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	n2.submit(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Sync: anyOf(1, "n1"), Barrier: true})
	lineage := n2.await("promotion", func(r pgcluster.Report) bool { return r.Role == pgcluster.RolePrimary && r.Running() }).Lineage
	n1.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 22), Upstream: "n2", Lineage: lineage})
}

// A limit would leave some node without connections for good.
func TestAgent_connectionLimitIsSetBack(t *testing.T) {
	t.Parallel()
	n1 := initialized(t, 2, true)[0]
	exec(t, n1.admin(), "ALTER ROLE xpd CONNECTION LIMIT 0")
	n1.await("a role without a limit", func(r pgcluster.Report) bool { return mentions(r.Overrides, "role xpd: ") })
	exec(t, n1.service(), "SELECT 1")
}
