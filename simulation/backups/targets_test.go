package backups_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/internal/appschema"
)

// A second restore reaches a backup on the timeline that the first restore has abandoned.
func TestRestore_correctsAnEarlierRestore(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, _ := startWithBackups(t, 1)
	tooEarly := b.awaitNextSecond()
	b.writeApp()
	b.pgctl("backup", "now")
	want := b.writeApp()
	right := b.awaitNextSecond()
	b.sql("SELECT pg_create_restore_point('abandoned')")
	b.writeApp()

	b.restoreCluster("--at", tooEarly)
	b.expectRestored(want, "--at", right)
	b.expect(exitFailed, []string{"restore", "--cluster", "--dry-run", "--restore-point=abandoned"}, `restore point "abandoned" was not found`, "--timeline")
	b.restoreCluster("--restore-point=abandoned", "--timeline=1")
	if got := b.queryApp(appschema.ChecksumSQL); got != want {
		t.Errorf("after the second restore the application has\n%s, want\n%s", got, want)
	}
	for _, m := range b.Members() {
		if settings := b.readFile(b.Dir(), string(m.ID), "pg", "data", "postgresql.auto.conf"); strings.Contains(settings, "restore_command") {
			t.Errorf("%s has kept recovery settings:\n%s", m.ID, settings)
		}
	}
	b.pgctl("backup", "test")
	b.expectNoGap()
}

// expectNoGap checks that each repository has one restorable period, which reaches the present.
func (b *bed) expectNoGap() {
	b.t.Helper()
	out, _ := b.runProgram("pgctl", "", "backup", "list")
	incomplete := strings.Contains(out, "gap:") || strings.Contains(out, "nothing can be restored")
	if incomplete || !strings.Contains(out, "to now") || strings.Count(out, "restorable period:") != strings.Count(out, "to now") {
		b.t.Errorf("pgctl backup list shows a gap:\n%s", out)
	}
}

func TestRestore_toJustBeforeDropDatabase(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, _ := startWithBackups(t, 1)
	b.awaitNextSecond()
	for range 3 { // The search for the target has several segments to choose from.
		b.writeApp()
		b.switchWAL()
	}
	want := b.writeApp()
	conn, err := b.Admin(b.timeoutContext(), b.primary())
	testkit.NoError(b.t, err)
	defer conn.Close(t.Context())
	var before time.Time
	testkit.NoError(b.t, conn.QueryRow(t.Context(), "SELECT now()").Scan(&before))
	_, err = conn.Exec(t.Context(), "DROP DATABASE "+appschema.Database+" WITH (FORCE)")
	testkit.NoError(b.t, err)
	b.insertOrders("later")
	b.insertOrders("later")
	b.expectRestored(want, "--at", pgcluster.Moment(before))

	// A DROP DATABASE that was already running at the target leaves this mark.
	b.sql("CREATE DATABASE crm", "UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'crm'")
	dir := filepath.Join(b.baseDir, "look")
	b.expect(0, []string{"restore", "--latest", "--to", dir}, "WARNING: database crm is invalid")
	b.removeRestoredCopy(dir)

	b.restoreCluster("--at", pgcluster.Moment(before))
	if got := b.queryApp(appschema.ChecksumSQL); got != want {
		t.Errorf("after the restore of the cluster the application has\n%s, want\n%s", got, want)
	}
}

// Both targets lie before the newest backup and before a switchover, so xpd has to choose the older backup.
func TestRestore_toLSNAndRestorePoint(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, _ := startWithBackups(t, 1)
	const name, create = "before 'release' 7", "SELECT pg_create_restore_point('before ''release'' 7')"
	b.sql(create) // The later point of the same name counts.
	atPoint := b.writeApp()
	b.sql(create)
	atLSN := b.writeApp()
	lsn := queryNode[string](b, b.primary(), "SELECT pg_current_wal_insert_lsn()::text")
	b.writeApp()
	b.pgctl("switchover", "-y")
	b.ready()
	b.pgctl("backup", "now")
	kit := filepath.Join(t.TempDir(), "kit.tar")
	b.pgctl("backup", "kit", kit)

	b.expectRestored(atPoint, "--restore-point", name)
	b.expectRestored(atPoint, "--restore-point", name, "--kit", kit)
	b.expectRestored(atLSN, "--lsn", lsn)
	dryRun := []string{"restore", "--cluster", "--dry-run"}
	b.expect(exitFailed, append(dryRun, "--restore-point=misspelled"), `restore point "misspelled" was not found`)
	b.expect(exitFailed, append(dryRun, "--lsn=FF/0"), "the archived WAL of timeline 2 ends at")
	b.expect(exitFailed, append(dryRun, "--lsn=0/1"), "no backup can be restored to LSN 0/1")
	b.expect(exitFailed, append(dryRun, "--lsn=17"), "--lsn", "16/B374D848")
	b.expectNoGap()

	b.restoreCluster("--lsn", lsn)
	if got := b.queryApp(appschema.ChecksumSQL); got != atLSN {
		t.Errorf("after the restore of the cluster the application has\n%s, want\n%s", got, atLSN)
	}
}
