package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// Keep archives a WAL file to all repositories. The agent calls it for WAL that a former primary did not archive.
func (r *Runner) Keep(ctx context.Context, path string) error {
	b := r.currentTool()
	if b == nil {
		return errNoRepository
	}
	errs := make([]error, len(b.plan.Repositories))
	var workers sync.WaitGroup
	for i := range errs {
		workers.Go(func() { errs[i] = b.Keep(ctx, i+1, path) })
	}
	workers.Wait()
	return errors.Join(errs...)
}

// queuedWALBytes returns the size of the WAL that is waiting to be archived.
func (r *Runner) queuedWALBytes() uint64 {
	ready, _ := r.owner.Glob(filepath.Join(r.Data, "pg_wal", "archive_status", "*.ready")) // the data directory may not exist
	if len(ready) == 0 {
		return 0
	}
	segments, _ := wal.In(r.Data, r.owner).Segments()
	if len(segments) == 0 {
		return 0
	}
	return uint64(len(ready)) * segments[0].Size
}

// consecutiveSegments is how many consecutive segments a repository must have before the earlier segments are assumed
// to be archived too. One is not enough, because the archiver briefly continues past a failed segment.
const consecutiveSegments = 3

// backfillWAL archives the WAL that former primaries failed to archive and that this node has received, because their
// hosts may never return. The result gap is true if some WAL is permanently missing.
func (r *Runner) backfillWAL(ctx context.Context, s source, l pgcluster.Lineage) (gap bool, err error) {
	c, err := s.tool.List(ctx, s.repository)
	if err != nil {
		return false, err
	}
	dir := wal.In(r.Data, r.owner)
	local, err := dir.Segments()
	if err != nil || len(local) == 0 {
		return false, err
	}
	var names []string
	for t := pgcluster.Timeline(2); t <= l.Current(); t++ {
		if !dir.IsPlaceholder(historyFile(t)) { // The other site may archive a real timeline with this number.
			names = append(names, historyFile(t))
		}
	}
	if b, err := c.current().backups.For(pgcluster.RestoreTarget{}, l, nil); err == nil { // without a backup, no segments are needed
		var unarchived []string
		if unarchived, gap, err = findUnarchived(ctx, s, l, b.End.LSN, local); err != nil {
			return false, err
		}
		names = append(names, unarchived...)
	}
	for _, name := range names {
		path := filepath.Join(dir.Path, name)
		f, err := r.owner.Open(path)
		if err != nil {
			gap = gap || !strings.HasSuffix(name, ".history") // the segment was just recycled
			continue
		}
		_ = f.Close()
		if err := s.tool.Keep(ctx, s.repository, path); err != nil {
			return false, err
		}
	}
	return gap, nil
}

// findUnarchived checks the segments after the LSN from that precede a switch in the timeline history l. It returns the names of the
// unarchived local segments, oldest first. The result gap is true if a segment is neither in the repository nor on this node.
func findUnarchived(ctx context.Context, s source, l pgcluster.Lineage, from pgcluster.LSN, local []wal.Segment) (names []string, gap bool, err error) {
	size := local[0].Size
	for _, change := range l {
		found := 0
		for n := uint64(change.At) / size; found < consecutiveSegments && n*size > uint64(from); n-- {
			segment := wal.Segment{Timeline: timelineAt(l, pgcluster.LSN(n*size-1)), Number: n - 1, Size: size}
			has, err := s.hasWAL(ctx, segment.Name())
			switch {
			case err != nil:
				return nil, false, err
			case has:
				found++
			case slices.Contains(local, segment):
				found, names = 0, append(names, segment.Name())
			default:
				found, gap = consecutiveSegments, true
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), gap, nil
}

func timelineAt(l pgcluster.Lineage, at pgcluster.LSN) pgcluster.Timeline {
	for _, change := range l {
		if at < change.At {
			return change.Parent
		}
	}
	return l.Current()
}

const flushTimeout = time.Minute

// flushWAL writes a commit on the primary and waits until the repository has it. Recovery recognizes that it has
// reached a target time only when it sees a later commit.
func (r *Runner) flushWAL(ctx context.Context, s source, primary pgcluster.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	var name string
	err := r.withNode(ctx, primary, func(conn *pgx.Conn) error {
		var mode string
		if err := conn.QueryRow(ctx, "SHOW archive_mode").Scan(&mode); err != nil || mode == "off" {
			return cmp.Or(err, errors.New("WAL archiving is off on the primary, so its latest changes cannot be restored: run pgctl doctor"))
		}
		if _, err := conn.Exec(ctx, "SELECT pg_logical_emit_message(true, 'xpd.backup', '')"); err != nil {
			return err
		}
		return conn.QueryRow(ctx, "SELECT pg_walfile_name(pg_switch_wal() - 1)").Scan(&name)
	})
	if err == nil {
		err = poll.Until(ctx, 250*time.Millisecond, func(ctx context.Context) (bool, error) { return s.hasWAL(ctx, name) })
	}
	if err != nil {
		return fmt.Errorf("cannot archive the primary's latest WAL to repository %d: %w", s.repository, err)
	}
	return nil
}
