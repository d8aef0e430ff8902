package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// repositoryState is a node's view of one repository of the backup plan.
type repositoryState struct {
	pgcluster.RepositoryReport

	problem         string            // why the node cannot use the repository
	overridden      bool              // ALTER SYSTEM has overridden an archiving setting
	system          string            // the system identifier of the cluster that the repository belongs to
	verified        pgcluster.Catalog // the result of the last check of the WAL archive
	verifyRequested bool              // List has requested a background check of the WAL archive
}

const (
	listVerifyTimeout = 20 * time.Second // for the check of the WAL archive while a user waits
	maxCheckAge       = time.Hour        // the maximum age of a background check that List may use instead
)

// Status returns the node's report to the cluster.
func (r *Runner) Status() pgcluster.BackupReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := r.report
	out.System = r.repositories[0].system
	for i, state := range r.repositories {
		if state.Place == "" { // Place is the repository's location, and is empty if the plan has no repository at this index.
			continue
		}
		out.Repositories[i] = state.RepositoryReport
		out.Repositories[i].Usable = state.Usable && r.report.Problem == ""
		out.Problem, out.Overridden = cmp.Or(out.Problem, state.problem), out.Overridden || state.overridden
		if state.Gap.To.After(out.Gap.To) {
			out.Gap = state.Gap
		}
		if state.system != out.System {
			out.System = ""
		}
	}
	return out
}

// updateRepository changes the state of a repository, unless the plan no longer has the repository.
func (r *Runner) updateRepository(repo pgcluster.Repository, change func(*repositoryState)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.repositories {
		if r.repositories[i].Place == repo.Place() {
			change(&r.repositories[i])
		}
	}
}

func (r *Runner) repositoryState(repo pgcluster.Repository) (state repositoryState) {
	r.updateRepository(repo, func(s *repositoryState) { state = *s })
	return state
}

// verifyRepository checks the WAL archive for the backups in c, which were listed at started. It adds the result to the node's report.
func (r *Runner) verifyRepository(ctx context.Context, s source, c contents, started time.Time) (pgcluster.Catalog, error) {
	verified, err := s.verifyArchive(ctx, c, r.Goal().Abandoned)
	if err != nil {
		return nil, err
	}
	r.updateRepository(s.repo, func(state *repositoryState) {
		if started.After(state.Check.At) {
			state.verified, state.Check = verified, verified.SummarizeCheck(s.repo, started.UTC())
		}
	})
	return verified, nil
}

// List returns the backups in a repository, each with the first WAL file that is missing after its start. If the WAL
// archive is too large to check quickly, List uses a recent check, and starts another check in the background.
func (r *Runner) List(ctx context.Context, repository int) (pgcluster.Catalog, error) {
	s, err := r.source(r.currentTool(), repository, "list-"+strconv.Itoa(repository), nil)
	if err != nil {
		return nil, errors.Join(err, errorFromText(r.Status().Problem))
	}
	started := time.Now()
	c, err := s.tool.List(ctx, repository)
	if err != nil {
		return nil, err
	}
	verifyCtx, cancel := context.WithTimeout(ctx, listVerifyTimeout)
	defer cancel()
	verified, err := r.verifyRepository(verifyCtx, s, c, started)
	if err == nil || verifyCtx.Err() == nil {
		return verified, err
	}
	r.updateRepository(s.repo, func(state *repositoryState) { state.verifyRequested = true })
	state := r.repositoryState(s.repo)
	if time.Since(state.Check.At) > maxCheckAge {
		return nil, errors.New("the check of the WAL archive is still running: try again in a few minutes")
	}
	for i, b := range c.backups {
		if j := slices.IndexFunc(state.verified, func(v pgcluster.Backup) bool { return v.Name == b.Name }); j >= 0 {
			c.backups[i].Missing = state.verified[j].Missing
		}
	}
	return c.backups, nil
}

// LastRestorable returns the latest time that the WAL in a repository can restore, along the cluster's timeline history. The result
// is zero if no backup is on that history.
func (r *Runner) LastRestorable(ctx context.Context, repository int) (time.Time, error) {
	s, err := r.source(r.currentTool(), repository, "list-"+strconv.Itoa(repository), nil)
	if err != nil {
		return time.Time{}, err
	}
	c, err := s.tool.List(ctx, repository)
	if err != nil {
		return time.Time{}, err
	}
	archive, err := s.openArchive(ctx, c.current(), s.live.Lineage)
	if err != nil {
		return time.Time{}, err
	}
	for _, b := range slices.Backward(c.current().backups) {
		if s.live.Lineage.Holds(b.End) {
			return archive.findLastRestorableTime(ctx, b, archive.segment(archive.last).End()), ctx.Err()
		}
	}
	return time.Time{}, nil
}
