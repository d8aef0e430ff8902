package agent_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// hostileSettings returns settings that operators may choose for their applications. Each would make the agent's
// queries fail or return different results.
func hostileSettings() map[string]string {
	return map[string]string{
		"bytea_output":                        "escape",
		"client_encoding":                     "latin1",
		"client_min_messages":                 "error",
		"datestyle":                           "SQL, DMY",
		"default_transaction_deferrable":      "on",
		"default_transaction_isolation":       "serializable",
		"extra_float_digits":                  "-10",
		"idle_in_transaction_session_timeout": "1",
		"idle_session_timeout":                "1",
		"intervalstyle":                       "sql_standard",
		"local_preload_libraries":             "nowhere",
		"lock_timeout":                        "1",
		"row_security":                        "off",
		"search_path":                         "nowhere",
		"standard_conforming_strings":         "off",
		"statement_timeout":                   "1",
		"timezone":                            "Asia/Kathmandu",
		"transform_null_equals":               "on",
	}
}

// connectWithSettings connects with the given startup parameters, as the agent's own sessions do.
func (n *node) connectWithSettings(role, password, database string, settings map[string]string) *pgx.Conn {
	n.t.Helper()
	c, err := pgx.ParseConfig(n.dsn(role, password, database))
	if err != nil {
		n.t.Fatal(err)
	}
	c.RuntimeParams = settings
	conn, err := pgx.ConnectConfig(n.t.Context(), c)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = conn.Close(n.t.Context()) })
	return conn
}

// A failover and the rejoin of the old primary succeed regardless of the session defaults in the configuration files,
// databases and roles.
func TestAgent_hostileSettings(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, true)
	n1, n2 := nodes[0], nodes[1]
	admin := n1.connectAdmin()
	exec(t, admin, "CREATE ROLE other")
	for _, role := range []string{agent.AdminRole, agent.ReplicationRole, agent.ServiceRole} {
		exec(t, admin, "GRANT other TO "+role)
		exec(t, admin, "ALTER ROLE "+role+" SET role = other")
	}
	for _, whose := range []string{"ROLE ALL", "DATABASE postgres", "DATABASE xpd", "ROLE xpd_admin", "ROLE xpd_replication", "ROLE xpd"} {
		for _, name := range slices.Sorted(maps.Keys(hostileSettings())) {
			exec(t, admin, fmt.Sprintf("ALTER %s SET %s = '%s'", whose, name, hostileSettings()[name]))
		}
	}
	exec(t, admin, "ALTER DATABASE postgres SET default_transaction_read_only = on")
	for _, n := range nodes {
		if r := n.applyConfig(2, n.opts.Members, hostileSettings()); len(r.Refused) != 0 {
			t.Errorf("invalid test setup: %s refuses %s", n.member.ID, strings.Join(r.Refused, "; "))
		}
	}
	if _, err := n1.tryConnectService(); err == nil {
		t.Fatal("invalid test setup: the settings do not affect sessions")
	}

	n1.kill9()
	n1.awaitReport("crash", pgcluster.Report.Down)
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	n2.submitOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Sync: anyOf(1, "n1"), Barrier: true})
	lineage := n2.awaitReport("promotion", func(r pgcluster.Report) bool { return r.Role == pgcluster.RolePrimary && r.Running() }).Lineage
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 22), Upstream: "n2", Lineage: lineage})
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 23), Sync: anyOf(1, "n1"), Barrier: true, Open: true})

	conn := n2.connectWithSettings(agent.ServiceRole, n2.opts.Secrets.Service, agent.Database, pgcluster.SessionSettings("test"))
	exec(t, conn, "CREATE TABLE t (v int)")
	for name, want := range pgcluster.SessionSettings("test") {
		if got := query[string](t, conn, "SELECT current_setting($1)", name); got != want && want != "0" {
			t.Errorf("%s = %q in a session that pins %q", name, got, want)
		}
	}
}
