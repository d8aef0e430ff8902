package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// verifyArchive returns the backups of a repository, each with the first WAL file that is missing after the start of
// that backup. It reads only files that may be damaged. The list abandoned has the timelines that restores have left behind.
func (s source) verifyArchive(ctx context.Context, c contents, abandoned []pgcluster.Abandoned) (pgcluster.Catalog, error) {
	out := slices.Clone(c.backups)
	for _, backupSeries := range c.series {
		verifiers := map[pgcluster.Timeline]*verifier{}
		for _, b := range slices.Backward(backupSeries.backups) {
			// The backup has to lead to the end of the timeline that the cluster followed afterward.
			timeline := pgcluster.RestoreTarget{At: b.Ended}.On(abandoned).Timeline
			if timeline == 0 {
				timeline = max(s.latestTimeline(c, backupSeries), b.End.Timeline)
			}
			missing, err := s.verifyBackup(ctx, verifiers, backupSeries, b, timeline)
			if err != nil {
				return nil, err
			}
			out[slices.IndexFunc(out, func(x pgcluster.Backup) bool { return x.Name == b.Name })].Missing = missing
		}
	}
	return out, nil
}

// verifyBackup returns the first missing WAL file from backup b along timeline t, or along b's own timeline if t does not descend
// from b. backupSeries holds the backups and WAL of b's system identifier and major version, and verifiers caches earlier work.
func (s source) verifyBackup(
	ctx context.Context, verifiers map[pgcluster.Timeline]*verifier, backupSeries *series, b pgcluster.Backup, t pgcluster.Timeline,
) (pgcluster.MissingWAL, error) {
	if verifiers[t] == nil {
		lineage, err := s.readLineage(ctx, backupSeries, t)
		if errors.Is(err, errNotArchived) {
			return pgcluster.MissingWAL{File: historyFile(t)}, nil
		}
		if err != nil {
			return pgcluster.MissingWAL{}, err
		}
		archive, err := s.openArchive(ctx, backupSeries, lineage)
		if err != nil {
			return pgcluster.MissingWAL{}, err
		}
		verifiers[t] = &verifier{archive: archive}
	}
	if t != b.End.Timeline && !verifiers[t].archive.lineage.Holds(b.End) {
		return s.verifyBackup(ctx, verifiers, backupSeries, b, b.End.Timeline)
	}
	return verifiers[t].findMissing(ctx, b)
}

// verifier checks the backups of one timeline history from the newest to the oldest, and visits each segment once.
type verifier struct {
	archive *walArchive
	checked uint64               // the segments from this number on have been checked; 0 if none
	missing pgcluster.MissingWAL // the first missing segment among the checked segments
}

// findMissing returns the first WAL file that is missing after the start of the backup.
func (v *verifier) findMissing(ctx context.Context, b pgcluster.Backup) (pgcluster.MissingWAL, error) {
	a := v.archive
	first, last := a.numberOf(a.series.starts[b.Name]), max(a.last, a.numberOf(b.End.LSN-1))
	if v.checked != 0 {
		last = min(last, v.checked-1)
	}
	missing, err := a.findMissing(ctx, first, last)
	if err != nil {
		return missing, err
	}
	if v.checked = first; missing.File != "" {
		v.missing = missing
	}
	if b.Missing = v.missing; b.Missing.File == "" || !b.Restorable() {
		return b.Missing, nil
	}
	if v.missing.After.IsZero() {
		v.missing.After = a.findLastRestorableTime(ctx, b, v.missing.From)
	}
	return v.missing, ctx.Err()
}

// findLastRestorableTime returns the latest target time that recovery reaches with the WAL before
// end. Recovery stops only at a commit that is later than its target. If no such commit can be
// read, the result is the start of the backup, which means that no time can be restored.
func (a *walArchive) findLastRestorableTime(ctx context.Context, b pgcluster.Backup, end pgcluster.LSN) time.Time {
	for n := a.numberOf(end); n > a.numberOf(b.End.LSN-1); n-- {
		records, err := a.readRecords(ctx, n-1)
		if err != nil {
			break
		}
		for _, r := range slices.Backward(records) {
			if r.Kind == wal.Commit {
				return r.Time.Add(-time.Microsecond)
			}
		}
	}
	return b.Began
}
