package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// archiveOneFile copies one pending WAL file to the archive without marking the file as done, as if the archiver had
// died right after archive_command.
func archiveOneFile(t *testing.T, wal, archive string) {
	t.Helper()
	ready, err := filepath.Glob(filepath.Join(wal, "archive_status", "*.ready"))
	if err != nil || len(ready) == 0 {
		t.Fatalf("no file waits to be archived: %v", err)
	}
	name := strings.TrimSuffix(filepath.Base(ready[0]), ".ready")
	content, err := os.ReadFile(filepath.Join(wal, name))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(archive, name), content, 0o644); err != nil {
		t.Fatal(err)
	}
}

// The primary dies while its archiver is behind. The WAL archive must still be complete, so that a base backup from
// before the failover can be recovered past the failover.
func TestAgent_archivesOverAChangeOfPrimary(t *testing.T) {
	t.Parallel()
	dir := pgtest.Dir(t)
	archive, open := filepath.Join(dir, "archive"), filepath.Join(dir, "open")
	nodes := newNodesWith(t, 2, func(o *agent.Options) {
		o.Settings["archive_mode"] = "on"
		// The command fails until the file "open" exists. It refuses to overwrite only the first WAL file. Both nodes
		// may archive the later files, and a refusal would make the archiver sleep for a minute.
		o.Settings["archive_command"] = fmt.Sprintf("mkdir -p %[1]s && test -e %[2]s && { test ! -e %[1]s/%%f || test %%f != 000000010000000000000002; } && cp %%p %[1]s/%%f", archive, open)
	})
	initCluster(nodes, false)
	n1, n2 := nodes[0], nodes[1]
	backup := filepath.Join(dir, "backup")
	runAsPostgres(t, "pg_basebackup", "-D", backup, "-h", filepath.Join(n1.opts.Dir, "pg", "run"), "-p", itoa(n1.member.PGPort), "-U", agent.AdminRole, "--checkpoint=fast")
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	for i := range 3 {
		exec(t, n1.connectService(), "INSERT INTO t VALUES ($1)", i)
		exec(t, n1.connectAdmin(), "SELECT pg_switch_wal()")
	}
	n1.awaitReport("an archiver that fails", func(r pgcluster.Report) bool {
		return r.Archive != nil && r.Archive.Failed != "" && r.Archive.Waiting > 2
	})
	n2.awaitReport("replay", caughtUp(n1))
	began := time.Now()
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderCheckpoint, Stamp: stamp(1, 19)})
	if took := time.Since(began); took < 4*time.Second {
		t.Errorf("a switchover would have waited for the archiver for %s", took)
	}

	n1.kill9()
	n1.awaitReport("crash", pgcluster.Report.Down)
	archiveOneFile(t, filepath.Join(n1.opts.Dir, "pg", "data", "pg_wal"), archive)
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	r := n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Barrier: true, Open: true})
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 22), Upstream: "n2", Lineage: r.Lineage})
	if err := os.WriteFile(open, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	exec(t, n2.connectService(), "INSERT INTO t VALUES (100)")
	last := query[string](t, n2.connectAdmin(), "SELECT pg_walfile_name(pg_current_wal_lsn())")
	exec(t, n2.connectAdmin(), "SELECT pg_switch_wal()") // This wakes the archiver, which sleeps after repeated failures.
	n1.awaitReport("nothing left to archive", func(r pgcluster.Report) bool { return r.Running() && r.Archive == nil })
	n2.awaitReport("the last file to be archived", func(pgcluster.Report) bool {
		_, err := os.Stat(filepath.Join(n2.opts.Dir, "pg", "data", "pg_wal", "archive_status", last+".done"))
		return err == nil
	})

	appendTo(t, filepath.Join(backup, "postgresql.conf"), fmt.Sprintf(
		"archive_mode = off\nmax_connections = 200\nmax_wal_senders = 16\nlisten_addresses = ''\nunix_socket_directories = '%s'\nrestore_command = 'cp %s/%%f %%p'\n", dir, archive))
	if err := os.WriteFile(filepath.Join(backup, "recovery.signal"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	runAsPostgres(t, "pg_ctl", "-D", backup, "-w", "-l", filepath.Join(dir, "log"), "-o", "-c port=5432", "start")
	conn := existingCluster{dir: dir}.connect(t, fmt.Sprintf("host=%s port=5432 user=%s dbname=%s", dir, agent.AdminRole, agent.Database))
	n2.awaitReport("the end of the recovery", func(pgcluster.Report) bool { return !query[bool](t, conn, "SELECT pg_is_in_recovery()") })
	if got := query[int](t, conn, "SELECT sum(v)::int FROM t"); got != 103 {
		t.Errorf("the backup was rolled forward to a sum of %d, want 103", got)
	}
}
