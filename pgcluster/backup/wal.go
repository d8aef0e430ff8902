package backup

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// Keep is for what a former primary had not archived.
func (r *Runner) Keep(ctx context.Context, path string) error {
	b := r.opened()
	if b == nil {
		return errOff
	}
	return b.Keep(ctx, path)
}

// waiting returns how many bytes wait for the archiver.
func (r *Runner) waiting() uint64 {
	ready, _ := r.owner.Glob(filepath.Join(r.Data, "pg_wal", "archive_status", "*.ready")) // there may be no data
	if len(ready) == 0 {
		return 0
	}
	all, _ := wal.In(r.Data, r.owner).Segments()
	if len(all) == 0 {
		return 0
	}
	return uint64(len(ready)) * all[0].Size
}

// dropped returns the last gap that the archiver has made, if any.
func (r *Runner) dropped() pgcluster.Gap {
	path := filepath.Join(r.dir, droppedMark)
	f, err := r.owner.Open(path)
	if err != nil {
		return pgcluster.Gap{}
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return pgcluster.Gap{}
	}
	gap := pgcluster.Gap{To: info.ModTime().UTC()}
	text, _ := r.owner.ReadFile(path) // without it nothing is known of the beginning
	if seconds, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
		gap.From = time.Unix(seconds, 0).UTC()
	}
	return gap
}

// sure is how many segments in a row a repository has before those before them count as there:
// the archiver goes on for a moment past one that fails.
const sure = 3

// mend gives a repository what former primaries had not archived when they ended, and this one
// has received: their hosts may never return. It reports whether something is missing for good.
func (r *Runner) mend(ctx context.Context, s source, l pgcluster.Lineage) (gap bool, err error) {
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
		names = append(names, historyFile(t))
	}
	if b, err := c.current().backups.For(pgcluster.RestoreTarget{}, l, nil); err == nil { // else there is nothing to roll forward
		var lacking []string
		if lacking, gap, err = lacks(ctx, s, l, b.End.LSN, local); err != nil {
			return false, err
		}
		names = append(names, lacking...)
	}
	for _, name := range names {
		path := filepath.Join(dir.Path, name)
		f, err := r.owner.Open(path)
		if err != nil {
			gap = gap || !strings.HasSuffix(name, ".history") // it was recycled just now
			continue
		}
		_ = f.Close()
		if err := s.tool.Keep(ctx, path); err != nil {
			return false, err
		}
	}
	return gap, nil
}

// lacks returns the local segments after from, and before a change of timeline, that a repository
// does not have, oldest first; and whether it lacks others.
func lacks(ctx context.Context, s source, l pgcluster.Lineage, from pgcluster.LSN, local []wal.Segment) (names []string, gap bool, err error) {
	size := local[0].Size
	for _, change := range l {
		found := 0
		for n := uint64(change.At) / size; found < sure && n*size > uint64(from); n-- {
			segment := wal.Segment{Timeline: timelineAt(l, pgcluster.LSN(n*size-1)), Number: n - 1, Size: size}
			has, err := s.has(ctx, segment.Name())
			switch {
			case err != nil:
				return nil, false, err
			case has:
				found++
			case slices.Contains(local, segment):
				found, names = 0, append(names, segment.Name())
			default:
				found, gap = sure, true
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

// flush returns once a repository has a commit of this moment. Only at one that is later than its
// target does a restore know that it has arrived.
func (r *Runner) flush(ctx context.Context, s source, primary pgcluster.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	var name string
	err := r.ask(ctx, primary, func(conn *pgx.Conn) error {
		if _, err := conn.Exec(ctx, "SELECT pg_logical_emit_message(true, 'xpd.backup', '')"); err != nil {
			return err
		}
		return conn.QueryRow(ctx, "SELECT pg_walfile_name(pg_switch_wal() - 1)").Scan(&name)
	})
	if err == nil {
		err = poll.Until(ctx, 250*time.Millisecond, func(ctx context.Context) (bool, error) { return s.has(ctx, name) })
	}
	if err != nil {
		return fmt.Errorf("the primary's latest WAL does not reach repository %d: %w", s.repository, err)
	}
	return nil
}
