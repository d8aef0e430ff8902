package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	// repairReason marks the backups that the scheduler starts because a check found missing files. It is compared with
	// stored jobs, so the text must not change.
	repairReason = "files are missing from the repository"
	// maxRepairsPerHour keeps a program that deletes WAL continuously from causing continuous full backups.
	maxRepairsPerHour = 3
)

// recordHalt records whether the primary's WAL archiving is off. PostgreSQL recycles WAL meanwhile, so the period becomes a gap when
// archiving resumes, and the gap causes a new backup.
func (x *scheduler) recordHalt() {
	s := x.d.s
	if x.b.Plan == nil {
		x.b.Halted = nil
		return
	}
	r, ok := x.d.v.report(s.Primary.Node, x.d.p)
	if !ok || !r.Running() || s.Primary.Access != AccessOpen || r.Open != s.Primary.Epoch || r.Config < s.Settings.Version {
		return
	}
	now, before := x.d.v.Wall.UTC(), x.b.Halted
	switch overridden := r.Backups != nil && r.Backups.Overridden; {
	case overridden || awaitsArchiveMode(r):
		x.b.Halted = &ArchiveHalt{Since: now, Overridden: overridden}
		if before != nil {
			x.b.Halted.Since = before.Since
		}
	case before != nil:
		x.b.Halted = nil
		if _, good := x.b.Last(0, pgcluster.JobFull, pgcluster.JobIncremental); good.ID != 0 {
			x.recordGap(r.Node, pgcluster.Gap{From: before.Since, To: now})
		}
	}
}

// recordGaps records the periods whose WAL the nodes have discarded or could not supply to a repository, and the damaged
// WAL files that the nodes have found.
func (x *scheduler) recordGaps() {
	if x.b.Plan == nil {
		return
	}
	for _, m := range x.d.s.dataMembers() {
		r, _ := x.report(m.ID)
		for _, repository := range r.Repositories {
			x.recordGap(m.ID, repository.Gap)
			x.recordDamagedWAL(pgcluster.DamagedWAL{Place: repository.Place, File: repository.Damaged})
		}
		x.recordGap(m.ID, r.Gap) // Nodes of older releases report only this gap.
	}
}

// recordDamagedWAL remembers a damaged WAL file, so that the archive checks of all nodes read the file.
func (x *scheduler) recordDamagedWAL(file pgcluster.DamagedWAL) {
	if file.File != "" && !slices.Contains(x.b.Damaged, file) {
		damaged := append(slices.Clip(x.b.Damaged), file)
		x.b.Damaged = damaged[max(0, len(damaged)-maxGaps):]
	}
}

// recordGap records a gap unless it is known, and extends a gap that is still growing. Gap.Only is the location of the
// affected repository (Repository.Place), or "" if all repositories are affected.
func (x *scheduler) recordGap(node pgcluster.NodeID, gap pgcluster.Gap) {
	known := slices.ContainsFunc(x.b.Gaps, func(g pgcluster.Gap) bool { return (g.Only == "" || g.Only == gap.Only) && !gap.To.After(g.To) })
	repository := 1 + slices.IndexFunc(x.b.Plan.Repositories, func(r pgcluster.Repository) bool { return r.Place() == gap.Only })
	if gap.To.IsZero() || known || (gap.Only != "" && repository == 0) {
		return
	}
	for _, run := range x.b.Runs { // A successful backup shows that the WAL up to its end was archived.
		succeeded := run.Kind.BacksUp() && run.Error == "" && (repository == 0 || run.Repository == repository)
		if succeeded && run.Ended.Before(gap.To) && run.Ended.After(gap.From) {
			gap.From = run.Ended
		}
	}
	gaps := slices.Clone(x.b.Gaps)
	if i := slices.IndexFunc(gaps, func(g pgcluster.Gap) bool { return g.Only == gap.Only && !gap.From.After(g.To) }); i >= 0 {
		gap.From = gaps[i].From
		gaps = slices.Delete(gaps, i, i+1)
	} else {
		location := "the repository"
		if repository > 0 {
			location = x.b.Plan.Repositories[repository-1].String()
		}
		x.recordEvent("WAL gap", node, fmt.Sprintf("%s is missing WAL written after %s", location, explain.Time(gap.From)))
	}
	gaps = append(gaps, gap)
	x.b.Gaps = gaps[max(0, len(gaps)-maxGaps):]
}

// recordChecks stores the newest check of each repository's WAL archive, whichever node ran the check. It adds a history event
// if a check finds newly missing WAL that no recorded gap explains.
func (x *scheduler) recordChecks() {
	if x.b.Plan == nil {
		x.b.Checks = nil
		return
	}
	var checks []pgcluster.ArchiveCheck
	for i, location := range x.b.Plan.Repositories {
		previous := x.b.lastCheck(i + 1)
		check, node := previous, pgcluster.NodeID("")
		for _, m := range x.d.s.dataMembers() {
			if r, _ := x.report(m.ID); r.Repositories[i].Check.Place == location.Place() && r.Repositories[i].Check.At.After(check.At) {
				check, node = r.Repositories[i].Check, m.ID
			}
		}
		if check.At.IsZero() {
			continue
		}
		checks = append(checks, check)
		if check.Broken() && check.Missing.File != previous.Missing.File && !x.b.hasGapSinceBackup(i+1) {
			x.recordEvent("WAL gap", node, fmt.Sprintf("%s: %s", location, explain.DescribeMissing(check.Missing)))
		}
	}
	x.b.Checks = checks
}

// lastCheck returns the latest check of a repository of the plan, or the zero value.
func (b Backups) lastCheck(repository int) pgcluster.ArchiveCheck {
	for _, c := range b.Checks {
		if c.Place == b.Plan.Repositories[repository-1].Place() {
			return c
		}
	}
	return pgcluster.ArchiveCheck{}
}

// hasGapSinceBackup reports whether a gap that the nodes have reported explains missing WAL after a repository's last backup.
func (b Backups) hasGapSinceBackup(repository int) bool {
	_, good := b.Last(repository, pgcluster.JobFull, pgcluster.JobIncremental)
	return b.LastGap(repository).To.After(good.Began)
}

// isBroken reports whether missing files prevent every backup in a repository from being recovered up to the present,
// according to a check that started after the last successful backup.
func (b Backups) isBroken(repository int) bool {
	_, good := b.Last(repository, pgcluster.JobFull, pgcluster.JobIncremental)
	check := b.lastCheck(repository)
	return check.Broken() && !good.Ended.After(check.At)
}

// needsRepair reports whether to take a backup now because files are missing. That backup is a full backup, because
// whatever removed WAL may also have removed files that an incremental backup relies on.
func (x *scheduler) needsRepair(repository int) bool {
	recent := 0
	for _, r := range x.b.Runs {
		if r.Repository == repository && r.Reason == repairReason && x.d.v.Wall.Sub(r.Ended) < time.Hour {
			recent++
		}
	}
	return x.b.isBroken(repository) && recent < maxRepairsPerHour && !x.inBackoff(repository, pgcluster.JobFull, pgcluster.JobIncremental)
}
