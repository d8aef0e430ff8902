package backups_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// TestRepository_outageAndDamage uses two repositories in directories. One repository is unreachable for so long that xpd discards WAL.
func TestRepository_outageAndDamage(t *testing.T) {
	t.Parallel()
	b := newBed(t, localcluster.Options{KeepPostgres: true}).start()
	shared := b.makeRepositoryDir()
	one, two := filepath.Join(shared, "one"), filepath.Join(shared, "two")
	b.insertOrders("a")
	b.pgctl("settings", "set", "archive_command=/bin/false", "idle_session_timeout=2s")
	set := []string{"backup", "set", "-y", "--repository", one, "--max-waiting-mb=128", "--test-every=0"}
	b.expect(exitFailed, set, "--replace-archive")
	b.pgctl(append(set, "--replace-archive")...)
	b.expect(exitFailed, []string{"settings", "set", "archive_command=true"}, "pgctl backup disable")
	b.pgctl("backup", "now")

	// The WAL needs a higher max_prepared_transactions than the backup has, and the second repository is newer than the
	// timeline.
	b.pgctl("settings", "set", "max_prepared_transactions=5")
	b.pgctl("restart", "--all", "-y")
	b.sql("BEGIN; CREATE TABLE public.t (); PREPARE TRANSACTION 'p'", "COMMIT PREPARED 'p'")
	b.restoreAndReadOrders("--latest")
	b.pgctl(append(set, "--repository", two)...)
	b.pgctl("backup", "now")
	b.restoreAndReadOrders("--latest", "--repository=2")

	b.writeCredentials("backup-passphrase = forgotten\n")
	b.awaitFinding("different backup-passphrase", true)
	b.writeCredentials(allCredentials)
	b.awaitFinding("XPD-D043", false)

	// A former primary archives its remaining WAL as a standby.
	testkit.NoError(b.t, os.Chmod(two, 0))
	b.insertOrders("b")
	old := b.primary()
	b.pgctl("switchover", "-y", "--force")
	left := filepath.Join(b.Dir(), string(old), "pg", "unarchived", "0*")
	b.await("WAL that was left", func() bool { names, _ := filepath.Glob(left); return len(names) > 0 })
	testkit.NoError(b.t, os.Chmod(two, 0o750))
	b.await("end of it", func() bool { names, _ := filepath.Glob(left); return len(names) == 0 })
	if got := b.restoreAndReadOrders("--latest", "--repository=2"); got != "a b" {
		t.Errorf("the second repository has the orders %q", got)
	}

	// At the queue limit, xpd discards WAL and reports the gap. The next backup ends the gap.
	testkit.NoError(b.t, os.Chmod(two, 0))
	fill := func(segments int) {
		for range segments {
			b.insertOrders("c")
		}
	}
	fill(18)
	b.awaitFinding("XPD-D045", true)
	within := b.awaitNextSecond()
	fill(18)
	b.await("gap", func() bool { out, _ := b.runProgram("pgctl", "", "history"); return strings.Contains(out, "WAL gap") })
	b.expect(1, []string{"backup", "list"}, "XPD-D044")
	testkit.NoError(b.t, os.Chmod(two, 0o750))
	b.awaitFinding("XPD-D043", false)
	b.expect(exitFailed, []string{"restore", "--cluster", "--dry-run", "--repository=2", "--at", within}, "the repository is missing WAL")
	b.insertOrders("d")
	b.pgctl("backup", "now")
	b.awaitFinding("XPD-D044", false)
	if got := b.restoreAndReadOrders("--latest", "--repository=2"); got != "a b c d" {
		t.Errorf("after the gap there are the orders %q", got)
	}

	// A restore does not mistake an unrecorded gap for the end of the WAL.
	b.insertOrders("lost")
	hole := queryNode[string](b, b.primary(), "SELECT pg_walfile_name(pg_current_wal_lsn() - 100)")
	fill(3)
	b.pgctl("restore", "--cluster", "--latest", "--dry-run")
	segments, _ := filepath.Glob(filepath.Join(one, "archive", "xpd", "*", "*", hole+"-*"))
	testkit.NoError(b.t, os.Remove(segments[0]))
	b.expect(0, []string{"restore", "--latest", "--to", b.baseDir + "/look"}, "WARNING: WAL ", "is missing from the repository")
	b.removeRestoredCopy(b.baseDir + "/look")
	b.expect(exitFailed, []string{"restore", "--latest", "--cluster", "--primary", string(b.primary())}, "is missing from the repository", "The cluster is unchanged")

	// A restore test detects a damaged backup.
	began := time.Now()
	b.pgctl("backup", "now", "--full")
	bundles, _ := filepath.Glob(filepath.Join(one, "backup", "xpd", "*F", "bundle", "*"))
	testkit.NoError(b.t, os.Truncate(bundles[len(bundles)-1], 100))
	b.expect(exitFailed, []string{"backup", "test"}, "the test failed")
	if run := b.awaitRun(pgcluster.JobTest, began); run.Repository != 2 {
		t.Errorf("the test of repository %d has succeeded", run.Repository)
	}

	// The queue limit also applies on a primary that has lost its credentials.
	b.writeCredentials("")
	b.awaitFinding("XPD-D043", true)
	// A rename is atomic. A recursive removal can fail, because xpd writes to the directory meanwhile.
	testkit.NoError(b.t, os.Rename(filepath.Join(b.Dir(), string(b.primary()), "pg", "backup"), filepath.Join(b.Dir(), "removed")))
	fill(34)
	b.await("second gap", func() bool { out, _ := b.runProgram("pgctl", "", "history"); return strings.Count(out, "WAL gap") > 1 })

	b.pgctl("settings", "set", "archive_command=")
	b.pgctl("backup", "off", "-y")
	b.insertOrders("e")
	b.await("end of waiting WAL", func() bool {
		return queryNode[int](b, b.primary(), "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'") == 0
	})
}

// TestDelay checks that a delayed standby keeps its delay through a failover and a restart.
func TestDelay(t *testing.T) {
	t.Parallel()
	b := newBed(t, localcluster.Options{Nodes: 4}).start()
	b.insertOrders("a")
	b.await("orders on n4", func() bool {
		return queryNode[bool](b, "n4", "SELECT to_regclass('public.orders') IS NOT NULL") && queryNode[string](b, "n4", ordersSQL) == "a"
	})
	b.expect(exitFailed, []string{"settings", "set", "recovery_min_apply_delay=1h"}, "pgctl node set NAME delay=1h")
	b.expect(exitFailed, []string{"node", "set", string(b.primary()), "delay=1h"}, "is the primary")
	b.expect(0, []string{"node", "set", "n4", "delay=1h"}, "delay 1h, nofailover, nosync")
	b.await("delay", func() bool { return queryNode[string](b, "n4", "SHOW recovery_min_apply_delay") == "1h" })
	b.sql("DELETE FROM public.orders")
	b.expect(exitFailed, []string{"switchover", "-y", "--to", "n4"}, "nofailover")

	old := b.primary()
	testkit.NoError(b.t, b.KillNode(b.timeoutContext(), old))
	b.await("other primary", func() bool { return b.primary() != old })
	testkit.NoError(b.t, b.StartNode(old))
	b.insertOrders("b")
	b.ready()
	b.pgctl("restart", "-y", "n4")
	b.ready()
	b.expect(0, []string{"status"}, "ok: writes are open", "delayed")
	if status, _ := b.Get(t.Context(), "n4", "/replica"); status != 503 {
		t.Errorf("/replica on the delayed standby returns %d", status)
	}
	if got := queryNode[string](b, "n4", ordersSQL); got != "a" {
		t.Errorf("the delayed standby has the orders %q", got)
	}
	b.pgctl("node", "set", "n4", "delay=0")
	b.await("orders on n4", func() bool { return queryNode[string](b, "n4", ordersSQL) == "b" })
	b.ready()
}
