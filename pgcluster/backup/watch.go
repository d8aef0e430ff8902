package backup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// configurer keeps pgBackRest's configuration up to date with the plan, the credentials and the disk's free space. It
// never accesses a repository, so it cannot hang on one.
type configurer struct {
	r *Runner

	plan             *pgcluster.BackupPlan
	next, nextTool   time.Time
	program, version string
}

func (c *configurer) step(ctx context.Context, g Goal) {
	r := c.r
	if g.System != "" && r.Status().Heritage != nil { // the new cluster has adopted the restored configuration
		if r.owner.RemoveAll(filepath.Join(r.Data, heritageFile)) == nil {
			r.updateReport(func(s *pgcluster.BackupReport) { s.Heritage = nil })
		}
	}
	if g.Plan == c.plan && time.Now().Before(c.next) || g.Plan == nil && c.plan == nil {
		return
	}
	if g.Plan == nil {
		c.plan = nil
		_ = r.owner.RemoveAll(r.dir) // the directory holds credentials, and the next plan recreates it
		r.updateReport(func(s *pgcluster.BackupReport) {
			r.tool, s.Problem, s.Waiting = nil, "", 0
			clear(r.repositories[:])
		})
		return
	}
	if len(r.Report().Disks) == 0 {
		return // the agent has not measured the disks yet
	}
	c.plan, c.next = g.Plan, time.Now().Add(2*time.Second)
	c.configure(ctx, *g.Plan)
}

// configure writes pgBackRest's configuration and the archive script, and reports the state of the WAL queue.
func (c *configurer) configure(ctx context.Context, plan pgcluster.BackupPlan) {
	r := c.r
	waiting := r.queuedWALBytes()
	bound := plan.Bound(walDisk(r.Report()), waiting)
	files, err := r.toolConfig(plan, r.dir)
	var b *backrest
	if err == nil {
		b, err = c.open(ctx, files)
	}
	err = errors.Join(err, files.writeArchiveScript(c.program, bound, callTimeout))
	var found [pgcluster.MaxRepositories]pgcluster.RepositoryReport
	for i, where := range plan.Repositories {
		found[i] = pgcluster.RepositoryReport{Place: where.Place(), Gap: files.readDroppedGap(where)}
	}
	r.updateReport(func(s *pgcluster.BackupReport) {
		for i, now := range found {
			if state := &r.repositories[i]; state.Place != now.Place {
				*state = repositoryState{RepositoryReport: now}
			} else if now.Gap.To.After(state.Gap.To) {
				state.Gap = now.Gap
			}
		}
		if r.tool, s.Problem, s.Tool, s.Waiting, s.Bound = b, errorText(err), c.version, waiting, bound; b != nil {
			s.Kit = kitDigest(b.plan, b.keys, r.Secret)
		}
	})
}

func (c *configurer) open(ctx context.Context, s toolConfig) (*backrest, error) {
	if time.Now().After(c.nextTool) { // pgBackRest may have been upgraded
		var err error
		if c.program, c.version, err = findTool(ctx); err != nil {
			return nil, err
		}
		c.nextTool = time.Now().Add(time.Minute)
	}
	return s.open(c.program, c.version)
}

// watcher checks one repository periodically, after each job, and when this node has become the
// primary. Each repository has its own watcher, so that a repository that hangs does not delay the other.
type watcher struct {
	r          *Runner
	repository int

	next, nextVerify time.Time
	kit              string
	system           string
	backfilled       pgcluster.Timeline
	job              uint64 // the job that was running at the last step
	failed           bool
}

const (
	verifyInterval    = 15 * time.Minute
	verifyPauseFactor = 20 // The pause after a check is at least this many times as long as the check.
)

func (w *watcher) step(ctx context.Context, g Goal) {
	r, b := w.r, w.r.currentTool()
	if b == nil || g.System == "" || w.repository > len(b.plan.Repositories) {
		return
	}
	where, primary := b.plan.Repositories[w.repository-1], g.Primary == r.Node
	if !w.isDue(g, kitDigest(b.plan, b.keys, r.Secret), where) {
		return
	}
	err := checkRepository(ctx, b, w.repository, g, primary && r.Report().SystemID == g.System)
	if err == nil && primary {
		if err = w.backfillWAL(ctx, b, g.Lineage); err == nil {
			err = w.checkArchiveOverrides(ctx)
		}
	}
	if err == nil {
		err = w.verify(ctx, b, primary)
	}
	if ctx.Err() != nil {
		return
	}
	w.failed, w.next = err != nil, time.Now().Add(healthyCheckInterval)
	if err != nil {
		w.next, w.nextVerify = time.Now().Add(failedCheckInterval), time.Time{}
	}
	r.updateRepository(where, func(s *repositoryState) {
		if s.Usable = err == nil; s.Usable {
			s.system = g.System
		}
		if !errors.Is(err, errNotUpgraded) {
			s.problem = errorText(err)
		}
	})
}

// isDue reports whether to check the repository now.
func (w *watcher) isDue(g Goal, kit string, where pgcluster.Repository) bool {
	state, primary := w.r.repositoryState(where), g.Primary == w.r.Node
	if kit != w.kit || g.System != w.system || (state.system == "" && !w.failed) { // The repository or the data may have changed.
		w.kit, w.system, w.backfilled, w.next, w.nextVerify = kit, g.System, 0, time.Time{}, time.Time{}
	}
	var job uint64
	if g.Job != nil && g.Job.Repository == w.repository {
		job = g.Job.ID
	}
	if jobEnded := w.job != 0 && job != w.job; primary && (jobEnded || (w.backfilled != g.Lineage.Current() && !w.failed)) {
		w.next, w.nextVerify = time.Time{}, time.Time{}
	}
	w.job = job
	return !time.Now().Before(w.next) || (state.verifyWanted && !w.failed)
}

// verify checks that the WAL archive is continuous. The primary does so regularly, and any node on request.
func (w *watcher) verify(ctx context.Context, b *backrest, primary bool) error {
	where := b.plan.Repositories[w.repository-1]
	if !w.r.repositoryState(where).verifyWanted && (!primary || time.Now().Before(w.nextVerify)) {
		return nil
	}
	w.r.updateRepository(where, func(s *repositoryState) { s.verifyWanted = false })
	started := time.Now()
	s, err := w.r.source(b, w.repository, "verify-"+strconv.Itoa(w.repository), nil)
	if err != nil {
		return err
	}
	c, err := s.tool.List(ctx, w.repository)
	if err == nil {
		_, err = w.r.verifyRepository(ctx, s, c, started)
	}
	if err != nil {
		return fmt.Errorf("check the WAL archive in %s: %w", where, err)
	}
	w.nextVerify = time.Now().Add(max(verifyInterval, verifyPauseFactor*time.Since(started)))
	return nil
}

func (w *watcher) backfillWAL(ctx context.Context, b *backrest, l pgcluster.Lineage) error {
	if w.backfilled == l.Current() {
		return nil
	}
	s, err := w.r.source(b, w.repository, "mend-"+strconv.Itoa(w.repository), nil)
	if err != nil {
		return err
	}
	gap, err := w.r.backfillWAL(ctx, s, l)
	if err != nil {
		return fmt.Errorf("archive the WAL of former primaries: %w", err)
	}
	if gap {
		w.r.updateRepository(s.where, func(s *repositoryState) { s.Gap = pgcluster.Gap{To: time.Now().UTC(), Only: s.Place} })
	}
	w.backfilled = l.Current()
	return nil
}

// checkArchiveOverrides returns an error if ALTER SYSTEM has overridden an archiving setting.
func (w *watcher) checkArchiveOverrides(ctx context.Context) error {
	var other string
	_ = w.r.withNode(ctx, w.r.Node, func(conn *pgx.Conn) error { // other checks detect a server that does not respond
		return conn.QueryRow(ctx, `SELECT name FROM pg_file_settings WHERE name IN ('archive_mode', 'archive_command', 'archive_library')
			AND sourcefile LIKE '%/postgresql.auto.conf'`).Scan(&other)
	})
	if other != "" {
		return fmt.Errorf("ALTER SYSTEM has set %[1]s, which keeps WAL from the repository: ALTER SYSTEM RESET %[1]s", other)
	}
	return nil
}
