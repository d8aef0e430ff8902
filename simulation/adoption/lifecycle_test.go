package adoption

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// TestLifecycle takes an application from a single server through a cluster with TLS and back to a single server.
func TestLifecycle(t *testing.T) { //nolint:paralleltest // a cluster that competes for the CPU misses its deadlines
	f := newFixture(t, localcluster.Options{Secure: true})
	old := f.startOldServer("work_mem = 7MB\nmax_connections = 150")
	app := f.startApplication("sslmode=prefer")

	// The adoption waits for the clones, which lack their password.
	f.startNodes()
	f.awaitOutput("XPD-D068", "doctor")
	f.awaitOutput("XPD-D084", "doctor")
	f.awaitOutput("password authentication failed", "status")
	if failures := app.verify("failed clone"); failures != 0 {
		t.Errorf("the application got %d errors before the adoption", failures)
	}
	f.writeClonerPassword()
	f.awaitReady()
	app.verify("adoption")

	f.pgctl("apply", "-y", "-f", f.writeFile("cluster.yaml", `
settings: {lock_timeout: 41s}
hba: [hostssl shop shop 127.0.0.0/8 scram-sha-256]
roles:
  shop: {connection_limit: 30}
`))
	app.verify("configuration")

	f.pgctl("switchover", "--to", "n2", "-y")
	f.awaitReady()
	app.verify("switchover")

	testkit.NoError(f.t, f.KillNode(t.Context(), "n2"))
	app.verify("failover")
	testkit.NoError(f.t, f.StartNode("n2"))
	f.awaitReady()
	primary, err := f.Primary(t.Context())
	testkit.NoError(f.t, err)
	if primary != "n3" { // A clone is the harder case, because it never had the old server's configuration files.
		f.pgctl("switchover", "--to", "n3", "-y")
		f.awaitReady()
	}
	app.verify("rejoin")

	f.expectRefusal("n1 is a standby", "release", "n1", "-y")
	f.awaitOutput("end the cluster", "release", "n3", "--dry-run")
	f.expectRefusal("not confirmed", "release", "n3")
	data := f.release("n3", "dba")
	app.verify("release")
	f.expectRows(data, "dba", map[string]string{
		"SHOW max_connections": "229", // 147 for the application, 10 for superusers and 72 for xpd
		"SHOW work_mem":        "7MB", "SHOW lock_timeout": "41s", "SHOW ssl": "on", "SELECT rolconnlimit FROM pg_roles WHERE rolname = 'shop'": "30",
		"SELECT type || user_name::text FROM pg_hba_file_rules WHERE type <> 'local'": "hostssl{shop}", // The adopted rules must not return.
	})
	for _, args := range [][]string{{"unfence", "n3"}, {"switchover", "-y"}, {"failover", "--accept-data-loss", "-y"}} {
		f.expectRefusal("the cluster ended", args...)
	}

	// A restart of xpd neither disturbs the released server nor starts a standby.
	for _, m := range f.Members() {
		testkit.NoError(f.t, f.KillXPD(m.ID))
	}
	f.startNodes()
	f.awaitOutput("released to plain PostgreSQL", "doctor")
	f.awaitOutput("stop and disable xpd", "why")
	f.awaitOutput("n3 is a plain PostgreSQL server", "release", "n3")
	for _, m := range f.Members() {
		testkit.NoError(f.t, f.StopNode(t.Context(), m.ID))
	}
	if failures := app.verify("restart of xpd"); failures != 0 {
		t.Errorf("the application got %d errors from the released server", failures)
	}
	if _, err := os.Stat(filepath.Join(old, "postmaster.pid")); err == nil {
		t.Error("the standby n1 is still running")
	}

	// The server needs nothing but its data directory.
	f.runTool("pg_ctl", "stop", "-D", data)
	testkit.NoError(f.t, os.Rename(data, f.path("moved")))
	testkit.NoError(f.t, os.RemoveAll(filepath.Dir(data)))
	f.runTool("pg_ctl", "start", "-D", f.path("moved"), "-l", f.path("moved.log"))
	app.verify("restart without xpd")
}

// TestClone_resumes interrupts the clones in two ways while n1 has no xpd, which delays the adoption.
func TestClone_resumes(t *testing.T) { //nolint:paralleltest // see TestLifecycle
	f := newFixture(t, localcluster.Options{})
	old := f.startOldServer("")
	testkit.NoError(f.t, f.command("mkdir", f.path("space")).Run())
	f.psql(old, "dba", fmt.Sprintf("CREATE TABLESPACE space LOCATION '%s'", f.path("space")), "CREATE TABLE far TABLESPACE space AS SELECT 42")
	f.writeClonerPassword()
	app := f.startApplication("sslmode=disable")
	awaitRows := func(sql, want string) {
		f.await(sql, func() (string, bool) { got := f.psql(old, "dba", sql); return got, got == want })
	}
	copyOf := func(node, name string) string { return filepath.Join(f.Dir(), node, "pg", name) }
	testkit.NoError(f.t, f.StartNode("n2"))
	testkit.NoError(f.t, f.StartNode("n3"))
	awaitRows("SELECT count(replay_lsn) FROM pg_stat_replication", "2")

	// Only a base backup from now on contains this file.
	f.writeFile("old-data/late", "")
	f.psql(old, "dba", "ALTER SYSTEM SET work_mem = '9MB'")
	testkit.NoError(f.t, f.KillXPD("n2"))
	testkit.NoError(f.t, f.KillNode(t.Context(), "n3"))
	awaitRows("SELECT active FROM pg_replication_slots WHERE slot_name = 'xpd_0_n3'", "f")
	f.psql(old, "dba", "SELECT pg_drop_replication_slot('xpd_0_n3')")
	if failures := app.verify("clone"); failures != 0 {
		t.Errorf("the application got %d errors before the adoption", failures)
	}

	f.startNodes()
	f.awaitReady()
	app.verify("adoption")
	for node, copiedAgain := range map[string]string{"n2": "f", "n3": "t"} {
		f.expectRows(copyOf(node, "data"), "xpd_admin", map[string]string{
			"SELECT 'late' IN (SELECT pg_ls_dir('.'))": copiedAgain, "SHOW work_mem": "9MB", "TABLE far": "42",
		})
	}
	f.expectRows(old, "xpd_admin", map[string]string{`SELECT slot_name FROM pg_replication_slots WHERE slot_name ~ '^xpd_0_'`: ""})
}

// TestRelease_resumes releases a cluster that xpd created, whose bootstrap superuser is xpd's own. The cleanup fails at first, and the
// primary's host then loses power.
func TestRelease_resumes(t *testing.T) { //nolint:paralleltest // see TestLifecycle
	f := newFixture(t, localcluster.Options{Witnesses: 1, Secure: true, Settings: []string{"wal_level=logical"}})
	f.startNodes()
	f.awaitReady()
	data := filepath.Join(f.Dir(), "n1", "pg", "data")
	f.createApplication(data, "xpd_admin")
	f.psql(data, "xpd_admin", "CREATE ROLE postgres", "SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')", "CREATE DATABASE closed",
		`\c closed`, "CREATE TABLE kept AS SELECT 42", "ALTER TABLE kept OWNER TO xpd", `\c postgres`, "ALTER DATABASE closed ALLOW_CONNECTIONS false")
	app := f.startApplication("sslmode=verify-full&sslrootcert=" + f.CAFile())

	cl, err := f.Client()
	testkit.NoError(f.t, err)
	testkit.NoError(f.t, cl.ReleaseNode(t.Context(), "n1", ""))
	var status failover.ReleaseStatus
	f.await("the cleanup's error", func() (string, bool) {
		status, err = cl.ReleaseStatus(t.Context(), "n1")
		return fmt.Sprint(status, err), status.Progress.Superuser != "" && status.Progress.Error != ""
	})
	app.verify("failed cleanup")

	testkit.NoError(f.t, f.KillNode(t.Context(), "n1"))
	testkit.NoError(f.t, f.StartNode("n1"))
	app.verify("power failure")
	f.awaitOutput(`database "closed"`, "release", "n1", "--timeout", "1s")
	f.psql(data, "xpd_admin", "ALTER DATABASE closed ALLOW_CONNECTIONS true")
	f.release("n1", "postgres2")
	app.verify("release")
	f.expectRows(data, "postgres2", map[string]string{
		"SELECT slot_name FROM pg_replication_slots": "cdc", "SELECT rolpassword FROM pg_authid WHERE oid = 10": "",
		// The rule for all roles must not admit the renamed superuser.
		"SELECT string_agg(user_name::text || auth_method, ' ' ORDER BY line_number) FROM pg_hba_file_rules WHERE type <> 'local'": "{postgres2}reject {all}scram-sha-256",
	})
	if got := f.psql(data, "postgres2", `\c closed`, "TABLE kept"); got != "42" {
		t.Errorf("the table of the role xpd contains %q, want 42", got)
	}

	testkit.NoError(f.t, f.Stop(t.Context()))
	if control := f.runTool("pg_controldata", data); strings.Contains(control, "in production") {
		t.Errorf("the released server was not shut down cleanly:\n%s", control)
	}
}
