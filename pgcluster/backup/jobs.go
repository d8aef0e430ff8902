package backup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// work carries out the job if it is this node's, for as long as it is. One that was broken off by
// the end of xpd begins again.
func (r *Runner) work(ctx context.Context, g Goal) {
	job := g.Job
	if job == nil || job.Node != r.Node || r.Status().Job == job.ID {
		r.tidy(g)
		return
	}
	if r.opened() == nil && r.Status().Problem == "" {
		return // the keeper is about to open it
	}
	r.tell(func(s *pgcluster.BackupReport) { s.Job, s.Step, s.Result = job.ID, "beginning", nil })
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer cancel()
		_ = poll.Until(ctx, tick, func(context.Context) (bool, error) { // or the job has ended
			now := r.Goal().Job
			return now == nil || now.ID != job.ID, nil
		})
	}()
	result, err := r.carryOut(ctx, g)
	broken := ctx.Err() != nil
	cancel()
	<-ended
	if broken {
		return
	}
	result.Error = text(err)
	r.Logger.InfoContext(ctx, "backup job ended", "kind", job.Kind, "backup", result.Backup, "error", result.Error)
	r.tell(func(s *pgcluster.BackupReport) { s.Step, s.Result = "", &result })
}

// tidy deletes copies that nobody waits for.
func (r *Runner) tidy(g Goal) {
	if g.Primary == "" || g.Job != nil {
		return // the state may be one of long ago, which Raft replays
	}
	left, _ := r.owner.Glob(r.Beside(pgcluster.RestoredCopy(0) + "*")) // the next look finds them
	for _, dir := range slices.DeleteFunc(left, func(dir string) bool { return dir == r.Beside(pgcluster.RestoredCopy(g.Wanted)) }) {
		if r.Report().Running() {
			_ = r.owner.RemoveAll(dir)
		}
	}
}

func (r *Runner) carryOut(ctx context.Context, g Goal) (pgcluster.JobResult, error) {
	s, err := r.source(r.opened(), g.Job.Repository, "job", func(step string) {
		r.tell(func(s *pgcluster.BackupReport) { s.Step = step })
	})
	if err != nil {
		return pgcluster.JobResult{}, errors.Join(problem(r.Status().Problem), err)
	}
	switch g.Job.Kind {
	case pgcluster.JobFull, pgcluster.JobIncremental:
		return r.backUp(ctx, s, g)
	case pgcluster.JobTest:
		return r.test(ctx, s, g)
	case pgcluster.JobRestore:
		return r.restore(ctx, s, g)
	}
	return pgcluster.JobResult{}, fmt.Errorf("this xpd knows no job %q", g.Job.Kind)
}

func (r *Runner) backUp(ctx context.Context, s source, g Goal) (pgcluster.JobResult, error) {
	o := taking{repository: s.repository, full: g.Job.Kind == pgcluster.JobFull, heritage: g.Heritage, progress: s.progress}
	if g.Primary != r.Node {
		o.primary = &remotePrimary{id: g.Primary, data: g.PrimaryData, remote: r.Remote, log: r.Logger}
	}
	s.progress("waiting for a checkpoint")
	err := r.ask(ctx, g.Primary, func(conn *pgx.Conn) error { // pgBackRest refuses a primary that has had none on its timeline
		_, err := conn.Exec(ctx, "CHECKPOINT")
		return err
	})
	if err != nil {
		return pgcluster.JobResult{}, err
	}
	if t := g.Lineage.Current(); t > 1 { // a repository that is younger than the timeline lacks its history
		if err := s.tool.Keep(ctx, filepath.Join(wal.In(r.Data, r.owner).Path, historyFile(t))); err != nil {
			return pgcluster.JobResult{}, err
		}
	}
	if err := s.tool.Backup(ctx, o); err != nil {
		return pgcluster.JobResult{}, err
	}
	c, err := s.tool.List(ctx, s.repository)
	if err != nil || len(c.backups) == 0 {
		return pgcluster.JobResult{}, errors.Join(errors.New("the backup is not listed"), err)
	}
	b := c.backups[len(c.backups)-1]
	result := pgcluster.JobResult{Backup: b.Name, Bytes: b.Bytes, Oldest: c.backups[0].Ended}
	if b.Damaged {
		return result, fmt.Errorf("backup %s has pages with wrong checksums, so the data of %s are damaged: pgctl reclone %[2]s, then pgctl backup now --full", b.Name, r.Node)
	}
	return result, nil
}

func (r *Runner) server(data string, w way, from restored, p progress) server {
	return server{owner: r.owner, binDir: r.BinDir(), data: data, dir: filepath.Join(r.Folder, "cpy"), settings: toward(w, from), progress: p}
}

// restore makes the copy that is to become the cluster's data: a primary on a timeline of its own
// that was shut down cleanly.
func (r *Runner) restore(ctx context.Context, s source, g Goal) (pgcluster.JobResult, error) {
	var result pgcluster.JobResult
	target := g.Job.Target.On(g.Abandoned)
	if target.Timeline == 0 {
		target.Timeline = g.Lineage.Current()
	}
	_ = r.flush(ctx, s, g.Primary) // a target that is not reached for that says so
	w, err := s.find(ctx, target, g.Gaps)
	if err != nil {
		return result, err
	}
	data := r.Beside(pgcluster.RestoredCopy(g.Job.ID))
	if err := r.owner.RemoveAll(data); err != nil {
		return result, err
	}
	spaces := filepath.Join(data, "pgsql_tmp.tablespaces") // so that none that is in use is written to
	from, err := s.restore(ctx, w, data, spaces)
	if err != nil {
		return result, err
	}
	if len(tablespaces(r.owner, data))+len(tablespaces(r.owner, r.Data)) > 0 {
		return result, errors.New("data with tablespaces are not restored in place: restore them on empty hosts, by xpd restore")
	}
	srv := r.server(data, w, from, s.progress)
	srv.settings["archive_mode"] = "on" // what it writes then waits for the cluster's archiver
	if err := srv.with(ctx, func(context.Context) error { return problem(srv.short(w)) }); err != nil {
		return result, err
	}
	result.Backup, result.Bytes = w.backup.Name, w.backup.Bytes
	control, err := wal.ReadControl(ctx, r.owner, r.BinDir(), data)
	if err == nil {
		result.Lineage, err = wal.In(data, r.owner).Lineage(control.Newest())
	}
	return result, err
}

// Clone makes data a standby's that has all but the last segment which a repository has of a
// lineage. It streams the rest: with a command to fetch WAL, a standby could not pledge to get no more.
func (r *Runner) Clone(ctx context.Context, data string, l pgcluster.Lineage, p func(step string)) error {
	if r.Goal().Plan == nil {
		return errors.ErrUnsupported
	}
	opening, cancel := context.WithTimeout(ctx, 5*time.Second) // a new node has only just heard of the plan
	defer cancel()
	_ = poll.Until(opening, tick, func(context.Context) (bool, error) { return r.opened() != nil || r.Status().Problem != "", nil })
	s, err := r.source(r.opened(), 1, "clone", p)
	if err != nil {
		return err
	}
	w, err := s.find(ctx, pgcluster.RestoreTarget{Timeline: l.Current()}, nil)
	if err != nil {
		return err
	}
	from, err := s.restore(ctx, w, data, filepath.Join(data, "pgsql_tmp.tablespaces"))
	if err != nil {
		return err
	}
	if len(tablespaces(r.owner, data)) > 0 {
		return errors.New("the backup has tablespaces")
	}
	control, err := wal.ControlData(ctx, r.owner, r.BinDir(), data)
	if err != nil {
		return err
	}
	var size uint64
	_, _ = fmt.Sscan(control["Bytes per WAL segment"], &size) // without it no name is understood
	last, ok := wal.ParseSegment(w.lastWAL, max(size, 1))
	if !ok || size == 0 || last.Timeline != l.Current() { // it might follow an older one too far
		return fmt.Errorf("the repository has no WAL of timeline %d yet", l.Current())
	}
	w.target.Before = max(last.End()-pgcluster.LSN(size), w.backup.End.LSN)
	srv := r.server(data, w, from, p)
	srv.settings["recovery_target_action"] = "shutdown"
	if err := srv.with(ctx, nil); err != nil {
		return err
	}
	return r.owner.Remove(filepath.Join(data, "recovery.signal"))
}
