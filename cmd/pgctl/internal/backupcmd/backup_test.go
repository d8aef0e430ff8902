package backupcmd

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestWriteRepositoryContents_showsTheLatestRestoreTest(t *testing.T) {
	t.Parallel()
	h := pgcluster.Holdings{Backups: pgcluster.Catalog{{Name: "b", Kind: pgcluster.JobFull}}}
	for result, want := range map[*pgcluster.JobResult]string{
		{Backup: "b"}:                   "restore test passed at",
		{Backup: "b", Error: "damaged"}: "the latest restore test failed at",
		{Error: "no disk space"}:        "the latest restore test failed at", // The test failed before it chose a backup.
	} {
		var b strings.Builder
		writeRepositoryContents(&b, h, failover.BackupRun{BackupJob: pgcluster.BackupJob{Kind: pgcluster.JobTest, Node: "n2"}, JobResult: *result})
		if got := b.String(); !strings.Contains(got, want) || strings.Contains(got, "passed") != (result.Error == "") {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
}
