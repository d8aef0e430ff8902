package backups_test

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// segmentsPastLimit is a little more WAL than --max-waiting-mb=128 allows.
const segmentsPastLimit = 35

func TestRepository_missingWALIsFoundAndRepaired(t *testing.T) {
	t.Parallel()
	b, repositories := startWithBackups(t, 1)
	b.pgctl("pause", "-y") // The gap stays open until the test resumes the schedule.
	b.awaitNextSecond()
	beforeGap := b.writeApp()
	b.awaitNextSecond()
	b.insertOrders("before the gap")
	b.writeApp()
	lost := b.switchWAL()
	inGap := b.awaitNextSecond()
	b.awaitArchived(repositories[0], b.switchWAL())
	testkit.NoError(b.t, os.Remove(b.awaitArchived(repositories[0], lost)))

	out, code := b.runProgram("pgctl", "", "backup", "list")
	end := regexp.MustCompile(`restorable period: .* to (\d.*Z)`).FindStringSubmatch(out)
	if code != 1 || end == nil || strings.Contains(out, "to now") || !strings.Contains(out, lost) {
		t.Fatalf("pgctl backup list exits with %d and does not show that %s is missing:\n%s", code, lost, out)
	}
	b.awaitFinding("XPD-D055", true)
	b.expect(0, []string{"--json", "history"}, "WAL gap", lost)
	b.expect(exitFailed, []string{"restore", "--cluster", "--dry-run", "--at", inGap}, "is missing WAL file "+lost)
	b.expect(0, []string{"restore", "--cluster", "--dry-run", "--latest"}, "warning: WAL file "+lost+" is missing from the repository")
	b.expectRestored(beforeGap, "--at", end[1])

	resumed := time.Now()
	b.pgctl("resume")
	b.awaitRun(pgcluster.JobFull, resumed)
	b.awaitFinding("XPD-D055", false)
	b.awaitFinding("XPD-D056", true)
	b.expect(0, []string{"backup", "list"}, "to "+end[1], "to now", lost)
}

// The cluster notices without pgctl backup list that a repository was replaced by an older state of itself.
func TestRepository_returningMountIsRepaired(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, repositories := startWithBackups(t, 1)
	mount, away := repositories[0], repositories[0]+".away"
	testkit.NoError(b.t, os.Rename(mount, away))
	emptied := time.Now()
	b.pgctl("backup", "set", "-y", "--repository", mount)
	b.awaitAnyBackup(emptied)
	b.pgctl("pause", "-y")
	b.awaitArchived(mount, b.switchWAL())
	testkit.NoError(b.t, errors.Join(os.Rename(mount, mount+".hidden"), os.Rename(away, mount)))
	want := b.writeApp()
	for range 4 { // A new primary would fill a gap among the last segments from its own WAL.
		b.awaitArchived(mount, b.switchWAL())
	}

	returned := time.Now()
	b.pgctl("resume")
	b.pgctl("switchover", "-y") // A new primary checks at once, and otherwise every 15 minutes.
	b.awaitRun(pgcluster.JobFull, returned)
	b.awaitFinding("XPD-D056", true)
	b.expectRestored(want, "--latest")
}

func TestRepository_outageSparesTheOther(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, repositories := startWithBackups(t, 2)
	for down, up := range []int{1, 0} {
		testkit.NoError(b.t, os.Chmod(repositories[down], 0))
		var want, last string
		for range 4 {
			want, last = b.writeApp(), b.switchWAL()
		}
		b.awaitArchived(repositories[up], last)
		b.expectRestored(want, "--latest", "--repository", []string{"1", "2"}[up])

		began := time.Now()
		b.expect(exitFailed, []string{"backup", "now"})
		b.awaitRunIn(up+1, pgcluster.JobIncremental, began)
		testkit.NoError(b.t, os.Chmod(repositories[down], 0o750))
		b.awaitArchived(repositories[down], b.switchWAL())
		b.awaitFinding("XPD-D043", false)
	}
	b.expectNoGap()
}

// hangRepository replaces a file that every call reads by a named pipe, which blocks like a hard NFS mount.
func (b *bed) hangRepository(dir string) (repair func()) {
	b.t.Helper()
	info := filepath.Join(dir, "archive", "xpd", "archive.info")
	link := filepath.Join(b.baseDir, "pipe-"+rand.Text()) // It leads to the pipe also after the repair.
	testkit.NoError(b.t, errors.Join(os.Rename(info, info+".real"), syscall.Mkfifo(info, 0o644), os.Link(info, link)))
	b.t.Cleanup(func() {
		if pipe, err := os.OpenFile(link, os.O_RDWR, 0); err == nil { // This releases all readers.
			testkit.NoError(b.t, errors.Join(os.RemoveAll(info), pipe.Close()))
		}
	})
	return func() { testkit.NoError(b.t, os.Rename(info+".real", info)) }
}

// overflowQueue writes more WAL than may be queued, and waits until the queue has been discarded.
func (b *bed) overflowQueue() {
	b.t.Helper()
	for range segmentsPastLimit {
		b.switchWAL()
	}
	b.await("discarded WAL queue", func() bool {
		return queryNode[int](b, b.primary(), "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'") < segmentsPastLimit/2
	})
	b.await("gap", func() bool { out, _ := b.runProgram("pgctl", "", "history"); return strings.Contains(out, "WAL gap") })
}

func TestRepository_hangs(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, repositories := startWithBackups(t, 2)
	recoverFirst := b.hangRepository(repositories[0])
	b.switchWAL()
	want := b.writeApp()
	during := b.awaitNextSecond()
	b.overflowQueue()
	b.expectRestored(want, "--at", during, "--repository=2")
	b.expect(1, []string{"backup", "list"}, "did not respond in time", "to now")

	// The process that waits for the pipe never returns, so archiving resumes only after its timeout.
	recovered := time.Now()
	recoverFirst()
	b.awaitArchived(repositories[0], b.switchWAL())
	b.awaitRunIn(1, pgcluster.JobIncremental, recovered)
	held, err := b.client().Backups().List(b.timeoutContext())
	testkit.NoError(b.t, err)
	if first, second := held[0].Windows, held[1].Windows; len(second) != 1 || !second[0].To.IsZero() || len(first) == 0 || first[len(first)-1].From.Before(recovered) {
		t.Errorf("the restorable periods are %v and %v, want a gap in the first repository only", first, second)
	}

	b.hangRepository(repositories[0])
	b.pgctl("backup", "off", "-y")
}

// awaitAnyBackup waits for a successful backup to the first repository that began after the given time. The backup is a full
// backup if an archive check has found missing WAL before a node has reported a gap, and otherwise incremental.
func (b *bed) awaitAnyBackup(after time.Time) {
	b.t.Helper()
	backups := b.client().Backups()
	b.await("backup", func() bool {
		s, _ := backups.Status(b.timeoutContext())
		_, good := s.Last(1, pgcluster.JobFull, pgcluster.JobIncremental)
		return good.Began.After(after)
	})
}

// The repository refuses one file permanently, because it has another file of that name.
func TestRepository_refusesOneFile(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, repositories := startWithBackups(t, 1)
	archived := b.awaitArchived(repositories[0], b.switchWAL())
	// An archive check can find the file and start a backup at once. That backup would wait three minutes for discarded WAL.
	b.pgctl("pause", "-y")
	refused := queryNode[string](b, b.primary(), "SELECT pg_walfile_name(pg_current_wal_insert_lsn() + 1)")
	testkit.NoError(b.t, os.WriteFile(filepath.Join(filepath.Dir(archived), refused+"-"+strings.Repeat("0", 40)+".zst"), nil, 0o644))
	began := time.Now()
	b.switchWAL()
	b.expect(1, []string{"backup", "list"}, refused)
	b.overflowQueue()
	b.pgctl("resume")
	b.awaitAnyBackup(began)
	b.expectRestored(b.writeApp(), "--latest")
}

func TestBackup_continuesWithoutAHungStandby(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, _ := startWithBackups(t, 1)
	backups := b.client().Backups()
	began := time.Now()
	begun, err := backups.Begin(b.timeoutContext(), pgcluster.JobFull, 1, "a test")
	testkit.NoError(b.t, err)
	b.await("backup lock on the primary", func() bool {
		locks, _ := filepath.Glob(filepath.Join(b.Dir(), string(b.primary()), "pg", "backup", "lock", "*backup*.lock"))
		return len(locks) > 0
	})
	resume, err := localcluster.HangNode(b.Cluster, begun.Job.Node)
	testkit.NoError(b.t, err)
	defer resume()
	if run := b.awaitRun(pgcluster.JobFull, began); run.Node == begun.Job.Node {
		t.Fatalf("%s finished the backup before it hung", run.Node)
	}
	resume()
	b.ready()
	b.expectRestored(b.writeApp(), "--latest")
}

// A backup on a standby fails while pgBackRest's workers are running. The job must end with the real cause instead of hanging.
func TestBackup_reportsAnErrorWhileCopying(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, _ := startWithBackups(t, 1)
	unreadable := func(m pgcluster.Member) string {
		return filepath.Join(b.Dir(), string(m.ID), "pg/data/base/1/unreadable")
	}
	for _, m := range b.Members() {
		testkit.NoError(b.t, os.WriteFile(unreadable(m), []byte("data"), 0))
	}
	backups, began := b.client().Backups(), time.Now()
	_, err := backups.Begin(b.timeoutContext(), pgcluster.JobFull, 1, "a test")
	testkit.NoError(b.t, err)
	b.await("failed backup on a standby", func() bool {
		status, _ := backups.Status(b.timeoutContext())
		last, _ := status.Last(1, pgcluster.JobFull)
		return last.Node != b.primary() && strings.Contains(last.Failure(), "Permission denied")
	})
	for _, m := range b.Members() {
		testkit.NoError(b.t, os.Remove(unreadable(m)))
	}
	b.awaitRun(pgcluster.JobFull, began)
}
