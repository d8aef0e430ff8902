package failovertest

import (
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// This file models jobs.go of package backup, and the part that a node's agent plays in a restore. The agent carries out orders,
// which are commands from the Raft leader.

// restoredCopy is the directory that a restore job writes to.
type restoredCopy struct {
	job  uint64
	data *postgres // Nil while the copy is incomplete.
}

// archiveWAL is the archiver of a primary that accepts clients. The archive rejects WAL that differs from the WAL
// that it already has for a timeline.
func (n *node) archiveWAL() {
	p, archive := &n.pg, n.c.replacing.archive
	if p.open <= n.c.raft.state.Generation.Epoch || n.isFrozen() || p.end() < n.c.replacing.firstLSN {
		return
	}
	timeline := p.lineage.Current()
	if archived := archive[timeline]; archived == nil || p.has(archived.wal[len(archived.wal)-1]) {
		archive[timeline] = &postgres{systemID: p.systemID, major: p.major, wal: p.wal, lineage: p.lineage}
	}
}

// recoverTo returns the archived data up to a target, or nil if the archive does not reach the target.
func (r *replacements) recoverTo(target pgcluster.RestoreTarget) *postgres {
	archived := r.archive[target.Timeline]
	if archived == nil || archived.end() < target.Before-1 {
		return nil
	}
	data := *archived
	data.wal = data.wal[:target.Before-1]
	timeline := data.position().Timeline
	data.lineage = data.lineage[:1+slices.IndexFunc(data.lineage, func(s pgcluster.Switch) bool { return s.Child == timeline })]
	return &data
}

// updateBackupReport applies change to a copy of the node's backup report, because published reports share the current value.
func (n *node) updateBackupReport(change func(*pgcluster.BackupReport)) {
	var next pgcluster.BackupReport
	if n.backups != nil {
		next = *n.backups
	}
	change(&next)
	n.backups = &next
}

// currentJob returns the job that the node's copy of the cluster state gives to the node, or nil.
func (n *node) currentJob() *pgcluster.BackupJob {
	if b := n.replica.Backups; b != nil && b.Job != nil && b.Job.Node == n.id {
		return b.Job
	}
	return nil
}

// reconcileJob starts the node's backup job, or deletes restored copies that are no longer needed.
// After a restart of xpd, the node's copy of the state may contain a job that has already ended.
func (n *node) reconcileJob() {
	s := &n.replica
	if s.Backups == nil {
		return
	}
	if n.backups == nil || n.backups.System != s.SystemID {
		n.updateBackupReport(func(r *pgcluster.BackupReport) { r.System = s.SystemID })
	}
	switch job := n.currentJob(); {
	case job != nil && job.ID != n.backups.Job:
		n.startJob(*job)
	case s.Primary.Access == failover.AccessOpen && s.Backups.Job == nil && n.pg.running():
		n.copies = slices.DeleteFunc(n.copies, func(c *restoredCopy) bool { return s.Op == nil || s.Op.Copy != c.job })
	}
}

func (n *node) findCopy(job uint64) *restoredCopy {
	if i := slices.IndexFunc(n.copies, func(c *restoredCopy) bool { return c.job == job }); i >= 0 {
		return n.copies[i]
	}
	return nil
}

func (n *node) deleteCopy(job uint64) {
	n.copies = slices.DeleteFunc(n.copies, func(c *restoredCopy) bool { return c.job == job })
}

func (n *node) startJob(job pgcluster.BackupJob) {
	n.c.logf("%s starts job %d (%s)", n.id, job.ID, job.Kind)
	n.updateBackupReport(func(r *pgcluster.BackupReport) { r.Job, r.Result = job.ID, nil })
	dir := &restoredCopy{job: job.ID}
	if job.Kind == pgcluster.JobRestore {
		// A stopped server may mean that the cluster is installing this job's copy. The restore yields exactly the commits up to its
		// target (invariant I10) only if backup.Runner leaves the directory alone in that case.
		if !n.pg.running() {
			n.updateBackupReport(func(r *pgcluster.BackupReport) { r.Result = &pgcluster.JobResult{Error: "PostgreSQL is not running"} })
			return
		}
		n.deleteCopy(job.ID)
		n.copies = append(n.copies, dir)
	}
	incarnation := n.incarnation
	n.c.after(n.c.randomDuration(100*time.Millisecond, 1500*time.Millisecond), func() {
		if current := n.currentJob(); n.incarnation != incarnation || current == nil || current.ID != job.ID {
			return
		}
		var result pgcluster.JobResult
		switch {
		case n.isDiskFull() || n.lowOnDisk() || (!n.c.faultsEnded && n.c.chance(12)):
			result.Error = "injected failure"
		case job.Kind == pgcluster.JobRestore:
			result = n.completeCopy(dir, job.Target)
		}
		n.c.logf("%s ends job %d: lineage %v, error %q", n.id, job.ID, result.Lineage, result.Error)
		n.updateBackupReport(func(r *pgcluster.BackupReport) { r.Result = &result })
	})
}

// completeCopy recovers to the target and promotes the copy. PostgreSQL numbers the new timeline
// after the timelines in the archive, which may lack the cluster's latest timeline.
func (n *node) completeCopy(dir *restoredCopy, target pgcluster.RestoreTarget) pgcluster.JobResult {
	data := n.c.replacing.recoverTo(target)
	if data == nil {
		return pgcluster.JobResult{Error: "the archive does not reach the target"}
	}
	child := slices.Max(slices.Collect(maps.Keys(n.c.replacing.archive))) + 1
	promotion := pgcluster.Switch{Parent: data.position().Timeline, At: data.end(), Child: child}
	dir.data = data.cloneWithCheckpoint(n, append(slices.Clip(data.lineage), promotion))
	return pgcluster.JobResult{Lineage: dir.data.lineage}
}

// stopAnyRole carries out OrderStop as a restore needs it: standbys stop too, and the agent reports
// when the order is done.
func (n *node) stopAnyRole() {
	p := &n.pg
	switch {
	case p.standby && p.alive():
		n.stopServer()
	case p.alive() || (!p.standby && p.systemID != "" && n.recruited != n.order.Stamp.Epoch):
		n.stopPrimary()
	default:
		n.finishOrder()
	}
}

// installRestoredCopy carries out OrderRestore. Like the real agent, it installs the job's directory
// first and inspects the data afterwards.
func (n *node) installRestoredCopy() {
	p, o := &n.pg, &n.order
	switch dir := n.findCopy(o.Clone); {
	case n.done:
	case p.alive():
		n.stopServer()
	case dir != nil:
		n.startTask(5*time.Millisecond, 150*time.Millisecond, func() { n.replaceDataByCopy(o.Clone) })
	case p.systemID == "" || p.standby || p.lineage.Current() != o.Lineage.Current():
		n.failOrder("the restored data is gone")
	default:
		n.finishOrder()
	}
}

func (n *node) replaceDataByCopy(job uint64) {
	switch dir := n.findCopy(job); {
	case dir == nil:
	case dir.data == nil:
		n.c.fail("I10: %s replaces its data with the incomplete copy of job %d", n.id, job)
	default:
		n.c.logf("%s installs the copy of job %d, up to %s", n.id, job, dir.data.position())
		n.deleteCopy(job)
		n.installData(dir.data)
	}
}
