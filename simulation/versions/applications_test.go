package versions_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/released"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/internal/appschema"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// runAsOwner runs a PostgreSQL client program as the application's owner, over TCP, and returns its output.
func (b *bed) runAsOwner(id pgcluster.NodeID, program string, args ...string) string {
	b.t.Helper()
	m := b.Members()[slices.IndexFunc(b.Members(), func(m pgcluster.Member) bool { return m.ID == id })]
	cmd := exec.CommandContext(b.timeoutContext(), filepath.Join("/usr/lib/postgresql", b.targetMajor, "bin", program), args...)
	cmd.Env = append(os.Environ(), "PGHOST="+m.Host, fmt.Sprint("PGPORT=", m.PGPort), "PGUSER="+appschema.Owner, "PGPASSWORD="+appschema.Password)
	var problems strings.Builder
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		b.t.Fatalf("on %s: %s %.300q: %v\n%s", id, program, args, err, &problems)
	}
	return string(out)
}

// queryAsOwner runs each statement in a transaction of its own.
func (b *bed) queryAsOwner(id pgcluster.NodeID, database string, statements ...string) string {
	b.t.Helper()
	args := []string{"-XAtq", "-v", "ON_ERROR_STOP=1", "-d", database}
	for _, sql := range statements {
		args = append(args, "-c", sql)
	}
	return b.runAsOwner(id, "psql", args...)
}

func (b *bed) installApp() {
	b.t.Helper()
	b.sql(appschema.CreateRoleSQL, appschema.CreateDatabaseSQL)
	b.appChecksum = new(string)
	b.changeApp(appschema.SchemaSQL)
}

// changeApp runs statements in the application's database, and records the new checksum.
func (b *bed) changeApp(statements ...string) {
	b.t.Helper()
	primary := b.primary()
	b.queryAsOwner(primary, appschema.Database, statements...)
	*b.appChecksum = b.queryAsOwner(primary, appschema.Database, appschema.ChecksumSQL)
}

// checkApp checks the application's data on every node. It then writes more data, which the next operation must
// preserve.
func (b *bed) checkApp() {
	b.t.Helper()
	testkit.NoError(b.t, b.WaitReady(b.timeoutContext()))
	end := b.sql("SELECT pg_current_wal_flush_lsn()")
	for _, m := range b.Members() {
		b.await("replay on "+string(m.ID), func() bool {
			return b.queryNode(m.ID, "SELECT NOT pg_is_in_recovery() OR pg_last_wal_replay_lsn() >= '"+end+"'") == "t"
		})
		if got := b.queryAsOwner(m.ID, appschema.Database, appschema.ChecksumSQL); got != *b.appChecksum {
			b.t.Errorf("the application's contents on %s are\n%swant\n%s", m.ID, got, *b.appChecksum)
		}
	}
	b.changeApp(appschema.WriteSQL)
}

// expectPlannedPause runs pgctl, and checks that the cluster reports the pause as planned and never as an outage.
func (b *bed) expectPlannedPause(args string) {
	b.t.Helper()
	c, seen := b.client(), make(map[failover.Code]string)
	ctx, cancel := context.WithCancel(b.t.Context())
	var watching sync.WaitGroup
	stop := func() { cancel(); watching.Wait() }
	defer stop()
	watching.Go(func() {
		_ = poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (bool, error) { // It ends with ctx.
			now, _ := c.Cluster(ctx) // A failed request has no findings.
			for _, f := range now.Findings {
				if now.Op != nil {
					seen[f.Code] = f.Problem
				}
			}
			return false, nil
		})
	})
	b.expect(true, args)
	stop()
	if seen[explain.CodePlannedPause] == "" || seen[explain.CodeNoWrites] != "" {
		b.t.Errorf("the findings during pgctl %s were %q, want a planned pause and no outage", args, seen)
	}
}

// statLargeObjects returns the file of the application's large objects on each node.
func (b *bed) statLargeObjects() map[pgcluster.NodeID]os.FileInfo {
	b.t.Helper()
	path := strings.TrimSpace(b.queryAsOwner(b.primary(), appschema.Database, "SELECT pg_relation_filepath('pg_largeobject')"))
	files := map[pgcluster.NodeID]os.FileInfo{}
	for _, m := range b.Members() {
		info, err := os.Stat(filepath.Join(b.Dir(), string(m.ID), "pg", "data", path))
		testkit.NoError(b.t, err)
		files[m.ID] = info
	}
	return files
}

// TestUpgrade_applications has an application's owner work normally between an upgrade and its rollback.
func TestUpgrade_applications(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	faulttest.Slow(t)
	b := startOnPostgres15(t, localcluster.Options{})
	b.installApp()
	b.queryAsOwner(b.primary(), appschema.Database, "CREATE DATABASE dropped", "CREATE DATABASE renamed")
	b.checkApp()
	before := b.statLargeObjects()

	b.expectPlannedPause(b.upgradeArgs())
	b.checkApp()
	for id, file := range b.statLargeObjects() {
		if id != b.readUpgradeStatus().Keeper && !os.SameFile(file, before[id]) {
			t.Errorf("the large objects on %s were copied, not linked", id)
		}
	}
	b.awaitRollbackReplication()
	primary, dump := b.primary(), filepath.Join(b.Dir(), "app.dump")
	b.runAsOwner(primary, "pg_dump", "-Fc", "-f", dump, appschema.Database)
	b.queryAsOwner(primary, "postgres", "CREATE DATABASE restored", "CREATE DATABASE copied TEMPLATE "+appschema.Database,
		"DROP DATABASE dropped", "ALTER DATABASE renamed RENAME TO archive")
	if got := b.queryAsOwner(primary, "copied", appschema.ChecksumSQL); got != *b.appChecksum {
		t.Errorf("the copy of the database has\n%swant\n%s", got, *b.appChecksum)
	}
	b.runAsOwner(primary, "pg_dump", "--schema-only", "--no-publications", "-f", dump, appschema.Database)
	b.runAsOwner(primary, "psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f", dump, "restored")
	b.queryAsOwner(primary, "archive", "CREATE TABLE notes AS SELECT 'kept' AS note", "DROP DATABASE restored", "DROP DATABASE copied")
	b.changeApp("TRUNCATE carts CASCADE", "ALTER TYPE order_status ADD VALUE 'returned'", "UPDATE orders SET status = 'returned' WHERE id % 7 = 0")
	b.checkApp()
	b.sql("DO $$ BEGIN SET LOCAL ROLE xpd; PERFORM start_event_partition('event_after_upgrade'); END $$")

	b.expectPlannedPause(rollbackArgs)
	if got := b.sql("SELECT rel::text FROM event_partition WHERE is_current"); got != "event_after_upgrade" {
		t.Errorf("after the rollback, the current partition of the events is %q", got)
	}
	b.checkApp()
	got := b.queryAsOwner(b.primary(), "archive", "SELECT note FROM notes", "SELECT datname FROM pg_database WHERE datdba = current_user::regrole ORDER BY 1",
		"SELECT current_setting('server_version_num')::int / 10000")
	if want := "kept\napp\narchive\n15\n"; got != want {
		t.Errorf("the note, the databases and the version are %q, want %q", got, want)
	}
}

// TestUpgrade_ofTheLastRelease undoes and finishes an upgrade that the nodes ran with the last release of xpd.
func TestUpgrade_ofTheLastRelease(t *testing.T) { //nolint:paralleltest // see above
	faulttest.Slow(t)
	if os.Getenv(programEnvVar) == "" {
		t.Skip("TestVersions runs this test in a subprocess")
	}
	dir, releases := t.TempDir(), released.All()
	released.Build(t, releases[len(releases)-1].Source(t), dir, "./cmd/xpd")
	t.Run("undo", func(t *testing.T) { //nolint:paralleltest // see above
		b := upgradeWithRelease(t, filepath.Join(dir, "xpd"))
		b.expect(true, rollbackArgs, "was rolled back")
		b.checkApp()
	})
	t.Run("finish", func(t *testing.T) { //nolint:paralleltest // see above
		b := upgradeWithRelease(t, filepath.Join(dir, "xpd"))
		b.expect(true, "upgrade -y --finish", "is finished")
		b.checkApp()
		const leftoversSQL = `SELECT (SELECT count(*) FROM pg_publication) + (SELECT count(*) FROM pg_namespace WHERE nspname = 'xpd_upgrade_back')`
		if got := b.queryAsOwner(b.primary(), appschema.Database, leftoversSQL); got != "0\n" {
			t.Errorf("%s objects of rollback replication are left", got)
		}
		// A backup from before --finish brings such objects back, in a new epoch.
		b.sql("CREATE SCHEMA xpd_upgrade_back")
		b.expect(true, "switchover -y")
		b.await("the removal of leftovers", func() bool { return b.sql(leftoversSQL) == "0" })
	})
}

// upgradeWithRelease returns a cluster that an older xpd has upgraded, and that runs the current xpd.
func upgradeWithRelease(t *testing.T, old string) *bed {
	t.Helper()
	link := filepath.Join(t.TempDir(), "xpd")
	if err := os.Symlink(old, link); err != nil {
		t.Fatal(err)
	}
	b := startOnPostgres15(t, localcluster.Options{Binary: link})
	b.installApp()
	b.expect(true, b.upgradeArgs())
	testkit.NoError(b.t, b.WaitReady(b.timeoutContext()))
	b.awaitRollbackReplication()
	b.changeApp("INSERT INTO orders (year, customer, product) VALUES (2026, 3, 3)", "TRUNCATE carts CASCADE")
	testkit.NoError(b.t, os.Remove(link))
	testkit.NoError(b.t, os.Symlink(os.Getenv(programEnvVar), link))
	for _, m := range b.Members() {
		testkit.NoError(b.t, b.RestartXPD(b.timeoutContext(), m.ID))
		testkit.NoError(b.t, b.WaitReady(b.timeoutContext()))
	}
	b.awaitRollbackReplication()
	b.checkApp()
	return b
}
