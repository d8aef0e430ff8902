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

// repositoryState is what a node knows about one repository of the plan.
type repositoryState struct {
	pgcluster.RepositoryReport

	problem      string            // why the node cannot use the repository
	system       string            // the system identifier of the cluster that the repository belongs to
	verified     pgcluster.Catalog // the result of the last check of the WAL archive
	verifyWanted bool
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
		if state.Place == "" {
			continue
		}
		out.Repositories[i] = state.RepositoryReport
		out.Repositories[i].Usable = state.Usable && r.report.Problem == ""
		out.Problem = cmp.Or(out.Problem, state.problem)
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
func (r *Runner) updateRepository(where pgcluster.Repository, change func(*repositoryState)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.repositories {
		if r.repositories[i].Place == where.Place() {
			change(&r.repositories[i])
		}
	}
}

func (r *Runner) repositoryState(where pgcluster.Repository) (state repositoryState) {
	r.updateRepository(where, func(s *repositoryState) { state = *s })
	return state
}

// verifyRepository checks the WAL archive for the backups that were listed after started, and reports the result to the cluster.
func (r *Runner) verifyRepository(ctx context.Context, s source, c contents, started time.Time) (pgcluster.Catalog, error) {
	verified, err := s.verifyArchive(ctx, c, r.Goal().Abandoned)
	if err != nil {
		return nil, err
	}
	r.updateRepository(s.where, func(state *repositoryState) {
		if started.After(state.Check.At) {
			state.verified, state.Check = verified, verified.SummarizeCheck(s.where, started.UTC())
		}
	})
	return verified, nil
}

// List returns the backups in a repository, each with the WAL that it lacks. If the WAL archive is
// too large to check at once, List uses a recent check, and starts another one in the background.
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
	quick, cancel := context.WithTimeout(ctx, listVerifyTimeout)
	defer cancel()
	verified, err := r.verifyRepository(quick, s, c, started)
	if err == nil || quick.Err() == nil {
		return verified, err
	}
	r.updateRepository(s.where, func(state *repositoryState) { state.verifyWanted = true })
	state := r.repositoryState(s.where)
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
