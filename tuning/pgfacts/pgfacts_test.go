package pgfacts_test

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/checks"
	"github.com/xpd-platform/xpd/tuning/pgfacts"
)

//go:embed testdata/provoke.sql
var provokeSQL string

const shop = "Odd \"Shop\""

// testCluster is a primary and its standby, on which the tests create the problems that the checks detect.
type testCluster struct {
	*pgtest.Cluster

	t *testing.T
}

func (b testCluster) connect(node int, database string) *pgx.Conn {
	b.t.Helper()
	conf, err := pgx.ParseConfig(b.DSN(node))
	if err != nil {
		b.t.Fatal(err)
	}
	if database != "" {
		conf.Database = database
	}
	c, err := pgx.ConnectConfig(b.t.Context(), conf)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = c.Close(context.WithoutCancel(b.t.Context())) }) // The driver cancels any running query.
	return c
}

func (b testCluster) exec(c *pgx.Conn, sql string) {
	b.t.Helper()
	if _, err := c.Exec(b.t.Context(), sql); err != nil {
		b.t.Fatalf("%s: %v", sql, err)
	}
}

// newReader returns a Reader with the session settings that xpd uses on its own server.
func newReader(conf *pgx.ConnConfig) pgfacts.Reader {
	return pgfacts.Reader{Admin: "xpd_admin", AnyDatabase: "postgres", Connect: func(ctx context.Context, database, _ string) (*pgx.Conn, error) {
		c := conf.Copy()
		c.Database = database
		maps.Copy(c.RuntimeParams, map[string]string{
			"search_path": "pg_catalog", "default_transaction_read_only": "on", "statement_timeout": "30s", "lock_timeout": "1s",
		})
		return pgx.ConnectConfig(ctx, c)
	}}
}

// readFacts reads the facts of both nodes, and makes the statistics and the open transactions older by age.
func (b testCluster) readFacts(age time.Duration) checks.Cluster {
	b.t.Helper()
	var all checks.Cluster
	for i := range b.Ports() {
		conf, err := pgx.ParseConfig(b.DSN(i))
		if err != nil {
			b.t.Fatal(err)
		}
		f, err := newReader(conf).Read(b.t.Context())
		if err != nil || len(f.Unread) > 0 {
			b.t.Fatalf("read the facts: %v, %v", err, f.Unread)
		}
		f.Node = pgcluster.NodeID(b.Name(i))
		for _, d := range f.Databases {
			for _, t := range d.Tables {
				if t.Analyzed != nil {
					*t.Analyzed += age.Seconds()
				}
			}
		}
		f.Server.At = f.Server.At.Add(age)
		for j := range f.Server.Open {
			f.Server.Open[j].Age += age.Seconds()
			f.Server.Open[j].Idle += age.Seconds()
		}
		for j := range f.Server.Waits {
			f.Server.Waits[j].Age += age.Seconds()
		}
		for j := range f.Server.Prepared {
			f.Server.Prepared[j].Age += age.Seconds()
		}
		all.Nodes = append(all.Nodes, f)
	}
	return all
}

// restartWithSettings applies the settings and restarts both servers, the standby first.
func (b testCluster) restartWithSettings(settings ...string) {
	b.t.Helper()
	for _, i := range []int{1, 0} {
		for _, s := range settings {
			b.Exec(i, "ALTER SYSTEM SET "+s)
		}
		b.Stop(i)
		b.Start(i)
	}
	b.WaitUntil(0, "SELECT count(*) = 1 FROM pg_stat_replication WHERE state = 'streaming'")
}

func listCodes(found []checks.Finding) []string {
	var all []string
	for _, f := range found {
		all = append(all, f.Code)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Each check detects its problem on a real server. The proposed SQL fixes the problem, even if the names need quoting.
func TestChecks(t *testing.T) {
	t.Parallel()
	b := testCluster{pgtest.NewCluster(t, 2), t}
	b.restartWithSettings("shared_preload_libraries = 'pg_stat_statements'", "max_prepared_transactions = 5", "autovacuum = off", "wal_buffers = '64kB'",
		"archive_mode = on", "archive_command = 'false'", "deadlock_timeout = '10ms'", "enable_nestloop = off")
	b.Exec(0, `CREATE DATABASE "Odd ""Shop"""`)
	c := b.connect(0, shop)
	b.exec(c, provokeSQL)
	b.provokeFindings(c)

	before := b.readFacts(30 * 24 * time.Hour)
	found := before.Judge(checks.All()).Findings
	for _, f := range found {
		t.Logf("%s %s %s: %s; %s %q", f.Code, f.Severity, f.Database, f.Problem, f.Do, f.SQL)
	}
	want := []string{
		"archiving", "asynchronous-commits", "checkpoints", "collation-version", "configuration-errors", "deadlocks", "duplicate-index", "foreign-key-index",
		"full-pages", "idle-transaction", "invalid-index", "lock-queue", "long-transaction", "missing-index", "no-primary-key", "null-index", "number-exhaustion",
		"old-extension", "pending-restart", "prepared-transaction", "stale-statistics", "trusted-hosts", "unequal-settings", "unsafe-settings", "unused-index",
		"vacuum-behind", "vacuum-off", "wal-buffers",
	}
	got := listCodes(found)
	for _, code := range want {
		if !slices.Contains(got, code) {
			t.Errorf("%s found nothing", code)
		}
	}
	for _, code := range got {
		if !slices.Contains(want, code) {
			t.Errorf("%s reported an unexpected finding", code)
		}
	}
	for _, problem := range []string{"invalid value for temp_buffers: 'lots'", "has enable_sort=0"} {
		if !slices.ContainsFunc(found, func(f checks.Finding) bool { return strings.Contains(f.Problem, problem) }) {
			t.Errorf("no finding says %q", problem)
		}
	}
	for _, f := range found {
		if strings.Contains(f.Problem, "used on the standby") || strings.Contains(f.Problem, "value for max_connections") {
			t.Errorf("%s: %s", f.Code, f.Problem)
		}
	}
	b.applyFixes(found)
}

// provokeFindings creates the problems that testdata/provoke.sql cannot create in a single session.
func (b testCluster) provokeFindings(c *pgx.Conn) {
	b.t.Helper()
	b.exec(c, `SET search_path = "My ""Shop"""`)
	if _, err := c.Exec(b.t.Context(), `CREATE UNIQUE INDEX CONCURRENTLY "Not ""Unique" ON "Child" (parent)`); err == nil {
		b.t.Error("CREATE UNIQUE INDEX succeeded, want an invalid index")
	}
	for range 110 {
		b.exec(c, `SELECT count(*) FROM "Dirty" WHERE b = 'y'`)
	}
	for range 12 {
		b.exec(c, "CHECKPOINT")
	}
	b.exec(c, `CREATE ROLE "Odd Role" LOGIN SUPERUSER; ALTER ROLE "Odd Role" SET synchronous_commit = False; ALTER ROLE "Odd Role" IN DATABASE "Odd ""Shop""" SET enable_sort = 0`)
	b.exec(c, "ALTER SYSTEM SET max_connections = 210")
	b.exec(c, "ALTER SYSTEM SET work_mem = '5MB'")
	b.exec(c, "SELECT pg_reload_conf()")
	b.WaitUntil(0, "SELECT current_setting('work_mem') = '5MB' AND EXISTS (SELECT FROM pg_settings WHERE pending_restart)")
	b.exec(c, `COPY (SELECT 'temp_buffers = lots') TO PROGRAM 'cat >> postgresql.conf'; COPY (SELECT 'host all all 10.0.0.0/8 trust') TO PROGRAM 'cat >> pg_hba.conf'`)
	b.exec(c, `BEGIN; INSERT INTO "Dirty" VALUES (1); PREPARE TRANSACTION 'It''s lost'`)

	idle, busy, waiting := b.connect(0, shop), b.connect(0, shop), b.connect(0, shop)
	b.exec(idle, `BEGIN; LOCK TABLE "My ""Shop"""."Child"`)
	pgtest.ExecInBackground(b.t, waiting, `TABLE "My ""Shop"""."Child"`)
	pgtest.ExecInBackground(b.t, busy, "SELECT pg_sleep(600)")
	b.causeDeadlock()
	standby := b.connect(1, shop)
	b.exec(standby, `SET enable_seqscan = off; SELECT FROM "My ""Shop"""."user" WHERE note = 'x'`)
	_ = standby.Close(b.t.Context()) // Closing the session flushes its statistics.
	b.WaitUntil(0, "SELECT count(*) = 2 FROM pg_stat_activity WHERE state = 'active' AND datname LIKE 'Odd%' AND (wait_event_type = 'Lock' OR wait_event = 'PgSleep')")
	b.WaitUntil(0, "SELECT failed_count > 0 FROM pg_stat_archiver")
	b.exec(c, "SELECT pg_stat_force_next_flush()")
	b.exec(c, "RESET search_path")
}

// causeDeadlock makes two transactions wait for each other.
func (b testCluster) causeDeadlock() {
	b.t.Helper()
	one, two := b.connect(0, shop), b.connect(0, shop)
	b.exec(one, "BEGIN; SELECT pg_advisory_xact_lock(1)")
	b.exec(two, "BEGIN; SELECT pg_advisory_xact_lock(2)")
	ended := make(chan error)
	go func() {
		_, err := one.Exec(b.t.Context(), "SELECT pg_advisory_xact_lock(2)")
		ended <- errors.Join(err, one.Close(context.WithoutCancel(b.t.Context())))
	}()
	_, err := two.Exec(b.t.Context(), "SELECT pg_advisory_xact_lock(1)")
	_ = two.Close(b.t.Context())
	if other := <-ended; err == nil && other == nil {
		b.t.Error("there was no deadlock")
	}
}

// applyFixes runs the SQL that the findings propose, and checks that those findings disappear.
func (b testCluster) applyFixes(found []checks.Finding) {
	b.t.Helper()
	order := map[string]int{} // The transaction checks come first, because open transactions block the other fixes.
	for i, c := range checks.All() {
		order[c.Code] = i
	}
	slices.SortStableFunc(found, func(a, b checks.Finding) int { return order[a.Code] - order[b.Code] })
	fixed := map[string]bool{}
	for _, f := range found {
		if len(f.SQL) == 0 || f.Node == "n2" {
			continue
		}
		c := b.connect(0, f.Database)
		b.exec(c, "SET statement_timeout = '20s'")
		for _, sql := range f.SQL {
			if _, err := c.Exec(b.t.Context(), sql); err != nil {
				b.t.Errorf("%s: %s: %v", f.Code, sql, err)
			}
		}
		fixed[fmt.Sprint(f.Database, f.SQL)] = true
	}
	for _, f := range b.readFacts(30 * 24 * time.Hour).Judge(checks.All()).Findings {
		if fixed[fmt.Sprint(f.Database, f.SQL)] {
			b.t.Errorf("the finding remains after its fix: %v", f)
		}
	}
}

var _ pgcluster.NodeID

// pg_stat_statements keeps the literals of utility statements, which can be passwords. Read must not return them.
func TestRead_showsNoPasswords(t *testing.T) {
	t.Parallel()
	b := testCluster{pgtest.NewCluster(t, 2), t}
	b.restartWithSettings("shared_preload_libraries = 'pg_stat_statements'")
	queries := []string{"select now()", "/* app */ (SELECT version())", "-- app\nWITH a AS (TABLE pg_am) TABLE a"}
	c := b.connect(0, "")
	for _, sql := range append([]string{
		"CREATE EXTENSION pg_stat_statements",
		"CREATE ROLE app PASSWORD 'sesame'",
		"/* select */ ALTER ROLE app /* again */ WITH PASSWORD 'sesame'",
		"-- update\nALTER ROLE app PASSWORD 'sesame'",
		"DO $$ BEGIN ALTER ROLE app PASSWORD 'sesame'; END $$",
		"SET app.key = 'sesame'",
	}, queries...) {
		b.exec(c, sql)
	}
	f, err := newReader(c.Config()).Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var texts []string
	for _, s := range f.Statements {
		if texts = append(texts, s.Text); strings.Contains(s.Text, "sesame") {
			t.Errorf("Read() reveals a password in %q", s.Text)
		}
	}
	for _, sql := range queries {
		// PostgreSQL 18 leaves out the comments before a statement.
		if !slices.ContainsFunc(texts, func(text string) bool {
			return len(text) > 10 && strings.HasSuffix(strings.ReplaceAll(sql, "\n", " "), text)
		}) {
			t.Errorf("%q is not among %q", sql, texts)
		}
	}
}
