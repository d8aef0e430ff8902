package endpoints_test

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// witness is the node whose endpoints TestPorts uses. It has no PostgreSQL of its own.
const witness = "n3"

// TestPorts runs without TLS, so that only the endpoints' own rules keep xpd's roles out.
//
//nolint:paralleltest // the subtests share a cluster
func TestPorts(t *testing.T) {
	c := startCluster(t, localcluster.Options{Witnesses: 1}, "--endpoint-max-lag=3s", "--endpoint-allow=127.0.0.0/30")
	t.Run("sessions", c.testSessions)
	t.Run("rejected logins", c.testRejectedLogins)
	t.Run("revoked access", c.testRevokedAccess)
	t.Run("pgctl apply and settings", c.testChangedDefaults)
	t.Run("pgctl pools", c.testPoolCommands)
	t.Run("migration", c.testMigration)
	t.Run("pgctl psql", c.testPsql)
	t.Run("OPTIONS", c.testOptions)
	t.Run("lagging standby", c.testLaggingStandby)
	t.Run("long transaction", c.testLongTransaction)
	t.Run("PgBouncer killed", c.testPgBouncerKilled)
	t.Run("xpd killed and port in use", c.testPortInUse)
}

func (c *cluster) testSessions(t *testing.T) {
	for _, kind := range pgcluster.EndpointKinds() {
		var recovering, overTCP bool
		const sql = "SELECT pg_is_in_recovery(), inet_client_addr() IS NOT NULL"
		testkit.NoError(t, connect(t, c.shopDSN(witness, kind)).QueryRow(t.Context(), sql, pgx.QueryExecModeExec).Scan(&recovering, &overTCP))
		if recovering != (kind == standby) || !overTCP {
			t.Errorf("%s endpoint: in recovery %t, over TCP %t", kind, recovering, overTCP)
		}
	}
	first := connect(t, c.shopDSN(witness, primary))
	execSQL(t, first, "CREATE TEMP TABLE cart ()", "LISTEN news", "SELECT pg_advisory_lock(1)")
	execSQL(t, connect(t, c.shopDSN("n1", pooled)), "NOTIFY news")
	testkit.AwaitSuccess(t, "the notification arrives", func(ctx context.Context) error {
		_, err := first.WaitForNotification(ctx)
		return err
	})
	testkit.NoError(t, first.Close(t.Context()))
	// The next client inherits nothing.
	execSQL(t, connect(t, c.shopDSN(witness, primary)), "CREATE TEMP TABLE cart ()", "SELECT pg_advisory_lock(1)")
	c.awaitWitnessMetric(t, `xpd_endpoint_clients{endpoint="pooled",state="active"} 1`)
	c.awaitOutput(t, "status", "ENDPOINTS PRIMARY STANDBY POOLED")
}

func (c *cluster) testRejectedLogins(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(c.Dir(), "secret"))
	testkit.NoError(t, err)
	secret, err := pgcluster.ParseSecret(text)
	testkit.NoError(t, err)
	for _, kind := range pgcluster.EndpointKinds() {
		for _, login := range []struct{ user, password, database, want string }{
			{"xpd", secret.Password(pgcluster.PasswordService), "xpd", "login rejected"},
			{"xpd_admin", secret.Password(pgcluster.PasswordAdmin), "xpd", "login rejected"},
			{"xpd_replication", secret.Password(pgcluster.PasswordReplication), "postgres", "login rejected"},
			{"xpd_admin", secret.Password(pgcluster.PasswordAdmin), "pgbouncer", "login rejected"},
			{"shop", password, "xpd", "permission denied for database"},
			{"shop", "wrong", "shop", "authentication failed"},
		} {
			testkit.NoError(t, checkLogin(t.Context(), c.nodeDSN(witness, kind, login.user, login.password, login.database), login.want))
		}
		conf, err := pgx.ParseConfig(c.shopDSN(witness, kind))
		testkit.NoError(t, err)
		conf.DialFunc = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 9)}}).DialContext
		if _, err := pgx.ConnectConfig(t.Context(), conf); err == nil || !strings.Contains(err.Error(), "login rejected") {
			t.Errorf("login to the %s endpoint from outside --endpoint-allow: %v", kind, err)
		}
	}
}

// testRevokedAccess uses the pooled endpoint, whose open server connections would hide each change from PostgreSQL.
func (c *cluster) testRevokedAccess(t *testing.T) {
	const name = `a "b", #c`
	quoted := pgx.Identifier{name}.Sanitize()
	c.execAsAdmin(t, c.status.Primary, "CREATE DATABASE "+quoted)
	for _, step := range []struct{ sql, password, want string }{
		{"CREATE ROLE NAME LOGIN PASSWORD 'one'", "one", ""},
		{"ALTER ROLE NAME PASSWORD 'two'", "one", "authentication failed"},
		{"REVOKE CONNECT ON DATABASE NAME FROM PUBLIC", "two", "permission denied for database"},
		{"GRANT CONNECT ON DATABASE NAME TO NAME", "two", ""},
		{"ALTER ROLE NAME NOLOGIN", "two", "login rejected"},
	} {
		c.execAsAdmin(t, c.status.Primary, strings.ReplaceAll(step.sql, "NAME", quoted))
		awaitLogin(t, c.nodeDSN(witness, pooled, name, step.password, name), step.want)
	}
}

func (c *cluster) testLaggingStandby(t *testing.T) {
	c.execAsAdmin(t, c.otherNode(), "SELECT pg_wal_replay_pause()")
	c.startPgx(t, primary, c.shopDSN(witness, primary))
	awaitLogin(t, c.shopDSN(witness, standby), "connection refused")
	c.awaitWitnessMetric(t, `xpd_endpoint_up{endpoint="standby"} 0`)
	c.execAsAdmin(t, c.otherNode(), "SELECT pg_wal_replay_resume()")
	awaitLogin(t, c.shopDSN(witness, standby), "")
}

func (c *cluster) testLongTransaction(t *testing.T) {
	c.awaitHealthy(t)
	long, idle := connect(t, c.shopDSN(witness, pooled)), connect(t, c.shopDSN(witness, pooled))
	execSQL(t, long, "BEGIN", "INSERT INTO orders VALUES ('long', 1)")
	c.pgctl(t, "switchover", "--yes")
	if _, err := long.Exec(t.Context(), "COMMIT"); err == nil {
		t.Error("a transaction on the old primary committed after the switchover")
	}
	execSQL(t, idle, "INSERT INTO orders VALUES ('long', 1)") // The key is free, and the other client is still connected.
	c.awaitWitnessMetric(t, "xpd_endpoint_undrained_transactions_total 1")
	c.awaitHealthy(t)
}

func (c *cluster) testPgBouncerKilled(t *testing.T) {
	processes, err := filepath.Glob("/proc/[0-9]*")
	testkit.NoError(t, err)
	for _, process := range processes {
		if dir, _ := os.Readlink(process + "/cwd"); dir == filepath.Join(c.Dir(), witness, "pooler") {
			pid, err := strconv.Atoi(filepath.Base(process))
			testkit.NoError(t, err)
			testkit.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
		}
	}
	c.awaitWitnessMetric(t, `xpd_endpoint_failures_total{endpoint="pooled"} 1`)
	awaitLogin(t, c.shopDSN(witness, pooled), "")
}

func (c *cluster) testPortInUse(t *testing.T) {
	testkit.NoError(t, c.KillXPD(witness))
	port, _ := c.endpointsOf(witness).Port(pooled)
	var other net.Listener
	testkit.AwaitSuccess(t, "PgBouncer has ended with xpd", func(context.Context) (err error) {
		other, err = net.Listen("tcp", port.Address)
		return err
	})
	defer other.Close()
	testkit.AwaitSuccess(t, "xpd starts again", func(context.Context) error { return c.StartNode(witness) })
	c.awaitOutput(t, "doctor", "the pooled endpoint is unavailable: listen tcp "+port.Address)
	awaitLogin(t, c.shopDSN(witness, primary), "")
	testkit.NoError(t, other.Close())
	awaitLogin(t, c.shopDSN(witness, pooled), "")
}
