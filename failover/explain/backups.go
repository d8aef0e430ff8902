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
	Taken, Tested []Record        // The backups and the restore tests, indexed like Plan.Repositories.
	Gaps          []pgcluster.Gap // The latest WAL gap of each repository.
	Kit           string          // Identifies the contents of the last saved recovery bundle, or is "" if no bundle was saved.
	NoRoom        bool            // True if no standby has disk space for a restore test.

	Checks []pgcluster.ArchiveCheck // The latest archive check of each repository.

	Halted     time.Time // Since when the primary's WAL archiving is off, or zero.
	Overridden bool      // True if ALTER SYSTEM has turned archiving off.
}

// CodeNotArchiving means that backups are enabled, but the primary's WAL archiving is off.
const CodeNotArchiving finding.Code = "XPD-D118"

// IsAboutBackups reports whether the code belongs to a finding about backups.
func IsAboutBackups(c finding.Code) bool {
	return slices.Contains([]finding.Code{
		CodeArchive, CodeRepository, CodeBackup, CodeWALWaits, CodeRestoreTest, CodeKit, CodeWeakKeys, CodeWALMissing, CodeWALGap, CodeNotArchiving,
	}, c)
}

// Record summarizes the recent backups, or the recent restore tests, of one repository.
type Record struct {
	Good  time.Time        // The start of the last successful job, or zero if no job has succeeded.
	Took  time.Duration    // The duration of that job.
	Node  pgcluster.NodeID // The node that ran the latest job, whether or not it succeeded.
	Error string           // The latest job's error, if it failed.
}

// describeOverdue describes why a job with the given interval is overdue, or returns "" if it is not. The first job is
// overdue after one interval or one day, whichever is shorter. Later jobs get a grace period of half an interval, but at
// least an hour, plus the duration of the last successful job.
func (ck *checker) describeOverdue(r Record, interval time.Duration) string {
	switch since := ck.Now.Sub(r.Good); {
	case r.Good.IsZero() && ck.Now.Sub(ck.Backups.Since) > min(interval, 24*time.Hour):
		return "no attempt has succeeded yet"
	case !r.Good.IsZero() && since > interval+max(interval/2, time.Hour)+r.Took:
		return "the last successful attempt started " + words.CoarseDuration(since) + " ago"
	}
	return ""
}

// checkBackups reports problems with backups, restore tests and the recovery bundle.
func (ck *checker) checkBackups() {
	b := ck.Backups
	if b == nil {
		return
	}
	ck.checkArchiveHalt()
	for i, repository := range b.Plan.Repositories {
		const retryRemedy = "xpd retries automatically; after you fix the cause, run pgctl backup create to retry immediately"
		switch r := b.Taken[i]; {
		case r.Error != "":
			ck.add(CodeBackup, finding.SeverityWarning, "", fmt.Sprintf("the last backup to %s failed on %s: %s", repository, r.Node, r.Error), retryRemedy)
		case ck.describeOverdue(r, b.Plan.Every) != "":
			ck.add(CodeBackup, finding.SeverityWarning, "", fmt.Sprintf("backups to %s are overdue: %s", repository, ck.describeOverdue(r, b.Plan.Every)),
				"run pgctl backup create, which takes a backup or reports why it cannot")
		case b.Gaps[i].To.After(r.Good) && !r.Good.IsZero():
			ck.add(CodeBackup, finding.SeverityWarning, "",
				fmt.Sprintf("%s is missing WAL: you cannot restore to a time after %s until the next backup has finished", repository, Time(b.Gaps[i].From)),
				retryRemedy)
		}
		ck.checkArchive(i)
		switch r := b.Tested[i]; {
		case b.Plan.TestEvery == 0:
		case r.Error != "":
			ck.add(CodeRestoreTest, finding.SeverityWarning, "", fmt.Sprintf("the restore test of %s failed on %s: %s", repository, r.Node, r.Error),
				"do not rely on that backup: run pgctl backup create --full, then pgctl backup test")
		case b.NoRoom && len(ck.Nodes) == 1:
			ck.add(CodeRestoreTest, finding.SeverityWarning, "", "restores are not tested: the node has too little disk space for a copy of the data",
				"enlarge the disk, because pgctl restore needs the same space")
		case b.NoRoom:
			ck.add(CodeRestoreTest, finding.SeverityWarning, "", "restores are not tested: no standby has enough disk space for a copy of the data",
				"give a standby a larger disk; or test with pgctl restore --to on another host, and disable the test with pgctl backup set --test-every 0")
		case ck.describeOverdue(r, b.Plan.TestEvery) != "":
			ck.add(CodeRestoreTest, finding.SeverityWarning, "",
				fmt.Sprintf("restore tests of %s are overdue: %s", repository, ck.describeOverdue(r, b.Plan.TestEvery)),
				"run pgctl backup test, which tests a restore or reports why it cannot")
		}
	}
	for _, n := range ck.Nodes {
		if r := n.Report.Backups; r != nil && n.Seen() && !n.inMaintenance() {
			ck.checkNodeBackups(n.ID, *r)
		}
	}
	i := slices.IndexFunc(ck.Nodes, func(n Node) bool { return n.ID == ck.Primary && n.Report.Backups != nil })
	if i >= 0 && ck.Nodes[i].Report.Backups.Kit != "" && ck.Nodes[i].Report.Backups.Kit != b.Kit {
		problem := "nobody has saved the recovery bundle"
		if b.Kit != "" {
			problem = "the keys, the secret or the repositories have changed since the recovery bundle was saved"
		}
		ck.add(CodeKit, finding.SeverityWarning, "", problem+": without a current bundle, no backup can be read if all hosts are lost",
			"run pgctl backup kit FILE on a cluster host, and store the file outside the cluster")
	}
}

func (ck *checker) checkArchiveHalt() {
	b := ck.Backups
	if b.Halted.IsZero() {
		return
	}
	remedy := "run pgctl restart --all, which turns archive_mode on; xpd then takes a new backup"
	if b.Overridden {
		remedy = "on the primary, run ALTER SYSTEM RESET for archive_mode, archive_command and archive_library, then SELECT pg_reload_conf()"
	}
	ck.add(CodeNotArchiving, finding.SeverityCritical, ck.Primary,
		fmt.Sprintf("backups are enabled, but the primary does not archive WAL: changes after %s cannot be restored", Time(b.Halted)), remedy)
}

// checkArchive reports the result of the last check of the WAL archive in the repository with index i.
func (ck *checker) checkArchive(i int) {
	b := ck.Backups
	if i >= len(b.Checks) || b.Taken[i].Good.IsZero() || b.Gaps[i].To.After(b.Taken[i].Good) {
		return // CodeBackup covers a repository without a first backup, and a gap that xpd has caused.
	}
	check, repository := b.Checks[i], b.Plan.Repositories[i]
	switch repaired := b.Taken[i].Good.Add(b.Taken[i].Took).After(check.At); {
	case check.Broken() && !repaired:
		ck.add(CodeWALMissing, finding.SeverityWarning, "",
			fmt.Sprintf("the current data cannot be restored from %s: %s", repository, DescribeMissing(check.Missing)),
			"xpd takes a new backup unless the cluster is paused; find out what removed or damaged the files, such as a lifecycle rule or a missing mount")
	case check.Missing.File != "":
		ck.add(CodeWALGap, finding.SeverityNotice, "", fmt.Sprintf("a past period cannot be restored from %s: %s", repository, DescribeMissing(check.Missing)),
			"pgctl backup list shows the periods that you can restore; this notice ends when the backups before the gap expire")
	}
}

// DescribeMissing describes what is missing from a repository. The zero MissingWAL means that the repository has lost its
// backups.
func DescribeMissing(m pgcluster.MissingWAL) string {
	switch {
	case m.File == "":
		return "the repository has no backup"
	case m.After.IsZero():
		return m.Describe() + ", which a backup needs"
	}
	return fmt.Sprintf("%s, so recovery ends at %s", m.Describe(), Time(m.After))
}

// checkNodeBackups reports an unusable repository and, on the primary, a growing WAL queue and an outdated pgBackRest.
func (ck *checker) checkNodeBackups(id pgcluster.NodeID, r pgcluster.BackupReport) {
	if r.Problem != "" {
		ck.add(CodeRepository, finding.SeverityWarning, id, "the node cannot use the backup repository: "+r.Problem,
			"fix the error on the node or at the repository; xpd checks again every few seconds")
	}
	if r.Bound > 0 && r.Waiting > r.Bound/4 && id == ck.Primary { // Waiting is the size of the WAL queue, and Bound is its limit.
		sev := finding.SeverityWarning
		if r.Waiting > r.Bound/2 {
			sev = finding.SeverityCritical
		}
		ck.add(CodeWALWaits, sev, id,
			fmt.Sprintf("%d MB of WAL is queued for the backup repository; at %d MB, xpd discards the queue so that the disk does not fill", r.Waiting>>20, r.Bound>>20),
			"restore access to the repository; changes in discarded WAL cannot be restored until the next backup")
	}
	if warning := WeakKeys(ck.Backups.Plan, r.Tool); warning != "" && id == ck.Primary {
		ck.add(CodeWeakKeys, finding.SeverityNotice, id, warning, UpgradeTool)
	}
}

// UpgradeTool is the remedy for the WeakKeys warning: upgrading pgBackRest.
const UpgradeTool = "install a newer pgbackrest package on every host, from Debian 14 or from the PostgreSQL project's package repository"

// WeakKeys returns a warning if this pgBackRest version could generate weak encryption keys, and otherwise "".
func WeakKeys(plan pgcluster.BackupPlan, version string) string {
	if plan.Unencrypted || version == "" || pgcluster.ToolHas(version, pgcluster.ToolStrongKeys) {
		return ""
	}
	return fmt.Sprintf("pgBackRest %s could encrypt with a weak key if the system's random number generator failed; version %s fixes this",
		version, pgcluster.ToolStrongKeys)
}
