package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// configurer keeps pgBackRest's configuration up to date with the plan, the credentials and the disk's free space. It
// never accesses a repository, so it cannot hang on one.
type configurer struct {
	r *Runner

	plan                   *pgcluster.BackupPlan // the plan of the last run of configure
	next, nextVersionCheck time.Time             // when to configure again, and when to check pgBackRest's version again
	program, version       string                // pgBackRest's path and version
}

// step rewrites the configuration when the plan changes, and otherwise every two seconds. If backups have been disabled, it deletes
// the configuration. It also deletes clusterConfigFile once the new cluster has adopted that file.
func (c *configurer) step(ctx context.Context, g Goal) {
	r := c.r
	if g.System != "" && r.Status().Heritage != nil { // the new cluster has adopted the restored configuration
		if r.owner.RemoveAll(filepath.Join(r.Data, clusterConfigFile)) == nil {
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
	queuedBytes := r.queuedWALBytes()
	queueLimit := plan.Bound(walDisk(r.Report()), queuedBytes)
	files, err := r.toolConfig(plan, r.dir)
	var b *backrest
	if err == nil {
		b, err = c.open(ctx, files)
	}
	err = errors.Join(err, files.writeArchiveScript(c.program, queueLimit, callTimeout))
	var found [pgcluster.MaxRepositories]pgcluster.RepositoryReport
	for i, repo := range plan.Repositories {
		found[i] = pgcluster.RepositoryReport{Place: repo.Place(), Gap: files.readDroppedGap(repo)}
	}
	r.updateReport(func(s *pgcluster.BackupReport) {
		for i, current := range found {
			if state := &r.repositories[i]; state.Place != current.Place {
				*state = repositoryState{RepositoryReport: current}
			} else if current.Gap.To.After(state.Gap.To) {
				state.Gap = current.Gap
			}
		}
		if r.tool, s.Problem, s.Tool, s.Waiting, s.Bound = b, errorText(err), c.version, queuedBytes, queueLimit; b != nil {
			s.Kit = bundleDigest(b.plan, b.creds, r.Secret)
		}
	})
}

func (c *configurer) open(ctx context.Context, s toolConfig) (*backrest, error) {
	if time.Now().After(c.nextVersionCheck) { // pgBackRest may have been upgraded
		var err error
		if c.program, c.version, err = findTool(ctx); err != nil {
			return nil, err
		}
		c.nextVersionCheck = time.Now().Add(time.Minute)
	}
	return s.open(c.program, c.version)
}

// watcher checks one repository periodically, after each job, and when this node has become the
// primary. Each repository has its own watcher, so that a repository that hangs does not delay the other.
type watcher struct {
	r          *Runner
	repository int

	next, nextVerify time.Time          // when to check the repository again, and when to verify its WAL archive again
	digest           string             // the digest of the repositories and credentials at the last step
	system           string             // the cluster's system identifier at the last step
	backfilled       pgcluster.Timeline // the timeline up to which the WAL of former primaries has been archived
	job              uint64             // the job that was running at the last step
	failed           bool               // the last check failed

	damaged pgcluster.DamagedWAL // the cluster's last damaged WAL file at the last step
}

const (
	verifyInterval    = 15 * time.Minute
	verifyPauseFactor = 20 // The pause after a check is at least this many times as long as the check.
)

// step checks the repository if a check is due, and records the result for the node's report. On the primary, it also archives the
// WAL that former primaries left unarchived.
func (w *watcher) step(ctx context.Context, g Goal) {
	r, b := w.r, w.r.currentTool()
	if b == nil || g.System == "" || w.repository > len(b.plan.Repositories) {
		return
	}
	repo, primary := b.plan.Repositories[w.repository-1], g.Primary == r.Node
	override := w.checkArchiveOverrides() // On a standby, an override only makes the node unfit to be primary.
	if (override != nil) != r.repositoryState(repo).overridden {
		r.updateRepository(repo, func(s *repositoryState) { s.overridden = override != nil })
		w.next = time.Time{}
	}
	if !w.isDue(g, bundleDigest(b.plan, b.creds, r.Secret), repo) {
		return
	}
	newest, err := checkRepository(ctx, b, w.repository, g, primary && r.Report().SystemID == g.System)
	if err == nil && primary {
		err = cmp.Or(w.backfillWAL(ctx, b, g.Lineage), override)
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
	r.updateRepository(repo, func(s *repositoryState) {
		if s.Usable = err == nil; s.Usable {
			s.system, s.Timeline = g.System, newest
		}
		if !errors.Is(err, errNotUpgraded) {
			s.problem = errorText(err)
		}
	})
}

// isDue reports whether to check the repository now. The argument digest identifies the current repositories and credentials,
// and a change makes the check due. isDue records the current state in w, to detect changes at the next call.
func (w *watcher) isDue(g Goal, digest string, repo pgcluster.Repository) bool {
	state, primary := w.r.repositoryState(repo), g.Primary == w.r.Node
	if digest != w.digest || g.System != w.system || (state.system == "" && !w.failed) { // The repository or the data may have changed.
		w.digest, w.system, w.backfilled, w.next, w.nextVerify = digest, g.System, 0, time.Time{}, time.Time{}
	}
	var job uint64
	if g.Job != nil && g.Job.Repository == w.repository {
		job = g.Job.ID
	}
	if jobEnded := w.job != 0 && job != w.job; primary && (jobEnded || (w.backfilled != g.Lineage.Current() && !w.failed)) {
		w.next, w.nextVerify = time.Time{}, time.Time{}
	}
	if n := len(g.Damaged); n > 0 && g.Damaged[n-1] != w.damaged { // The last check may have started before the damage was known.
		w.damaged, w.next, w.nextVerify = g.Damaged[n-1], time.Time{}, time.Time{}
	}
	w.job = job
	return !time.Now().Before(w.next) || (state.verifyRequested && !w.failed)
}

// verify checks that the WAL archive is continuous. The primary (primary is true) does so regularly, and any node on request.
func (w *watcher) verify(ctx context.Context, b *backrest, primary bool) error {
	repo := b.plan.Repositories[w.repository-1]
	if !w.r.repositoryState(repo).verifyRequested && (!primary || time.Now().Before(w.nextVerify)) {
		return nil
	}
	w.r.updateRepository(repo, func(s *repositoryState) { s.verifyRequested = false })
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
		return fmt.Errorf("cannot check the WAL archive in %s: %w", repo, err)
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
		return fmt.Errorf("cannot archive the WAL of former primaries: %w", err)
	}
	if gap {
		w.r.updateRepository(s.repo, func(s *repositoryState) { s.Gap = pgcluster.Gap{To: time.Now().UTC(), Only: s.Place} })
	}
	w.backfilled = l.Current()
	return nil
}

// checkArchiveOverrides returns an error if ALTER SYSTEM has overridden an archiving setting.
func (w *watcher) checkArchiveOverrides() error {
	content, _ := w.r.owner.ReadFile(filepath.Join(w.r.Data, "postgresql.auto.conf")) // The data directory may not exist.
	for line := range strings.Lines(string(content)) {
		name, _, _ := strings.Cut(line, "=")
		if name = strings.ToLower(strings.TrimSpace(name)); name == "archive_mode" || name == "archive_command" || name == "archive_library" {
			return fmt.Errorf("ALTER SYSTEM has overridden %s, so WAL is not archived to the repository: run ALTER SYSTEM RESET %[1]s", name)
		}
	}
	return nil
}
