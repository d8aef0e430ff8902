package agent_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// A standby restarts once for each restart number, which applies the settings that are pending a restart.
func TestAgent_restart(t *testing.T) { //nolint:tparallel // the steps build on each other
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n2.connectAdmin(), "ALTER SYSTEM SET max_connections = 210")
	pid, _ := n2.postmasterPID()
	restart := pgcluster.Order{Kind: pgcluster.OrderRestart, Stamp: stamp(1, 20), Restart: 1}
	r := n2.runOrder(restart)
	after, _ := n2.postmasterPID()
	if after == pid || r.Restarted != 1 || !r.Receiver.Streaming {
		t.Errorf("postmaster %d became %d; report %+v", pid, after, r)
	}
	if got := query[string](t, n2.connectAdmin(), "SHOW max_connections"); got != "210" {
		t.Errorf("max_connections = %s", got)
	}
	exec(t, n1.connectService(), "CREATE TABLE t (v int)") // The commit waits for the standby.

	t.Run("not again for the same number", func(t *testing.T) { //nolint:paralleltest // a step
		n2.stopAgent(false)
		n2.startAgent()
		restart.Stamp = stamp(1, 21)
		n2.runOrder(restart)
		if again, _ := n2.postmasterPID(); again != after {
			t.Errorf("postmaster %d became %d", after, again)
		}
	})
	t.Run("never a primary", func(t *testing.T) { //nolint:paralleltest // a step
		pid, _ := n1.postmasterPID()
		n1.submitOrder(pgcluster.Order{Kind: pgcluster.OrderRestart, Stamp: stamp(1, 22), Restart: 2})
		n1.awaitReport("refusal", func(r pgcluster.Report) bool { return r.Order.Kind == pgcluster.OrderRestart && r.Order.Error != "" })
		if after, ok := n1.postmasterPID(); !ok || after != pid {
			t.Errorf("postmaster %d became %d", pid, after)
		}
	})
}

// An operator promotes a standby with pg_promote. Its commits wait for a standby that does not exist, and the agent
// reverts the promotion or stops the server, depending on the current order.
func TestAgent_F36_promotedByHand(t *testing.T) { //nolint:tparallel // the steps build on each other
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	n2.awaitReport("replay", caughtUp(n1))

	pid, _ := n2.postmasterPID()
	exec(t, n2.connectAdmin(), "SELECT pg_promote(false)")
	n2.awaitReport("a standby again", func(r pgcluster.Report) bool {
		after, ok := n2.postmasterPID()
		return ok && after != pid && r.Order.Done && r.Role == pgcluster.RoleStandby && r.Receiver.Streaming && r.Position.Timeline == 1
	})
	exec(t, n1.connectService(), "INSERT INTO t VALUES (1)") // n2 acknowledges this commit.

	t.Run("while it is recruited", func(t *testing.T) {
		n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
		exec(t, n2.connectAdmin(), "SELECT pg_promote(false)")
		r := n2.awaitReport("its end", func(r pgcluster.Report) bool { return r.Down() && r.Order.Done })
		if r.Recruited != 2 || r.Role != pgcluster.RolePrimary || r.Position.Timeline != 2 {
			t.Errorf("report %+v", r)
		}
	})
}

// An operator sets primary_conninfo with a password, so the standby can stream without the agent's password file. A
// recruit order must restart the server without that setting.
func TestAgent_recruitDistrustsAForeignUpstream(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	admin := n2.connectAdmin()
	quoted := strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(n1.opts.Secrets.Replication)
	conninfo := fmt.Sprintf("host=%s port=%d user=%s application_name=n2 password='%s'", n1.member.Host, n1.member.PGPort, agent.ReplicationRole, quoted)
	exec(t, admin, "ALTER SYSTEM SET primary_conninfo = "+"'"+strings.ReplaceAll(conninfo, "'", "''")+"'")
	exec(t, admin, "SELECT pg_reload_conf()")
	pid, _ := n2.postmasterPID()
	r := n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	if after, _ := n2.postmasterPID(); after == pid {
		t.Error("the server that may log in by itself still runs")
	}
	if !r.PositionKnown || r.Receiver.Streaming || r.Recruited != 2 {
		t.Errorf("recruit reports %+v", r)
	}
	if got := query[string](t, n2.connectAdmin(), "SHOW primary_conninfo"); got != "" {
		t.Errorf("primary_conninfo = %q", got)
	}
}
