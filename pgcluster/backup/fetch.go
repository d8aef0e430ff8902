package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// maxFetchedBytes limits the WAL that one call of FetchWAL puts on the disk ahead of the replay.
const maxFetchedBytes = 256 << 20

// FetchWAL copies archived WAL of the timeline history l into pg_wal of the local standby, starting at the position from. It
// uses the first repository that has such WAL, and returns the number of copied segments. It returns [errors.ErrUnsupported] if
// backups are disabled.
func (r *Runner) FetchWAL(ctx context.Context, l pgcluster.Lineage, from pgcluster.LSN) (int, error) {
	if r.Goal().Plan == nil {
		return 0, fmt.Errorf("backups are disabled: %w", errors.ErrUnsupported)
	}
	tool := r.currentTool()
	if tool == nil {
		return 0, errNoRepository
	}
	var errs []error
	for i := range tool.plan.Repositories {
		n, err := r.fetchFromRepository(ctx, tool, i+1, l, from)
		if n > 0 {
			return n, nil
		}
		errs = append(errs, err)
	}
	return 0, errors.Join(errs...)
}

// openCurrentArchive returns the WAL of the cluster's current data in a repository, along the timeline history l.
func (r *Runner) openCurrentArchive(ctx context.Context, tool *backrest, repository int, l pgcluster.Lineage) (*walArchive, error) {
	s, err := r.source(tool, repository, "fetch", func(string) {})
	if err != nil {
		return nil, err
	}
	c, err := tool.List(ctx, repository)
	if err != nil {
		return nil, err
	}
	if c.system != s.live.System {
		return nil, errors.New("the repository has the WAL of another cluster, or of another major version")
	}
	return s.openArchive(ctx, c.current(), l)
}

func (r *Runner) fetchFromRepository(ctx context.Context, tool *backrest, repository int, l pgcluster.Lineage, from pgcluster.LSN) (fetched int, err error) {
	archive, err := r.openCurrentArchive(ctx, tool, repository, l)
	if err != nil {
		return 0, err
	}
	for n := archive.numberOf(from); n <= archive.numberOf(from+maxFetchedBytes); n++ {
		content, err := archive.readSegment(ctx, n)
		if err != nil || content == nil {
			return fetched, err
		}
		if err := wal.In(r.Data, r.owner).Install(archive.segment(n), content); err != nil {
			return fetched, err
		}
		fetched++
	}
	return fetched, nil
}

// openTimeout limits how long a promotion waits for a repository that may have been lost together with the primary.
const openTimeout = 10 * time.Second

// FetchNewerWAL copies all archived WAL of the timeline history l after the position from into pg_wal of the local standby. It lists
// the repositories once, so it ends even if a primary still archives. After each segment, it calls copied with the end of that
// segment and the end of the archived WAL, and stops if copied returns an error. The error also names each unreadable repository.
func (r *Runner) FetchNewerWAL(ctx context.Context, l pgcluster.Lineage, from pgcluster.LSN, copied func(upTo, end pgcluster.LSN) error) error {
	archives, listErr := r.openArchives(ctx, l)
	if len(archives) == 0 {
		return summarizeError(listErr)
	}
	longest := slices.MaxFunc(archives, func(a, b *walArchive) int { return cmp.Compare(a.last, b.last) })
	for n := longest.numberOf(from); n <= longest.last; n++ {
		segment := longest.segment(n)
		content, err := readFromAny(ctx, archives, n)
		if err == nil {
			err = wal.In(r.Data, r.owner).Install(segment, content)
		}
		if err == nil {
			err = copied(segment.End(), longest.segment(longest.last).End())
		}
		if err != nil {
			return summarizeError(fmt.Errorf("the replay ended at WAL file %s: %w", segment.Name(), err))
		}
	}
	return summarizeError(listErr)
}

func summarizeError(err error) error { return errorFromText(errorText(err)) }

// openArchives returns the WAL of each repository that responds in time, and the errors of the others.
func (r *Runner) openArchives(ctx context.Context, l pgcluster.Lineage) ([]*walArchive, error) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	var tool *backrest
	_ = poll.Until(ctx, tick, func(context.Context) (bool, error) { // An xpd that has just started has yet to configure pgBackRest.
		tool = r.currentTool()
		return tool != nil || r.Status().Problem != "" || r.Goal().Plan == nil, nil
	})
	if tool == nil {
		return nil, cmp.Or(errorFromText(r.Status().Problem), errNoRepository)
	}
	archives, errs := make([]*walArchive, len(tool.plan.Repositories)), make([]error, len(tool.plan.Repositories))
	var workers sync.WaitGroup
	for i, repository := range tool.plan.Repositories {
		workers.Go(func() {
			var err error
			if archives[i], err = r.openCurrentArchive(ctx, tool, i+1, l); err != nil {
				errs[i] = fmt.Errorf("cannot read %s: %w", repository, cmp.Or(ctx.Err(), err))
			}
		})
	}
	workers.Wait()
	return slices.DeleteFunc(archives, func(a *walArchive) bool { return a == nil }), errors.Join(errs...)
}

// readFromAny returns a segment from the first archive that has an intact copy.
func readFromAny(ctx context.Context, archives []*walArchive, number uint64) ([]byte, error) {
	var errs []error
	for _, a := range archives {
		content, err := a.readSegment(ctx, number)
		if content != nil {
			return content, nil
		}
		errs = append(errs, cmp.Or(err, errNotArchived))
	}
	return nil, errors.Join(errs...)
}
