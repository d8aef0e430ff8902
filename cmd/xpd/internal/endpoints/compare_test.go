package endpoints

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

// describeSession returns what a new client of the role shop sees in the database shop, or the client's error.
func (n *node) describeSession(ctx context.Context, kind pgcluster.EndpointKind) string {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	conn, err := n.login(ctx, kind, "shop", "shop")
	if err != nil {
		return "login: " + describeError(err)
	}
	defer conn.Close(ctx)
	var b strings.Builder
	for _, name := range []string{"TimeZone", "DateStyle", "IntervalStyle", "is_superuser", "server_encoding", "default_transaction_read_only"} {
		fmt.Fprintf(&b, "%s=%s ", name, conn.PgConn().ParameterStatus(name))
	}
	for _, sql := range []string{
		`SELECT '03/04/2026 12:00'::timestamptz::text AS time, interval '1 day 2 hours'::text AS interval, ARRAY[current_setting('search_path'),
			current_setting('work_mem'), current_setting('log_disconnections'), current_setting('standard_conforming_strings')] AS settings`,
		"SELECT * FROM orders",
		"SELECT * FROM total()",
	} {
		rows, _ := conn.Query(ctx, sql) // CollectRows returns the error.
		values, err := pgx.CollectRows(rows, pgx.RowToMap)
		fmt.Fprintf(&b, "\n%v %s", values, describeError(err))
	}
	return b.String()
}

// TestEndpoints_matchDirectSessions makes each kind of change while the pools are in use, and compares new sessions.
//
//nolint:paralleltest,tparallel // each change builds on the earlier changes
func TestEndpoints_matchDirectSessions(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.Exec(0, "CREATE ROLE shop LOGIN PASSWORD 'p'")
	s.Exec(0, "CREATE DATABASE shop")
	n := startNode(t, s, func(*Options) {})
	t.Logf("PgBouncer %d.%d", n.program().major, n.program().minor)
	const createTotal = "CREATE FUNCTION total(OUT sum int, OUT count int) LANGUAGE sql AS 'SELECT 1, 2'"
	previous := ""
	for _, change := range []struct{ name, database, sql string }{
		{"new tables", "shop", "CREATE TABLE orders AS SELECT 1 AS id; GRANT SELECT ON orders TO shop; " + createTotal},
		{"cluster default", "postgres", "ALTER SYSTEM SET timezone = 'America/Lima'; SELECT pg_reload_conf()"},
		{"cluster default for new sessions", "postgres", "ALTER SYSTEM SET log_disconnections = on; SELECT pg_reload_conf()"},
		{"default of all roles", "postgres", "ALTER ROLE ALL SET intervalstyle = iso_8601"},
		{"database default", "postgres", "ALTER DATABASE shop SET timezone = 'Europe/Paris'"},
		{"role defaults", "postgres", "ALTER ROLE shop SET timezone = 'Asia/Tokyo'; ALTER ROLE shop SET datestyle = 'ISO, DMY'"},
		{"role default in a database", "postgres", "ALTER ROLE shop IN DATABASE shop SET standard_conforming_strings = off"},
		{"defaults that PgBouncer does not track", "postgres", "ALTER ROLE shop SET work_mem = '7MB'; ALTER ROLE shop SET search_path = app, public"},
		{"read-only role", "postgres", "ALTER ROLE shop SET default_transaction_read_only = on"},
		{"removed defaults", "postgres", "ALTER ROLE shop RESET ALL"},
		{"role attribute", "postgres", "ALTER ROLE shop SUPERUSER"},
		{"role attribute removed", "postgres", "ALTER ROLE shop NOSUPERUSER"},
		{"added column", "shop", "ALTER TABLE orders ADD note text DEFAULT 'new'"},
		{"renamed column", "shop", "ALTER TABLE orders RENAME note TO remark"},
		{"column type", "shop", "ALTER TABLE orders ALTER id TYPE text USING 'one'"},
		{"dropped column", "shop", "ALTER TABLE orders DROP remark"},
		{"replaced function", "shop", "DROP FUNCTION total; " + strings.Replace(createTotal, "count", "average", 1)},
		{"revoked CONNECT", "postgres", "REVOKE CONNECT ON DATABASE shop FROM PUBLIC; GRANT CONNECT ON DATABASE shop TO staff"},
		{"CONNECT through a group", "postgres", "GRANT staff TO shop"},
		{"closed database", "postgres", "ALTER DATABASE shop ALLOW_CONNECTIONS false"},
		{"reopened database", "postgres", "ALTER DATABASE shop ALLOW_CONNECTIONS true"},
		{"dropped database", "postgres", "DROP DATABASE shop WITH (FORCE)"},
		{"database with another encoding", "postgres", "CREATE DATABASE shop TEMPLATE template0 ENCODING LATIN1 LOCALE 'C'"},
	} {
		t.Run(change.name, func(t *testing.T) {
			admin, err := s.connectTo(t.Context(), change.database)
			testkit.NoError(t, err)
			execSQL(t, admin, strings.Split(change.sql, "; ")...)
			testkit.NoError(t, admin.Close(t.Context()))
			before := previous
			eventually(t, func() error {
				if previous = n.describeSession(t.Context(), direct); previous == before {
					return fmt.Errorf("the change has no effect on a direct session:\n%s", before)
				}
				return nil
			})
			// A pooled client that logs in before the pools notice a refusal would wait for a server connection.
			testkit.NoError(t, n.ChangePools(t.Context(), wire.PoolRequest{Action: wire.PoolRefresh}))
			eventually(t, func() error {
				for _, kind := range pgcluster.EndpointKinds() {
					if got := n.describeSession(t.Context(), kind); got != previous {
						return fmt.Errorf("the %s endpoint returns\n%s\nbut a direct session returns\n%s", kind, got, previous)
					}
				}
				return nil
			})
		})
	}
}

// TestEndpoints_admitNewDatabasesImmediately does what pg_restore --create does, which never retries.
func TestEndpoints_admitNewDatabasesImmediately(t *testing.T) {
	t.Parallel()
	n := startNode(t, startServer(t), func(*Options) {})
	for _, kind := range pgcluster.EndpointKinds() {
		n.server.Exec(0, fmt.Sprintf(`CREATE DATABASE "%s" TEMPLATE template0`, kind))
		n.open(t, kind, "ann", string(kind), "SELECT 1")
	}
}

// TestDjango runs migrations, and then tests, for which Django creates, copies and drops databases.
func TestDjango(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.Exec(0, "ALTER DATABASE template1 ALLOW_CONNECTIONS true")
	s.Exec(0, "CREATE ROLE shop LOGIN CREATEDB PASSWORD 'p'")
	s.Exec(0, "CREATE DATABASE shop OWNER shop")
	n := startNode(t, s, func(*Options) {})
	ctx, cancel := context.WithTimeout(t.Context(), 4*waitTimeout)
	defer cancel()
	for command, want := range map[string]string{"migrate": "Applying shop.0002_note... OK", "test --noinput --parallel 2": "Ran 2 tests"} {
		cmd := exec.CommandContext(ctx, "/usr/bin/python3", append([]string{"-B", "-m", "django"}, strings.Fields(command)...)...)
		cmd.Dir, cmd.Env = "testdata/django", append(os.Environ(), "DJANGO_SETTINGS_MODULE=settings", fmt.Sprint("PGPORT=", n.portNumber(primary)))
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Django's workers would keep the output open after a timeout.
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("django %s: %v\n%s", command, err, out)
		}
	}
	s.WaitUntil(0, "SELECT count(*) = 0 FROM pg_database WHERE datname LIKE 'test%'")
}
