package agent_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// linkBinaries returns a new directory with symbolic links to PostgreSQL's binaries. A test may replace the links.
func linkBinaries(t *testing.T) string {
	t.Helper()
	dir := pgtest.Dir(t)
	programs, err := filepath.Glob(filepath.Join(pgtest.AgentBinDir(t), "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range programs {
		if err := os.Symlink(p, filepath.Join(dir, filepath.Base(p))); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestAgent_reportsHostProblems(t *testing.T) { //nolint:tparallel // they share a server
	t.Parallel()
	bin := linkBinaries(t)
	nodes := newNodesWith(t, 1, func(o *agent.Options) { o.BinDir, o.Settings["max_prepared_transactions"] = bin, "1" })
	initCluster(nodes, false)
	n := nodes[0]

	t.Run("locales and libraries that the host lacks", func(t *testing.T) { //nolint:paralleltest // see above
		inService := n.connect(agent.AdminRole, n.opts.Secrets.Admin, agent.Database)
		exec(t, inService, `CREATE EXTENSION citext;
			UPDATE pg_proc SET probin = '$libdir/elsewhere' WHERE probin = '$libdir/citext';
			CREATE COLLATION local FROM "C"; CREATE TABLE words (w text COLLATE local);
			UPDATE pg_collation SET collcollate = 'yy_YY.UTF-8', collctype = 'yy_YY.UTF-8' WHERE collname = 'local';
			CREATE COLLATION aged (provider = icu, locale = 'de', version = '1.0'); CREATE TABLE names (n text COLLATE aged)`)
		exec(t, n.connectAdmin(), "CREATE DATABASE shop")
		exec(t, n.connectAdmin(), "UPDATE pg_database SET datcollate = 'xx_XX.UTF-8' WHERE datname = 'shop'")
		exec(t, n.connectAdmin(), `ALTER DATABASE shop SET timezone = 'Asia/Tokyo'; CREATE ROLE ann; ALTER ROLE ann SET timezone = 'Europe/Rome';
			UPDATE pg_db_role_setting SET setconfig = '{TimeZone=Mars/Olympus}' WHERE setconfig = '{TimeZone=Asia/Tokyo}'`)
		want := []string{
			"library $libdir/elsewhere (database xpd)", "locale xx_XX.UTF-8 (database shop)", "locale yy_YY.UTF-8 (database xpd)",
			"time zone Mars/Olympus (database shop)",
		}
		n.awaitReport(strings.Join(want, ", "), func(r pgcluster.Report) bool {
			return slices.Equal(r.Lacks, want) && slices.Contains(r.Collations, "xpd (collation public.aged)")
		})
		exec(t, inService, "DROP TABLE words, names; DROP EXTENSION citext")
		exec(t, n.connectAdmin(), "DROP DATABASE shop")
		n.awaitReport("nothing lacking", func(r pgcluster.Report) bool { return len(r.Lacks)+len(r.Collations) == 0 })
	})

	t.Run("who holds a lock that the service waits for", func(t *testing.T) { //nolint:paralleltest // see above
		exec(t, n.connectService(), "CREATE TABLE held (v int); CREATE TABLE prepared (v int)")
		holder := n.connect(agent.AdminRole, n.opts.Secrets.Admin, agent.Database)
		exec(t, holder, "BEGIN; LOCK prepared; PREPARE TRANSACTION 'forgotten'")
		exec(t, holder, "BEGIN; CREATE INDEX ON held (v)")
		ended := make(chan error)
		for _, sql := range []string{"INSERT INTO held VALUES (1)", "INSERT INTO held VALUES (2)", "SELECT FROM prepared"} {
			conn := n.connectService()
			go func() { _, err := conn.Exec(context.WithoutCancel(t.Context()), sql); ended <- err }()
		}
		n.awaitReport("both queues", func(r pgcluster.Report) bool {
			behind := func(pid, waiting int, state string) bool {
				return slices.ContainsFunc(r.Locks, func(q pgcluster.LockQueue) bool {
					return q.PID == pid && q.Waiting == waiting && q.State == state && q.Service && q.Database == agent.Database
				})
			}
			return behind(int(holder.PgConn().PID()), 2, "idle in transaction") && behind(0, 1, "")
		})
		exec(t, holder, "ROLLBACK")
		exec(t, holder, "ROLLBACK PREPARED 'forgotten'")
		for range 3 {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
		n.awaitReport("no queue", func(r pgcluster.Report) bool { return len(r.Locks) == 0 })
	})

	t.Run("another version is installed than runs", func(t *testing.T) { //nolint:paralleltest // see above
		if r := n.awaitReport("the versions", func(r pgcluster.Report) bool { return r.Version != "" }); r.Installed != r.Version {
			t.Errorf("%q runs and %q is installed, want the same", r.Version, r.Installed)
		}
		program := filepath.Join(bin, "postgres")
		if err := os.WriteFile(program+".new", []byte("#!/bin/sh\necho 'postgres (PostgreSQL) 15.99 (Debian 15.99-1)'\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(program+".new", program); err != nil {
			t.Fatal(err)
		}
		if r := n.awaitReport("the new version", pgcluster.Report.Outdated); r.Installed != "15.99 (Debian 15.99-1)" {
			t.Errorf("installed: %q", r.Installed)
		}
	})
}
