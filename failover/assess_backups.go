package failover

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// backupFacts returns the input for findings about backups, or nil if backups are disabled. In the result, Kit is the digest of
// the last exported recovery bundle, and NoRoom is true if no standby has the disk space for a restore test.
func backupFacts(s State, v View, p Policy) *explain.Backups {
	x := scheduler{d: draft{evaluator: newEvaluator(s, v, p)}, b: backupsOf(s)}
	if x.b.Plan == nil {
		return nil
	}
	out := &explain.Backups{Plan: *x.b.Plan, Since: x.b.Since, Kit: x.b.Kit}
	if halt := x.b.Halted; halt != nil && (s.Op == nil || s.Op.Kind != KindRestart) { // A restart is how archiving begins.
		out.Halted, out.Overridden = halt.Since, halt.Overridden
	}
	if primary, ok := v.report(s.Primary.Node, p); ok {
		out.NoRoom = true
		for _, m := range s.dataMembers() {
			r, seen := v.Reports[m.ID]
			out.NoRoom = out.NoRoom && ((m.ID == primary.Node && !s.hasOnlyPrimary()) || m.Delay > 0 || (seen && !hasRoomForCopy(r.Report, primary)))
		}
	}
	summarizeJobs := func(repository int, kinds ...pgcluster.JobKind) explain.Record {
		last, good := x.b.Last(repository, kinds...)
		return explain.Record{Good: good.Began, Took: max(time.Duration(0), good.Ended.Sub(good.Began)), Node: last.Node, Error: last.Failure()}
	}
	for i := range x.b.Plan.Repositories {
		out.Taken = append(out.Taken, summarizeJobs(i+1, pgcluster.JobFull, pgcluster.JobIncremental))
		out.Gaps = append(out.Gaps, x.b.LastGap(i+1))
		out.Checks = append(out.Checks, x.b.lastCheck(i+1))
		out.Tested = append(out.Tested, summarizeJobs(i+1, pgcluster.JobTest))
	}
	return out
}

// BackupStatus is the status of the cluster's backups.
type BackupStatus struct {
	Backups

	Step     string   `json:"step,omitempty"`     // The current step of the running job.
	Tools    []string `json:"tools,omitempty"`    // The pgBackRest versions on the nodes.
	Restored uint64   `json:"restored,omitempty"` // The epoch in which a restore last replaced the data.
}

// DescribeBackups returns the status of the cluster's backups.
func DescribeBackups(s State, v View) BackupStatus {
	out := BackupStatus{Backups: backupsOf(s), Restored: s.Restored}
	for _, m := range s.Members {
		r := v.Reports[m.ID].Report.Backups
		if r == nil {
			continue
		}
		if j := out.Job; j != nil && j.Node == m.ID && j.ID == r.Job {
			out.Step = r.Step
		}
		if r.Tool != "" && !slices.Contains(out.Tools, r.Tool) {
			out.Tools = append(out.Tools, r.Tool)
		}
	}
	return out
}

// IsArchiving reports whether the cluster's new WAL reaches a repository of the backup plan, as far as this site knows.
// Repositories are numbered from 1.
func IsArchiving(s State, v View, repository int) bool {
	b, r := backupsOf(s), v.Reports[s.Primary.Node].Report
	switch {
	case b.Plan == nil || b.Halted != nil || repository > len(b.Plan.Repositories):
		return false
	case s.IsStandbySite():
		return s.Site.Source.Open
	case r.Archive != nil && r.Archive.Failed != "" && len(b.Plan.Repositories) == 1: // The report does not say which repository fails.
		return false
	}
	return !awaitsArchiveMode(r) && (r.Backups == nil || r.Backups.CanUse(b.Plan.Repositories[repository-1]))
}

// RestorableSince returns the start of the repository's current point-in-time recovery window. It returns the zero time
// if the repository cannot restore the current state of the database. Repositories are numbered from 1.
func (b Backups) RestorableSince(repository int) time.Time {
	since, check := b.restorableSinceByRuns(repository), b.lastCheck(repository)
	_, good := b.Last(repository, pgcluster.JobFull, pgcluster.JobIncremental)
	switch {
	case since.IsZero() || b.isBroken(repository) || b.Halted != nil:
		return time.Time{}
	case check.Broken():
		return good.Ended
	case check.Since.After(since):
		return check.Since
	}
	return since
}

// restorableSinceByRuns is like RestorableSince, but ignores the archive checks. It uses only the finished backup jobs
// and the recorded WAL gaps.
func (b Backups) restorableSinceByRuns(repository int) time.Time {
	_, good := b.Last(repository, pgcluster.JobFull, pgcluster.JobIncremental)
	gap := b.LastGap(repository)
	if !gap.To.After(good.Oldest) {
		return good.Oldest
	}
	for _, r := range b.Runs {
		if r.Repository == repository && r.Kind.BacksUp() && r.Error == "" && !r.Began.Before(gap.To) {
			return r.Ended
		}
	}
	return time.Time{}
}
