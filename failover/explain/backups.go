package explain

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Backups is the input for the findings about backups.
type Backups struct {
	Plan          pgcluster.BackupPlan
	Since         time.Time       // When the plan was set.
	Taken, Tested []Record        // The backups and restore tests of each repository.
	Gaps          []pgcluster.Gap // The latest WAL gap of each repository.
	Kit           string
	NoRoom        bool // True if no standby has disk space for a restore test.

	Checks []pgcluster.ArchiveCheck // The latest archive check of each repository.
}

// IsAboutBackups reports whether the code belongs to a finding about backups.
func IsAboutBackups(c finding.Code) bool {
	return slices.Contains([]finding.Code{CodeArchive, CodeRepository, CodeBackup, CodeWALWaits, CodeRestoreTest, CodeKit, CodeWeakKeys, CodeWALMissing, CodeWALGap}, c)
}

// Record summarizes the recent jobs of one kind.
type Record struct {
	Good  time.Time // The start of the last successful job.
	Took  time.Duration
	Node  pgcluster.NodeID // The node that ran the latest job, whether or not it succeeded.
	Error string           // The latest job's error, if it failed.
}

// describeOverdue describes how long no job has succeeded, or returns "" unless a scheduled run was missed.
func (ck *checker) describeOverdue(r Record, every time.Duration) string {
	switch since := ck.Now.Sub(r.Good); {
	case r.Good.IsZero() && ck.Now.Sub(ck.Backups.Since) > min(every, 24*time.Hour):
		return "none has succeeded yet"
	case !r.Good.IsZero() && since > every+max(every/2, time.Hour)+r.Took:
		return "the last that succeeded is " + words.Span(since) + " old"
	}
	return ""
}

func (ck *checker) checkBackups() {
	b := ck.Backups
	if b == nil {
		return
	}
	for i, where := range b.Plan.Repositories {
		const again = "it is tried again by itself; once the cause is mended, at once by pgctl backup now"
		switch r := b.Taken[i]; {
		case r.Error != "":
			ck.add(CodeBackup, finding.SeverityWarning, "", fmt.Sprintf("the last backup to %s failed on %s: %s", where, r.Node, r.Error), again)
		case ck.describeOverdue(r, b.Plan.Every) != "":
			ck.add(CodeBackup, finding.SeverityWarning, "", fmt.Sprintf("backups to %s are overdue: %s", where, ck.describeOverdue(r, b.Plan.Every)), "pgctl backup now takes one, or says why not")
		case b.Gaps[i].To.After(r.Good) && !r.Good.IsZero():
			ck.add(CodeBackup, finding.SeverityWarning, "", fmt.Sprintf("%s lacks WAL: nothing after %s can be restored until the next backup has ended", where, Time(b.Gaps[i].From)), again)
		}
		ck.checkArchive(i)
		switch r := b.Tested[i]; {
		case b.Plan.TestEvery == 0:
		case r.Error != "":
			ck.add(CodeRestoreTest, finding.SeverityWarning, "", fmt.Sprintf("the test of a restore from %s failed on %s: %s", where, r.Node, r.Error),
				"do not rely on that backup: pgctl backup now --full, then pgctl backup test")
		case b.NoRoom:
			ck.add(CodeRestoreTest, finding.SeverityWarning, "", "restores are not tested: no standby has room for a copy of the data",
				"give one a larger disk; or test by pgctl restore --to on another host, and pgctl backup set --test-every 0")
		case ck.describeOverdue(r, b.Plan.TestEvery) != "":
			ck.add(CodeRestoreTest, finding.SeverityWarning, "", fmt.Sprintf("tests of a restore from %s are overdue: %s", where, ck.describeOverdue(r, b.Plan.TestEvery)), "pgctl backup test makes one, or says why not")
		}
	}
	for _, n := range ck.Nodes {
		if r := n.Report.Backups; r != nil && n.Seen() && !n.inMaintenance() {
			ck.checkNodeBackups(n.ID, *r)
		}
	}
	i := slices.IndexFunc(ck.Nodes, func(n Node) bool { return n.ID == ck.Primary && n.Report.Backups != nil })
	if i >= 0 && ck.Nodes[i].Report.Backups.Kit != "" && ck.Nodes[i].Report.Backups.Kit != b.Kit {
		what := "nobody has taken the kit"
		if b.Kit != "" {
			what = "keys, secret or repositories have changed since the kit was taken"
		}
		ck.add(CodeKit, finding.SeverityWarning, "", what+": without it no backup can be read once all hosts are lost", "on a host: pgctl backup kit FILE, and keep that file elsewhere")
	}
}

// checkArchive reports what the last check of a repository's WAL archive has found.
func (ck *checker) checkArchive(i int) {
	b := ck.Backups
	if i >= len(b.Checks) || b.Taken[i].Good.IsZero() || b.Gaps[i].To.After(b.Taken[i].Good) {
		return // CodeBackup covers a repository without a first backup, and a gap that xpd has caused.
	}
	check, where := b.Checks[i], b.Plan.Repositories[i]
	switch repaired := b.Taken[i].Good.Add(b.Taken[i].Took).After(check.At); {
	case check.Broken() && !repaired:
		ck.add(CodeWALMissing, finding.SeverityWarning, "", fmt.Sprintf("the current data cannot be restored from %s: %s", where, DescribeMissing(check.Missing)),
			"xpd takes a new backup unless the cluster is paused; find out what removed the files, such as a lifecycle rule or a missing mount")
	case check.Missing.File != "":
		ck.add(CodeWALGap, finding.SeverityNotice, "", fmt.Sprintf("a past period cannot be restored from %s: %s", where, DescribeMissing(check.Missing)),
			"pgctl backup list shows the periods that you can restore; this notice ends when the backups before the gap expire")
	}
}

// DescribeMissing says what a repository lacks. The zero value stands for a repository that has lost its backups.
func DescribeMissing(m pgcluster.MissingWAL) string {
	switch {
	case m.File == "":
		return "the repository has no backup"
	case m.After.IsZero():
		return fmt.Sprintf("the repository lacks WAL file %s, which a backup needs", m.File)
	}
	return fmt.Sprintf("the repository lacks WAL file %s, so recovery ends at %s", m.File, Time(m.After))
}

func (ck *checker) checkNodeBackups(id pgcluster.NodeID, r pgcluster.BackupReport) {
	if r.Problem != "" {
		ck.add(CodeRepository, finding.SeverityWarning, id, "cannot use the repository of backups: "+r.Problem, "mend that there, or at the repository; it looks again every few seconds")
	}
	if r.Bound > 0 && r.Waiting > r.Bound/4 && id == ck.Primary {
		sev := finding.SeverityWarning
		if r.Waiting > r.Bound/2 {
			sev = finding.SeverityCritical
		}
		ck.add(CodeWALWaits, sev, id, fmt.Sprintf("%d MB of WAL wait for the repository; at %d MB they are dropped, so that the disk does not fill", r.Waiting>>20, r.Bound>>20),
			"bring the repository back; what is dropped cannot be restored until the next backup")
	}
	if warning := WeakKeys(ck.Backups.Plan, r.Tool); warning != "" && id == ck.Primary {
		ck.add(CodeWeakKeys, finding.SeverityNotice, id, warning, UpgradeTool)
	}
}

// UpgradeTool is the remedy for the WeakKeys warning.
const UpgradeTool = "the package pgbackrest of Debian 14, or of the PostgreSQL project's own source, mends that: install it on every host"

// WeakKeys returns a warning if this pgBackRest version could generate weak encryption keys, and otherwise "".
func WeakKeys(plan pgcluster.BackupPlan, version string) string {
	if plan.Unencrypted || version == "" || pgcluster.ToolHas(version, pgcluster.ToolStrongKeys) {
		return ""
	}
	return fmt.Sprintf("pgBackRest %s could encrypt with a weak key if the system's randomness failed; from %s on it cannot", version, pgcluster.ToolStrongKeys)
}
