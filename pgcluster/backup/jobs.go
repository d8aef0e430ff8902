package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// runAssignedJob runs the cluster's current job if it is assigned to this node, and stops when the assignment ends. A job that
// was interrupted by a restart of xpd starts over. The goal g is the part of the cluster state that concerns backups.
func (r *Runner) runAssignedJob(ctx context.Context, g Goal) {
	job := g.Job
	if job == nil || job.Node != r.Node || r.Status().Job == job.ID {
		r.removeUnusedCopies(g)
		return
	}
	if r.currentTool() == nil && r.Status().Problem == "" {
		return // the configurer has not configured pgBackRest yet
	}
	r.updateReport(func(s *pgcluster.BackupReport) { s.Job, s.Step, s.Result = job.ID, "beginning", nil })
	ctx, stop := r.whileJobRuns(ctx, job.ID)
	var result pgcluster.JobResult
	err := panics.Catch(ctx, "a backup job", func() (err error) { // The cluster must learn that the job has failed.
		result, err = r.runWithWatchdog(ctx, g)
		return err
	})
	interrupted := ctx.Err() != nil
	stop()
	if interrupted {
		return
	}
	result.Error = errorText(err)
	r.Logger.InfoContext(ctx, "backup job ended", "kind", job.Kind, "backup", result.Backup, "error", result.Error)
	r.updateReport(func(s *pgcluster.BackupReport) { s.Step, s.Result = "", &result })
}

// whileJobRuns returns a context that ends when the cluster ends the job with the given ID. The caller must call stop.
func (r *Runner) whileJobRuns(ctx context.Context, id uint64) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer cancel()
		_ = poll.Until(ctx, tick, func(context.Context) (bool, error) { // fails only when ctx ends
			job := r.Goal().Job
			return job == nil || job.ID != id, nil
		})
	}()
	return ctx, func() { cancel(); <-ended }
}

// removeUnusedCopies deletes the data directories that restore jobs and restore tests have left next to the live data. It keeps
// the directory of the job g.Wanted, which is about to become the cluster's data.
func (r *Runner) removeUnusedCopies(g Goal) {
	if g.Primary == "" || g.Job != nil {
		return // the goal may be stale, because Raft may still be replaying its log
	}
	copies, _ := r.owner.Glob(r.Beside(pgcluster.RestoredCopy(0) + "*")) // after an error, the next call retries
	for _, dir := range slices.DeleteFunc(copies, func(dir string) bool { return dir == r.Beside(pgcluster.RestoredCopy(g.Wanted)) }) {
		if r.Report().Running() {
			_ = r.owner.RemoveAll(dir)
		}
	}
}

// runWithWatchdog runs the job. It ends the job early if the repository hangs, because the job would otherwise delay
// backups to the other repository until stallTimeout.
func (r *Runner) runWithWatchdog(ctx context.Context, g Goal) (pgcluster.JobResult, error) {
	var steps atomic.Uint64
	s, err := r.source(r.currentTool(), g.Job.Repository, "job", func(step string) {
		steps.Add(1)
		r.updateReport(func(s *pgcluster.BackupReport) { s.Step = step })
	})
	if err != nil {
		return pgcluster.JobResult{}, errors.Join(errorFromText(r.Status().Problem), err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watchdog sync.WaitGroup
	defer watchdog.Wait()
	defer cancel(nil)
	watchdog.Go(func() {
		poll.Every(ctx, callTimeout, 0, func(ctx context.Context) {
			before := steps.Load()
			if _, err := s.tool.List(ctx, s.repository); errors.Is(err, errTimeout) && steps.Load() == before {
				cancel(errTimeout)
			}
		})
	})
	result, err := r.runJob(ctx, s, g)
	if err != nil && errors.Is(context.Cause(ctx), errTimeout) {
		err = errTimeout
	}
	return result, err
}

func (r *Runner) runJob(ctx context.Context, s source, g Goal) (pgcluster.JobResult, error) {
	switch g.Job.Kind {
	case pgcluster.JobFull, pgcluster.JobIncremental:
		return r.backUp(ctx, s, g)
	case pgcluster.JobTest:
		return r.testRestore(ctx, s, g)
	case pgcluster.JobRestore:
		return r.restore(ctx, s, g)
	}
	return pgcluster.JobResult{}, fmt.Errorf("this xpd release does not support backup jobs of kind %q", g.Job.Kind)
}

// backUp takes a full or incremental backup into the repository of s. It first forces a checkpoint on the primary.
func (r *Runner) backUp(ctx context.Context, s source, g Goal) (pgcluster.JobResult, error) {
	o := backupOptions{repository: s.repository, full: g.Job.Kind == pgcluster.JobFull, clusterConfig: g.Heritage, progress: s.progress}
	if g.Primary != r.Node {
		o.primary = &remotePrimary{id: g.Primary, data: g.PrimaryData, remote: r.Remote, log: r.Logger}
	}
	s.progress("reading the repository")
	if _, err := s.tool.List(ctx, s.repository); err != nil { // This call has a much shorter timeout than the backup.
		return pgcluster.JobResult{}, err
	}
	s.progress("waiting for a checkpoint")
	err := r.withNode(ctx, g.Primary, func(conn *pgx.Conn) error { // pgBackRest rejects a primary without a checkpoint on its current timeline
		_, err := conn.Exec(ctx, "CHECKPOINT")
		return err
	})
	if err != nil {
		return pgcluster.JobResult{}, err
	}
	if t := g.Lineage.Current(); t > 1 { // a repository that is newer than the timeline lacks its history file
		if err := s.tool.Keep(ctx, s.repository, filepath.Join(wal.In(r.Data, r.owner).Path, historyFile(t))); err != nil {
			return pgcluster.JobResult{}, err
		}
	}
	if err := s.tool.Backup(ctx, o); err != nil {
		return pgcluster.JobResult{}, err
	}
	c, err := s.tool.List(ctx, s.repository)
	if err != nil || len(c.backups) == 0 {
		return pgcluster.JobResult{}, errors.Join(errors.New("the backup finished, but was not found in the repository's list of backups"), err)
	}
	b := c.backups[len(c.backups)-1]
	result := pgcluster.JobResult{Backup: b.Name, Bytes: b.Bytes, Oldest: c.backups[0].Ended}
	if b.Damaged {
		return result, fmt.Errorf("backup %s has pages with invalid checksums, so the data on node %s is corrupt: "+
			"run pgctl reclone %[2]s, then pgctl backup create --full", b.Name, r.Node)
	}
	return result, nil
}

// newServer returns a temporary PostgreSQL server, not yet started, that recovers the restored directory data to the plan's target.
func (r *Runner) newServer(data string, plan restorePlan, restored restoreResult, p progress) server {
	return server{
		owner: r.owner, binDir: r.BinDir(), data: data, dir: filepath.Join(r.Folder, "cpy"),
		plan: plan, settings: recoverySettings(plan, restored), progress: p,
	}
}

// clearRestoredCopy removes the directory of a restore job, but only while the node's PostgreSQL runs.
// A restarted xpd with stale Raft state can repeat a finished job. If PostgreSQL is stopped, the
// cluster may be about to install that job's copy.
func (r *Runner) clearRestoredCopy(dir string) error {
	if !r.Report().Running() {
		return fmt.Errorf("PostgreSQL is not running on %s: wait until pgctl status shows the node as healthy, then restore again", r.Node)
	}
	return r.owner.RemoveAll(dir)
}

// restore creates the copy that will replace the cluster's data: a cleanly stopped primary on a new timeline.
func (r *Runner) restore(ctx context.Context, s source, g Goal) (pgcluster.JobResult, error) {
	var result pgcluster.JobResult
	target := g.Job.Target.On(g.Abandoned)
	if target.Timeline == 0 {
		target.Timeline = g.Lineage.Current()
	}
	_ = r.flushWAL(ctx, s, g.Primary) // if this failure makes the target unreachable, the restore reports that
	plan, err := s.planRestore(ctx, target, g.Gaps)
	if err != nil {
		return result, err
	}
	if plan.missingWALWarning() != "" {
		return result, fmt.Errorf("%s. To restore the cluster to that time, use --at", plan.missingWALWarning())
	}
	data := r.Beside(pgcluster.RestoredCopy(g.Job.ID))
	if err := r.clearRestoredCopy(data); err != nil {
		return result, err
	}
	tablespaceDir := filepath.Join(data, "pgsql_tmp.tablespaces") // restored tablespaces go here, so that no live tablespace is overwritten
	restored, err := s.restore(ctx, plan, data, tablespaceDir)
	if err != nil {
		return result, err
	}
	if len(listTablespaces(r.owner, data))+len(listTablespaces(r.owner, r.Data)) > 0 {
		return result, errors.New("a cluster or a backup with tablespaces cannot be restored in place: restore on empty hosts with xpd restore")
	}
	srv := r.newServer(data, plan, restored, s.progress)
	srv.settings["archive_mode"] = "on" // keeps the WAL that the copy writes for the cluster's archiver
	err = srv.recoverAndRun(ctx, func(ctx context.Context) error {
		result.Warning = joinWarnings(srv.invalidDatabasesWarning(ctx), r.revivedOutletsWarning(ctx, srv, g.Primary))
		return errorFromText(srv.incompleteWarning(plan))
	})
	if err != nil {
		return result, err
	}
	result.Backup, result.Bytes = plan.backup.Name, plan.backup.Bytes
	control, err := wal.ReadControl(ctx, r.owner, r.BinDir(), data)
	if err == nil {
		result.Lineage, err = wal.In(data, r.owner).Lineage(control.NewestTimeline())
	}
	return result, err
}

// Clone restores a backup into the directory data for a new standby, and replays the first repository's WAL along the
// timeline history l, up to the last segment. The standby streams the rest, because a standby with a restore_command
// could not promise to stop receiving WAL during a failover. Clone returns [errors.ErrUnsupported] if backups are disabled.
func (r *Runner) Clone(ctx context.Context, data string, l pgcluster.Lineage, p func(step string)) error {
	if r.Goal().Plan == nil {
		return errors.ErrUnsupported
	}
	waitCtx, cancel := context.WithTimeout(ctx, 5*time.Second) // a new node has only just received the plan
	defer cancel()
	_ = poll.Until(waitCtx, tick, func(context.Context) (bool, error) { return r.currentTool() != nil || r.Status().Problem != "", nil })
	s, err := r.source(r.currentTool(), 1, "clone", p)
	if err != nil {
		return err
	}
	plan, err := s.planRestore(ctx, pgcluster.RestoreTarget{Timeline: l.Current()}, nil)
	if err := cmp.Or(err, errorFromText(plan.missingWALWarning())); err != nil {
		return err
	}
	restored, err := s.restore(ctx, plan, data, filepath.Join(data, "pgsql_tmp.tablespaces"))
	if err != nil {
		return err
	}
	if len(listTablespaces(r.owner, data)) > 0 {
		return errors.New("cannot clone a standby from a backup that has tablespaces")
	}
	control, err := wal.ControlData(ctx, r.owner, r.BinDir(), data)
	if err != nil {
		return err
	}
	var size uint64
	_, _ = fmt.Sscan(control["Bytes per WAL segment"], &size) // after an error, size is 0, which is checked below
	last, ok := wal.ParseSegment(plan.lastWAL, max(size, 1))
	if !ok || size == 0 || last.Timeline != l.Current() { // recovery could follow an older timeline past the switch point
		return fmt.Errorf("the backup repository has no WAL of timeline %d yet", l.Current())
	}
	plan.target.Before = max(last.End()-pgcluster.LSN(size), plan.backup.End.LSN)
	srv := r.newServer(data, plan, restored, p)
	srv.settings["recovery_target_action"] = "shutdown"
	if err := srv.recoverAndRun(ctx, nil); err != nil {
		return err
	}
	return r.owner.Remove(filepath.Join(data, "recovery.signal"))
}
