package backup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// source is one repository, to restore from.
type source struct {
	tool       tool
	repository int
	where      pgcluster.Repository
	owner      userfs.Owner
	scratch    string // a folder for files that are only looked at
	progress   progress
	anyVersion bool // the copy is no part of this cluster, so that it may be of before an upgrade
}

// way is how a target is reached.
type way struct {
	*series

	backup  pgcluster.Backup
	target  pgcluster.RestoreTarget // with its timeline
	lineage pgcluster.Lineage
	former  error // why it leads to no data of this cluster, or nil
}

// has reports whether the repository holds a file of WAL.
func (s source) has(ctx context.Context, name string) (bool, error) {
	to := filepath.Join(s.scratch, name)
	err := s.tool.Fetch(ctx, s.repository, name, to)
	if errors.Is(err, errNotKept) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, s.owner.RemoveAll(to)
}

func historyFile(t pgcluster.Timeline) string { return fmt.Sprintf("%08X.history", t) }

// newest returns the cluster's timeline: only a primary that was opened archives anything.
func (c *series) newest() pgcluster.Timeline {
	t, _ := wal.ParseTimeline(c.lastWAL[:min(8, len(c.lastWAL))], 16) // there may be no WAL
	return max(t, 1)
}

// find returns the way to a target. One without a timeline is on the newest.
func (s source) find(ctx context.Context, t pgcluster.RestoreTarget, gaps []pgcluster.Gap) (way, error) {
	c, err := s.tool.List(ctx, s.repository)
	if err != nil {
		return way{}, fmt.Errorf("repository %d: %w", s.repository, err)
	}
	of := c.at(t)
	var former error
	if of != c.current() {
		former = fmt.Errorf("that is of PostgreSQL %d, from before the cluster changed its version: "+
			"it can be restored only into a folder (pgctl restore --to), or as a new cluster (xpd restore)", of.backups[0].Major)
	}
	if former != nil && !s.anyVersion {
		return way{}, former
	}
	if t.Timeline == 0 {
		t.Timeline = of.newest()
	}
	w := way{series: of, former: former, target: t}
	if t.Timeline > 1 {
		name := historyFile(t.Timeline)
		if err := s.tool.History(ctx, s.repository, of.archive, name, filepath.Join(s.scratch, name)); err != nil {
			return way{}, fmt.Errorf("timeline %d: %w", t.Timeline, err)
		}
		if w.lineage, err = (wal.Dir{Path: s.scratch, Owner: s.owner}).Lineage(t.Timeline); err != nil {
			return way{}, err
		}
	}
	w.backup, err = of.backups.For(t, w.lineage, pgcluster.GapsOf(s.where, gaps))
	return w, err
}

// errNoRoom is found before anything is written.
var errNoRoom = errors.New("too little room")

// restore puts the files of the way's backup into data, which must not be there.
func (s source) restore(ctx context.Context, w way, data, spaces string) (restored, error) {
	free, err := disk.Free(filepath.Dir(data))
	if need := pgcluster.RoomToRestore(uint64(w.backup.Bytes)); err == nil && free < need { //nolint:gosec // a size
		return restored{}, fmt.Errorf("%w in %s: a copy takes %s, and %s are free", errNoRoom, filepath.Dir(data), words.Size(int64(need)), words.Size(int64(free))) //nolint:gosec // sizes
	}
	if err := s.owner.Mkdir(data); err != nil {
		return restored{}, err
	}
	s.progress("restoring " + w.backup.Name)
	return s.tool.Restore(ctx, restoring{backup: w.backup, data: data, spaces: spaces, progress: s.progress})
}

// tablespaces lists those of a data directory by their numbers.
func tablespaces(owner userfs.Owner, data string) []string {
	entries, _ := owner.ReadDir(filepath.Join(data, "pg_tblspc")) // there may be no data
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// spare refuses to replay into restored data what could make a tablespace that is in use on this
// host: PostgreSQL would write to the very same files.
func spare(owner userfs.Owner, data string, live []string) error {
	known := tablespaces(owner, data)
	if younger := slices.DeleteFunc(slices.Clone(live), func(oid string) bool { return slices.Contains(known, oid) }); len(younger) > 0 {
		return fmt.Errorf("tablespace %s is younger than the backup, and a copy on this host would write into its files: "+
			"restore on a host that is no node, or from a later backup", strings.Join(younger, ", "))
	}
	return nil
}
