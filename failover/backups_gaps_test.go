package failover_test

import (
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// newBackedUpCluster returns a cluster that has a backup in each of the repositories and no job due.
func newBackedUpCluster(t *testing.T, paths ...string) *backupCluster {
	t.Helper()
	n := newBackupCluster(t)
	plan := n.s.Backups.Plan
	plan.TestEvery, plan.Repositories = 0, nil
	for _, path := range paths {
		plan.Repositories = append(plan.Repositories, pgcluster.Repository{Path: path})
	}
	for range paths {
		n.advanceAndExpectJob(0, "full n2")
		n.finishJob(pgcluster.JobResult{Oldest: n.wall})
	}
	n.advanceAndExpectJob(time.Second, "")
	return n
}

func (n *backupCluster) countGapEvents() int {
	return len(slices.DeleteFunc(slices.Clone(n.s.History), func(e failover.Event) bool { return e.Kind != "WAL gap" }))
}

func TestAdvanceBackups_repairsMissingWAL(t *testing.T) {
	t.Parallel()
	n := newBackedUpCluster(t, "/a")
	missing := pgcluster.MissingWAL{File: "000000010000000000000007", From: 7 << 22, After: n.wall}
	reportCheck := func(node pgcluster.NodeID, since time.Time) {
		n.nodes[node].Backups.Repositories[0].Check = pgcluster.ArchiveCheck{Place: n.s.Backups.Plan.Repositories[0].Place(), At: n.wall, Since: since, Missing: missing}
	}
	reportCheck("n3", time.Time{})
	n.advanceAndExpectJob(time.Second, "full n2")
	n.expectFindings("XPD-D055")
	if since := n.s.Backups.RestorableSince(1); !since.IsZero() {
		t.Errorf("with missing WAL, RestorableSince() = %s", since)
	}
	n.finishJob(pgcluster.JobResult{Oldest: missing.After})
	repaired := n.wall
	n.advanceAndExpectJob(time.Second, "") // The check is older than the backup.
	n.expectFindings("XPD-D056")
	reportCheck("n1", repaired)
	n.advanceAndExpectJob(time.Second, "")
	n.expectFindings("XPD-D056")
	if since := n.s.Backups.RestorableSince(1); !since.Equal(repaired) || n.countGapEvents() != 1 {
		t.Errorf("after the backup, RestorableSince() = %s, and the history is %+v", since, n.s.History)
	}

	for range 2 { // Something keeps deleting WAL.
		reportCheck("n1", time.Time{})
		n.advanceAndExpectJob(time.Second, "full n2")
		n.finishJob(pgcluster.JobResult{})
	}
	reportCheck("n1", time.Time{})
	n.advanceAndExpectJob(time.Second, "")
	n.expectFindings("XPD-D055")
	n.advanceAndExpectJob(time.Hour, "full n2")
}

// An incremental backup would end the warning, although the files on which that backup relies may be missing too.
func TestAdvanceBackups_repairReplacesADueIncrementalBackup(t *testing.T) {
	t.Parallel()
	for wasDiscarded, want := range map[bool]string{false: "full n2", true: "incremental n2"} {
		n := newBackedUpCluster(t, "/a")
		n.nodes["n1"].Backups.Repositories[0].Check = pgcluster.ArchiveCheck{
			Place: n.s.Backups.Plan.Repositories[0].Place(), At: n.wall, Missing: pgcluster.MissingWAL{File: "000000010000000000000007"},
		}
		if wasDiscarded {
			n.nodes["n1"].Backups.Gap = pgcluster.Gap{From: n.wall, To: n.wall.Add(time.Second)}
		}
		n.advanceAndExpectJob(6*time.Hour, want)
	}
}

func TestAdvanceBackups_repositoriesAreIndependent(t *testing.T) {
	t.Parallel()
	n := newBackedUpCluster(t, "/down", "/up")
	down, up := n.s.Backups.Plan.Repositories[0].Place(), n.s.Backups.Plan.Repositories[1].Place()
	for _, r := range n.nodes {
		r.Backups.Problem = "/down: permission denied"
		r.Backups.Repositories = [2]pgcluster.RepositoryReport{{Place: down}, {Place: up, Usable: true}}
	}
	start := n.wall
	for range 3 { // The gap grows.
		gap := pgcluster.Gap{From: start, To: n.wall.Add(time.Second), Only: down}
		n.nodes["n1"].Backups.Repositories[0].Gap, n.nodes["n1"].Backups.Gap = gap, gap
		n.advanceAndExpectJob(time.Minute, "")
	}
	if b := n.s.Backups; len(b.Gaps) != 1 || n.countGapEvents() != 1 || !b.LastGap(1).From.Equal(start) || !b.LastGap(2).To.IsZero() {
		t.Errorf("the gaps are %+v", b.Gaps)
	}
	n.advanceAndExpectJob(6*time.Hour, "incremental n2")
	if job := n.s.Backups.Job; job.Repository != 2 {
		t.Errorf("the backup goes to repository %d", job.Repository)
	}
}

// A node of an older release would ignore the name and restore the latest state.
func TestBeginBackupJob_refusesAnUnresolvedRestorePoint(t *testing.T) {
	t.Parallel()
	n := newBackupCluster(t)
	job := pgcluster.BackupJob{Kind: pgcluster.JobRestore, Repository: 1, Target: pgcluster.RestoreTarget{Name: "release"}}
	if _, err := failover.BeginBackupJob(n.s, n.view(), policy, job); !isRefused(err) {
		t.Errorf("without a position: %v", err)
	}
	job.Target.Before = 100
	if _, err := failover.BeginBackupJob(n.s, n.view(), policy, job); err != nil {
		t.Errorf("with a position: %v", err)
	}
}

func TestAdvanceBackups_remembersDamagedWAL(t *testing.T) {
	t.Parallel()
	n := newBackedUpCluster(t, "/a")
	place := n.s.Backups.Plan.Repositories[0].Place()
	for _, file := range []string{"000000010000000000000007", "000000010000000000000007", "000000010000000000000005", ""} {
		n.nodes["n3"].Backups.Repositories[0] = pgcluster.RepositoryReport{Place: place, Damaged: file}
		n.advanceAndExpectJob(time.Second, "")
	}
	want := []pgcluster.DamagedWAL{{Place: place, File: "000000010000000000000007"}, {Place: place, File: "000000010000000000000005"}}
	if got := failover.HeritageOf(n.s).Damaged; !slices.Equal(got, want) {
		t.Errorf("the damaged files are %v, want %v", got, want)
	}
}
