package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// appCluster runs SQL and pgctl on a cluster whose database xpd also holds an application's tables.
type appCluster struct {
	*localcluster.Cluster

	t *testing.T
}

// TestApplicationRows checks that a change of primary loses no rows of an application, or that pgctl names them beforehand.
func TestApplicationRows(t *testing.T) { //nolint:paralleltest // one cluster at a time
	cluster := clustertest.Start(t, localcluster.Options{KeepPostgres: true}, "")
	for _, step := range []struct {
		name string
		run  func(appCluster)
	}{
		{"unlogged tables", appCluster.checkUnloggedTables},
		{"long transactions", appCluster.checkLongTransactions},
		{"subscription when the postmaster dies", func(c appCluster) { c.checkSubscription("orders", false) }},
		{"subscription when xpd dies too", func(c appCluster) { faulttest.Slow(c.t); c.checkSubscription(`"Odd ""name"`, true) }},
		{"subscription that stays asynchronous", appCluster.checkAsynchronousSubscriptions},
		{"migration guide", appCluster.checkMigrationGuide},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(appCluster{cluster, t}) }) {
			return
		}
	}
}

func (c appCluster) checkUnloggedTables() {
	c.exec("CREATE UNLOGGED TABLE carts (id serial)", "INSERT INTO carts SELECT generate_series(1, 100)",
		"CREATE UNLOGGED TABLE cache AS SELECT 1", "COMMENT ON TABLE cache IS 'Rebuilt on demand (xpd:disposable).'",
		"CREATE UNLOGGED TABLE staging (id int)", "CREATE UNLOGGED SEQUENCE tickets")
	const named = "unlogged tables: public.carts (database xpd), public.staging (database xpd), sequence public.tickets (database xpd)"
	primary := c.findPrimary()
	c.pgctl("restart --dry-run "+string(primary), "without a switchover", named+" ")
	c.pgctl("restart -y --all", named)
	if now, rows := c.findPrimary(), queryPrimary[int](c, "SELECT count(*) FROM carts"); now != primary || rows != 100 {
		c.t.Fatalf("after the restart, %s is primary and has %d rows, want %s and 100", now, rows, primary)
	}
	awaitOutput(c.newContext(), c.t, c.Cluster, "doctor", "XPD-D089", named, "SET LOGGED")
	if queryPrimary[int](c, "SELECT current_setting('server_version_num')::int") < 150019 {
		awaitOutput(c.newContext(), c.t, c.Cluster, "doctor", "XPD-D079", "public.carts_id_seq (database xpd)")
	}
	testkit.NoError(c.t, c.WaitReady(c.newContext()))
	for _, command := range []string{"plan switchover", "plan failover", "switchover -y"} {
		c.pgctl(command, "will be empty on the new primary: public.carts")
	}
	testkit.NoError(c.t, c.WaitReady(c.newContext()))
	if rows := queryPrimary[int](c, "SELECT count(*) FROM carts"); rows != 0 {
		c.t.Errorf("the switchover kept %d rows, so its warning is wrong", rows)
	}
	c.exec("DROP TABLE carts, staging", "DROP SEQUENCE tickets", "INSERT INTO cache VALUES (1)")
	if out := c.pgctl("restart --dry-run --all"); strings.Contains(out, "unlogged") {
		c.t.Errorf("pgctl names a disposable table: %s", out)
	}
}

func (c appCluster) checkLongTransactions() {
	c.exec("CREATE TABLE invoices (id int)")
	primary, batch := c.findPrimary(), c.connect(c.findPrimary())
	_, err := batch.Exec(c.newContext(), "SET application_name = billing; BEGIN; INSERT INTO invoices VALUES (1)")
	testkit.NoError(c.t, err)
	c.await("pgctl names the transaction", func() bool {
		return strings.Contains(c.pgctl("switchover --dry-run"), "yes xpd_admin xpd billing idle in transaction")
	})
	out, err := pgctl(c.newContext(), c.Env(), "switchover", "-y", "--wait-for-transactions=1ms")
	if err == nil || !strings.Contains(out, "Nothing was changed") || c.findPrimary() != primary {
		c.t.Fatalf("the switchover did not give up: %v\n%s", err, out)
	}

	log, err := os.Create(filepath.Join(c.t.TempDir(), "pgctl.log"))
	testkit.NoError(c.t, err)
	defer log.Close()
	switchover := exec.CommandContext(c.newContext(), clustertest.Program(c.t, "pgctl"), "switchover", "-y", "--wait-for-transactions=1m")
	switchover.Env, switchover.Stderr = c.Env(), log
	testkit.NoError(c.t, switchover.Start())
	c.await("pgctl waits", func() bool {
		text, _ := os.ReadFile(log.Name())
		return strings.Contains(string(text), fmt.Sprint("waiting for the transaction of session ", batch.PgConn().PID()))
	})
	_, err = batch.Exec(c.newContext(), "COMMIT")
	testkit.NoError(c.t, errors.Join(err, switchover.Wait()))
	testkit.NoError(c.t, c.WaitReady(c.newContext()))
	if now, rows := c.findPrimary(), queryPrimary[int](c, "SELECT count(*) FROM invoices"); now == primary || rows != 1 {
		c.t.Errorf("%s is primary and has %d rows, want another node than %s and 1", now, rows, primary)
	}
}

// checkSubscription kills the postmaster while a subscription has received rows that no standby has.
func (c appCluster) checkSubscription(name string, killXPD bool) {
	const rows = 50
	publisher := c.startPublisher()
	publisher.Exec(0, "CREATE TABLE orders (id int PRIMARY KEY)")
	publisher.Exec(0, "CREATE PUBLICATION orders FOR TABLE orders")
	c.exec("CREATE TABLE orders (id int PRIMARY KEY)",
		fmt.Sprintf("CREATE SUBSCRIPTION %s CONNECTION $$%s$$ PUBLICATION orders WITH (slot_name = orders, copy_data = false)", name, publisher.DSN(0)))
	primary := c.findPrimary()
	c.await("xpd protects the subscription", func() bool {
		return queryPrimary[bool](c, "SELECT subsynccommit = 'on' FROM pg_subscription")
	})
	publisher.Exec(0, "INSERT INTO orders VALUES (0)")
	c.await("the first row arrives", func() bool { return queryPrimary[bool](c, "SELECT count(*) = 1 FROM orders") })

	c.pgctl("pause -y") // prevents a failover while the standbys are cut off
	senders := queryPrimary[[]int](c, "SELECT array_agg(pid) FROM pg_stat_replication")
	for _, pid := range senders {
		testkit.NoError(c.t, syscall.Kill(pid, syscall.SIGSTOP))
	}
	for id := range rows {
		publisher.Exec(0, "INSERT INTO orders VALUES ($1)", id+1)
	}
	c.await("the apply worker waits for a standby", func() bool {
		return queryPrimary[bool](c, "SELECT EXISTS (SELECT FROM pg_stat_activity JOIN pg_stat_subscription USING (pid) WHERE wait_event = 'SyncRep')")
	})
	if killXPD {
		testkit.NoError(c.t, c.KillXPD(primary))
	}
	testkit.NoError(c.t, c.KillPostgres(primary))
	publisher.WaitUntil(0, "SELECT NOT active FROM pg_replication_slots")
	if killXPD {
		testkit.NoError(c.t, c.StartNode(primary))
	}
	c.pgctl("resume")
	testkit.NoError(c.t, c.WaitReady(c.newContext()))
	if c.findPrimary() == primary {
		c.t.Fatal("the old primary restarted, so no failover was tested")
	}

	publisher.Exec(0, "INSERT INTO orders VALUES (-1)")
	c.await("the subscription resumes", func() bool { return queryPrimary[bool](c, "SELECT EXISTS (SELECT FROM orders WHERE id = -1)") })
	if got := queryPrimary[int](c, "SELECT count(*) FROM orders WHERE id > 0"); got != rows {
		c.t.Errorf("the new primary has %d of %d rows", got, rows)
	}
	c.exec("DROP SUBSCRIPTION "+name, "DROP TABLE orders")
}

func (c appCluster) checkAsynchronousSubscriptions() {
	faulttest.Slow(c.t)
	const create = "CREATE SUBSCRIPTION %s CONNECTION 'dbname=none' PUBLICATION p WITH (connect = false, synchronous_commit = %s)"
	c.exec(fmt.Sprintf(create, "chosen", "local"))
	awaitOutput(c.newContext(), c.t, c.Cluster, "doctor", "XPD-D088", "chosen (database xpd) with synchronous_commit=local")
	c.pgctl("settings set xpd.synchronous_subscriptions=off")
	c.exec(fmt.Sprintf(create, "fast", "off"))
	awaitOutput(c.newContext(), c.t, c.Cluster, "doctor", "XPD-D088", "fast (database xpd) with synchronous_commit=off")
	c.exec("ALTER SUBSCRIPTION chosen SET (synchronous_commit = on)")
	c.pgctl("settings set xpd.synchronous_subscriptions=")
	c.await("the finding clears", func() bool {
		out, _ := pgctl(c.newContext(), c.Env(), "doctor")
		return !strings.Contains(out, "XPD-D088")
	})
}

// checkMigrationGuide runs the commands of docs/operations/migrating-by-logical-replication.md, with a failover before the cutover.
func (c appCluster) checkMigrationGuide() {
	faulttest.Slow(c.t)
	page, err := os.ReadFile("../docs/operations/migrating-by-logical-replication.md")
	testkit.NoError(c.t, err)
	old := c.startPublisher()
	runCommands := func(section string) {
		script := strings.Join(regexp.MustCompile(`(?m)^ {7}\S.*$`).FindAllString(section, -1), "\n")
		cmd := exec.CommandContext(c.newContext(), "bash", "-euxo", "pipefail", "-c", script)
		path := strings.Join([]string{filepath.Dir(clustertest.Program(c.t, "pgctl")), pgtest.BinDir(c.t), os.Getenv("PATH")}, ":")
		cmd.Env = append(c.Env(), "PATH="+path, "OLD="+old.DSN(0))
		if out, err := cmd.CombinedOutput(); err != nil {
			c.t.Fatalf("%v\n%s", err, out)
		}
	}
	const insert = `INSERT INTO "Order Lines" SELECT FROM generate_series(1, 100)`
	old.Exec(0, `CREATE TABLE "Order Lines" (id serial PRIMARY KEY); CREATE SEQUENCE unused; ALTER SEQUENCE unused RESTART 9000`)
	old.Exec(0, insert)
	c.exec("CREATE ROLE postgres", "CREATE DATABASE shop")
	copying, cutover, _ := strings.Cut(string(page), "## Cutover")
	runCommands(copying)
	old.Exec(0, insert)
	primary := c.findPrimary()
	testkit.NoError(c.t, c.KillPostgres(primary))
	c.await("a failover", func() bool { return c.findPrimary() != primary })
	old.Exec(0, insert)
	runCommands(cutover)
	out, err := pgctl(c.newContext(), c.Env(), "psql", "-d", "shop", "--", "-Atc", `SELECT count(*), nextval('"Order Lines_id_seq"'), nextval('unused') FROM "Order Lines"`)
	if err != nil || out != "300|301|9000\n" {
		c.t.Errorf("the number of rows and the next IDs are %q (%v), want 300|301|9000", out, err)
	}
}

// startPublisher starts a server outside the cluster that can publish tables.
func (c appCluster) startPublisher() *pgtest.Cluster {
	c.t.Helper()
	publisher := pgtest.NewCluster(c.t, 1)
	publisher.Exec(0, "ALTER SYSTEM SET wal_level = logical")
	publisher.Stop(0)
	publisher.Start(0)
	return publisher
}

func (c appCluster) newContext() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), faulttest.Patience)
	c.t.Cleanup(cancel)
	return ctx
}

func (c appCluster) await(event string, happened func() bool) {
	c.t.Helper()
	testkit.NoError(c.t, testkit.Until(c.newContext(), event, happened))
}

// pgctl runs a command that must succeed and print the texts. It returns the output on one line.
func (c appCluster) pgctl(args string, texts ...string) string {
	c.t.Helper()
	out, err := pgctl(c.newContext(), c.Env(), strings.Fields(args)...)
	testkit.NoError(c.t, err)
	line := strings.Join(strings.Fields(out), " ")
	for _, text := range texts {
		if !strings.Contains(line, text) {
			c.t.Errorf("pgctl %s does not print %q:\n%s", args, text, out)
		}
	}
	return line
}

func (c appCluster) findPrimary() pgcluster.NodeID {
	c.t.Helper()
	id, err := c.Primary(c.newContext())
	testkit.NoError(c.t, err)
	return id
}

// connect opens a session that lasts at most until the end of the test.
func (c appCluster) connect(id pgcluster.NodeID) *pgx.Conn {
	c.t.Helper()
	conn, err := c.Admin(c.newContext(), id)
	testkit.NoError(c.t, err)
	c.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

func (c appCluster) exec(statements ...string) {
	c.t.Helper()
	conn := c.connect(c.findPrimary())
	defer conn.Close(c.t.Context())
	for _, sql := range statements {
		_, err := conn.Exec(c.newContext(), sql)
		testkit.NoError(c.t, err)
	}
}

func queryPrimary[T any](c appCluster, sql string) (value T) {
	c.t.Helper()
	conn := c.connect(c.findPrimary())
	defer conn.Close(c.t.Context())
	testkit.NoError(c.t, conn.QueryRow(c.newContext(), sql).Scan(&value))
	return value
}
