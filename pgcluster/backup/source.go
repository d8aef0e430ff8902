package backup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// source is a handle for restoring from one repository.
type source struct {
	tool       tool
	repository int
	where      pgcluster.Repository
	owner      userfs.Owner
	scratch    string // a directory for temporary files
	progress   progress
	anyVersion bool // allows backups from before an upgrade, for a copy that does not join this cluster

	searchDeadline time.Time // when planRestore pauses the search for a restore point; zero for no deadline
}

// restorePlan holds the backup and the WAL with which a restore reaches its target.
type restorePlan struct {
	*series

	backup     pgcluster.Backup
	target     pgcluster.RestoreTarget // with its timeline resolved
	lineage    pgcluster.Lineage
	wal        *walArchive
	versionErr error // set if the backup is from before a change of the major version
}

// hasWAL reports whether the repository has a WAL file.
func (s source) hasWAL(ctx context.Context, name string) (bool, error) {
	to := filepath.Join(s.scratch, name)
	err := s.tool.Fetch(ctx, s.repository, name, to)
	if errors.Is(err, errNotArchived) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, s.owner.RemoveAll(to)
}

func historyFile(t pgcluster.Timeline) string { return fmt.Sprintf("%08X.history", t) }

// newestTimeline returns the timeline of the last archived segment. That is the cluster's timeline, because only an
// open primary archives WAL.
func (c *series) newestTimeline() pgcluster.Timeline {
	t, _ := wal.ParseTimeline(c.lastWAL[:min(8, len(c.lastWAL))], 16) // there may be no WAL
	return max(t, 1)
}

// planRestore returns the plan for restoring to a target. A target without a timeline uses the newest timeline.
func (s source) planRestore(ctx context.Context, t pgcluster.RestoreTarget, gaps []pgcluster.Gap) (restorePlan, error) {
	c, err := s.tool.List(ctx, s.repository)
	if err != nil {
		return restorePlan{}, fmt.Errorf("repository %d: %w", s.repository, err)
	}
	of := c.seriesFor(t)
	var former error
	if of != c.current() {
		former = fmt.Errorf("that is of PostgreSQL %d, from before the cluster changed its version: "+
			"it can be restored only into a folder (pgctl restore --to), or as a new cluster (xpd restore)", of.backups[0].Major)
	}
	if former != nil && !s.anyVersion {
		return restorePlan{}, former
	}
	if t.Timeline == 0 {
		t.Timeline = of.newestTimeline()
	}
	w := restorePlan{series: of, versionErr: former, target: t}
	if w.lineage, err = s.readLineage(ctx, of, t.Timeline); err != nil {
		return restorePlan{}, err
	}
	if w.wal, err = s.openArchive(ctx, of, w.lineage); err != nil {
		return restorePlan{}, fmt.Errorf("list the WAL archive of repository %d: %w", s.repository, err)
	}
	if t.Name != "" && t.Before == 0 {
		if err := w.wal.findRestorePoint(ctx, &w.target, s.searchDeadline); err != nil {
			return w, err
		}
	}
	w.backup, err = w.chooseBackup(ctx, pgcluster.GapsOf(s.where, gaps))
	return w, err
}

// chooseBackup returns the newest backup from which the WAL in the repository leads to the target.
func (w restorePlan) chooseBackup(ctx context.Context, gaps []pgcluster.Gap) (pgcluster.Backup, error) {
	backups, v := slices.Clone(w.backups), verifier{archive: w.wal}
	for verified := ""; ; {
		b, err := backups.For(w.target, w.lineage, gaps)
		if err != nil {
			return b, err
		}
		if end := w.wal.segment(w.wal.last).End(); w.target.Before >= end {
			return b, fmt.Errorf("cannot restore to %s: the archived WAL of timeline %d ends at %s", w.target, w.target.Timeline, end)
		}
		if b.Name == verified {
			return b, nil
		}
		i := slices.IndexFunc(backups, func(x pgcluster.Backup) bool { return x.Name == b.Name })
		if backups[i].Missing, err = v.findMissing(ctx, b); err != nil {
			return b, fmt.Errorf("check the WAL archive: %w", err)
		}
		verified = b.Name
	}
}

// endsEarly returns a warning if a restore of the latest state ends at a missing WAL file.
func (w restorePlan) endsEarly() string {
	if m := w.backup.Missing; m.File != "" && w.target.IsLatest() {
		return fmt.Sprintf("the repository lacks WAL file %s, so recovery ends at %s and later commits are not restored", m.File, pgcluster.Moment(m.After))
	}
	return ""
}

// errNoSpace means that the restored copy would not fit. It is returned before anything is written.
var errNoSpace = errors.New("too little room")

// restore restores the files of the plan's backup into the directory data, which must not exist yet.
func (s source) restore(ctx context.Context, w restorePlan, data, spaces string) (restoreResult, error) {
	free, err := disk.Free(filepath.Dir(data))
	if need := pgcluster.RoomToRestore(uint64(w.backup.Bytes)); err == nil && free < need { //nolint:gosec // a size is never negative
		return restoreResult{}, fmt.Errorf("%w in %s: a copy takes %s, and %s are free", errNoSpace, filepath.Dir(data), words.Size(int64(need)), words.Size(int64(free))) //nolint:gosec // sizes fit in int64
	}
	if err := s.owner.Mkdir(data); err != nil {
		return restoreResult{}, err
	}
	s.progress("restoring " + w.backup.Name)
	out, err := s.tool.Restore(ctx, restoreOptions{backup: w.backup, data: data, tablespaceDir: spaces, progress: s.progress})
	if err == nil && !w.target.At.IsZero() {
		s.progress("locating the target in the WAL")
		// The search can fail on a damaged segment that recovery does not need. The time then remains the target.
		out.stop, _ = w.wal.findEarlierStop(ctx, w.backup, w.target.At)
	}
	return out, err
}

// listTablespaces returns the OIDs of the tablespaces in a data directory.
func listTablespaces(owner userfs.Owner, data string) []string {
	entries, _ := owner.ReadDir(filepath.Join(data, "pg_tblspc")) // the data directory may not exist
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// checkLiveTablespaces returns an error if a tablespace that is in use on this host is newer than the backup. Replay
// would create that tablespace at its original path, and overwrite the live files.
func checkLiveTablespaces(owner userfs.Owner, data string, live []string) error {
	known := listTablespaces(owner, data)
	if younger := slices.DeleteFunc(slices.Clone(live), func(oid string) bool { return slices.Contains(known, oid) }); len(younger) > 0 {
		return fmt.Errorf("tablespace %s is younger than the backup, and a copy on this host would write into its files: "+
			"restore on a host that is no node, or from a later backup", strings.Join(younger, ", "))
	}
	return nil
}
