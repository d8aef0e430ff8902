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
	live       Goal // the state of the running cluster, if there is one
	tool       tool
	repository int // the number of the repository in the backup plan, starting at 1
	repo       pgcluster.Repository
	owner      userfs.Owner
	scratch    string // a directory for temporary files
	progress   progress
	anyVersion bool // allows backups from before an upgrade, for a copy that does not join this cluster

	damaged  []pgcluster.DamagedWAL // the WAL files of any repository that were found to be damaged earlier
	onDamage func(file string)      // if set, receives the name of each WAL file that turns out to be damaged

	searchDeadline time.Time // when planRestore pauses the search for a restore point; zero for no deadline
}

// restorePlan holds the backup and the WAL with which a restore reaches its target.
type restorePlan struct {
	*series // the backups and WAL of the PostgreSQL system identifier and major version that the target belongs to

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

// newestTimeline returns the timeline of the last archived segment. That is normally the cluster's timeline, because only a
// primary that accepts clients archives WAL.
func (c *series) newestTimeline() pgcluster.Timeline {
	t, _ := wal.ParseTimeline(c.lastWAL[:min(8, len(c.lastWAL))], 16) // there may be no WAL
	return max(t, 1)
}

// latestTimeline is newestTimeline, but ignores timelines beyond the running cluster's. Those belong to a site that was
// promoted without this cluster's knowledge.
func (s source) latestTimeline(c contents, backupSeries *series) pgcluster.Timeline {
	if s.live.System == "" || s.live.System != c.system || backupSeries != c.current() {
		return backupSeries.newestTimeline()
	}
	return min(backupSeries.newestTimeline(), s.live.Lineage.Current())
}

// planRestore returns the plan for restoring to a target. A target without a timeline uses the newest timeline. gaps lists the
// periods whose WAL is known to be missing. With errSearchPaused, the plan's target says where the search continues.
func (s source) planRestore(ctx context.Context, t pgcluster.RestoreTarget, gaps []pgcluster.Gap) (restorePlan, error) {
	c, err := s.tool.List(ctx, s.repository)
	if err != nil {
		return restorePlan{}, fmt.Errorf("repository %d: %w", s.repository, err)
	}
	backupSeries := c.seriesFor(t)
	var versionErr error
	if backupSeries != c.current() {
		versionErr = fmt.Errorf("the restore target needs a backup of PostgreSQL %d, from before the cluster changed its major version: "+
			"that backup can be restored only into a directory (pgctl restore --to), or as a new cluster (xpd restore)", backupSeries.backups[0].Major)
	}
	if versionErr != nil && !s.anyVersion {
		return restorePlan{}, versionErr
	}
	if t.Timeline == 0 {
		t.Timeline = s.latestTimeline(c, backupSeries)
	}
	plan := restorePlan{series: backupSeries, versionErr: versionErr, target: t}
	if plan.lineage, err = s.readLineage(ctx, backupSeries, t.Timeline); err != nil {
		return restorePlan{}, err
	}
	if plan.wal, err = s.openArchive(ctx, backupSeries, plan.lineage); err != nil {
		return restorePlan{}, fmt.Errorf("list the WAL archive of repository %d: %w", s.repository, err)
	}
	if t.Before != 0 { // Recovery must read the target's segment, so damage in that segment is worth knowing in advance.
		name := plan.wal.segment(plan.wal.numberOf(t.Before)).Name()
		if damaged, _ := plan.wal.isDamaged(ctx, name); damaged { // Recovery reports any other error.
			plan.wal.source.damaged = append(slices.Clip(s.damaged), pgcluster.DamagedWAL{Place: s.repo.Place(), File: name})
		}
	}
	if t.Name != "" && t.Before == 0 {
		if err := plan.wal.findRestorePoint(ctx, &plan.target, s.searchDeadline); err != nil {
			return plan, err
		}
	}
	plan.backup, err = plan.chooseBackup(ctx, pgcluster.GapsOf(s.repo, gaps))
	return plan, err
}

// chooseBackup returns the newest backup from which the WAL in the repository leads to the target.
func (plan restorePlan) chooseBackup(ctx context.Context, gaps []pgcluster.Gap) (pgcluster.Backup, error) {
	backups, v := slices.Clone(plan.backups), verifier{archive: plan.wal}
	for verified := ""; ; {
		b, err := backups.For(plan.target, plan.lineage, gaps)
		if err != nil {
			return b, err
		}
		if end := plan.wal.segment(plan.wal.last).End(); plan.target.Before >= end {
			return b, fmt.Errorf("cannot restore to %s: the archived WAL of timeline %d ends at %s", plan.target, plan.target.Timeline, end)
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

// missingWALWarning returns a warning if a restore of the latest state ends at a missing or damaged WAL file, and "" otherwise.
func (plan restorePlan) missingWALWarning() string {
	if m := plan.backup.Missing; m.File != "" && plan.target.IsLatest() {
		problem := "missing from the repository"
		if m.Damaged {
			problem = "damaged"
		}
		return fmt.Sprintf("WAL file %s is %s, so recovery ends at %s and later commits are not restored", m.File, problem, pgcluster.Moment(m.After))
	}
	return ""
}

// errNoSpace means that the restored copy would not fit. It is returned before anything is written.
var errNoSpace = errors.New("not enough disk space")

// restore restores the files of the plan's backup into the directory data, which must not exist yet. Tablespaces go
// into tablespaceDir, or to their original locations if tablespaceDir is empty.
func (s source) restore(ctx context.Context, plan restorePlan, data, tablespaceDir string) (restoreResult, error) {
	free, total, err := disk.Measure(filepath.Dir(data))
	// A node that shares the disk would restrict writes if the copy used the reserve.
	reserve := pgcluster.Disk{Total: total}.MinFree()
	if need := pgcluster.RoomToRestore(uint64(plan.backup.Bytes)) + reserve; err == nil && free < need { //nolint:gosec // a size is never negative
		return restoreResult{}, fmt.Errorf("%w in %s: the restore needs %s, but only %s is free",
			errNoSpace, filepath.Dir(data), words.Size(int64(need)), words.Size(int64(free))) //nolint:gosec // sizes fit in int64
	}
	if err := s.owner.Mkdir(data); err != nil {
		return restoreResult{}, err
	}
	s.progress("restoring " + plan.backup.Name)
	out, err := s.tool.Restore(ctx, restoreOptions{backup: plan.backup, data: data, tablespaceDir: tablespaceDir, progress: s.progress})
	if err == nil && !plan.target.At.IsZero() {
		s.progress("locating the target in the WAL")
		// The search can fail on a damaged segment that recovery does not need. The time then remains the target.
		out.stop, _ = plan.wal.findEarlierStop(ctx, plan.backup, plan.target.At)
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
// would create that tablespace at its original path, and overwrite the files in use. data is the restored data directory, and
// live lists the OIDs of the tablespaces in use.
func checkLiveTablespaces(owner userfs.Owner, data string, live []string) error {
	known := listTablespaces(owner, data)
	if newer := slices.DeleteFunc(slices.Clone(live), func(oid string) bool { return slices.Contains(known, oid) }); len(newer) > 0 {
		return fmt.Errorf("tablespace %s was created after the backup, so a restore on this host would overwrite the tablespace's live files: "+
			"restore on a host outside the cluster, or from a later backup", strings.Join(newer, ", "))
	}
	return nil
}
