package backup

import (
	"context"
	"errors"
	"fmt"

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

func (r *Runner) fetchFromRepository(ctx context.Context, tool *backrest, repository int, l pgcluster.Lineage, from pgcluster.LSN) (fetched int, err error) {
	s, err := r.source(tool, repository, "fetch", func(string) {})
	if err != nil {
		return 0, err
	}
	c, err := tool.List(ctx, repository)
	if err != nil {
		return 0, err
	}
	archive, err := s.openArchive(ctx, c.current(), l)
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
