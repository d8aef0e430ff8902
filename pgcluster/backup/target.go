package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// errSearchPaused means that the search for a restore point ran out of time. RestoreTarget.Searched then holds the LSN from
// which the backward search continues.
var errSearchPaused = errors.New("the search for the restore point is not finished")

// findRestorePoint sets t.Before to the LSN of the newest restore point with the name t.Name. It
// reads the WAL backward, because the LSN also decides which backup to restore. After deadline, unless that is zero, it
// records its position in t.Searched and returns errSearchPaused.
func (a *walArchive) findRestorePoint(ctx context.Context, t *pgcluster.RestoreTarget, deadline time.Time) error {
	oldest := slices.IndexFunc(a.series.backups, func(b pgcluster.Backup) bool { return a.lineage.Holds(b.End) })
	if oldest < 0 {
		return fmt.Errorf("cannot restore to %s: the repository has no backup for timeline %d", t, a.lineage.Current())
	}
	n := a.last + 1
	if t.Searched != 0 {
		n = min(n, a.numberOf(t.Searched))
	}
	for ; n > a.numberOf(a.series.backups[oldest].End.LSN); n-- {
		if a.source.progress != nil {
			a.source.progress("searching for the restore point: " + a.segment(n-1).Name())
		}
		records, err := a.readRecords(ctx, n-1)
		if err != nil {
			return fmt.Errorf("search for %s: %w", t, err)
		}
		for _, r := range slices.Backward(records) {
			if r.Kind == wal.RestorePoint && r.Name == t.Name {
				t.Before, t.Searched = r.LSN, 0
				return nil
			}
		}
		if t.Searched = pgcluster.LSN((n - 1) * a.size); !deadline.IsZero() && time.Now().After(deadline) {
			return errSearchPaused
		}
	}
	return fmt.Errorf("%s was not found in the archived WAL of timeline %d: check the name, "+
		"or use --timeline if a restore has abandoned the restore point's timeline",
		t, a.lineage.Current())
}

// findEarlierStop returns the position at which recovery to a time has to stop, or 0 if the time
// itself is a safe target. PostgreSQL replays all WAL up to the first commit after the time. That
// WAL can contain most of a DROP DATABASE or DROP TABLESPACE, which act before they commit.
func (a *walArchive) findEarlierStop(ctx context.Context, b pgcluster.Backup, at time.Time) (pgcluster.LSN, error) {
	last := a.last
	if b.Missing.File != "" {
		last = a.numberOf(b.Missing.From) - 1
	}
	first, err := a.findSegmentAt(ctx, at, a.numberOf(b.End.LSN), last)
	if err != nil {
		return 0, err
	}
	var stop pgcluster.LSN
	for n := first; n <= last; n++ {
		records, err := a.readRecords(ctx, n)
		if err != nil {
			return 0, err
		}
		for _, r := range records {
			switch {
			case r.LSN < b.End.LSN:
			case (r.Kind == wal.Commit || r.Kind == wal.Abort) && r.Time.After(at):
				return stop, nil
			case r.Kind == wal.Commit:
				stop = 0
			case r.Kind == wal.NonTransactional && stop == 0:
				stop = r.LSN
			}
		}
	}
	return 0, nil // The WAL ends before the time, which recovery reports.
}

// findSegmentAt returns the last segment from low to high whose first commit is not after the time, or low.
func (a *walArchive) findSegmentAt(ctx context.Context, at time.Time, low, high uint64) (uint64, error) {
	for low < high {
		middle := low + (high-low+1)/2
		n, commit, err := a.findFirstCommit(ctx, middle, high)
		switch {
		case err != nil:
			return 0, err
		case commit.IsZero() || commit.After(at):
			high = middle - 1
		default:
			low = n
		}
	}
	return low, nil
}

// findFirstCommit returns the segment and the time of the first commit from first to last. The time is zero if there is none.
func (a *walArchive) findFirstCommit(ctx context.Context, first, last uint64) (uint64, time.Time, error) {
	for n := first; n <= last; n++ {
		records, err := a.readRecords(ctx, n)
		if err != nil {
			return 0, time.Time{}, err
		}
		if i := slices.IndexFunc(records, func(r wal.Record) bool { return r.Kind == wal.Commit }); i >= 0 {
			return n, records[i].Time, nil
		}
	}
	return 0, time.Time{}, nil
}

// invalidDatabasesWarning returns a warning if the target lies in the middle of a DROP DATABASE, which sets datconnlimit to -2.
func (s server) invalidDatabasesWarning(ctx context.Context) string {
	conn, err := s.connect(ctx, pgconf.Database)
	if err != nil {
		return "" // The restore itself has succeeded, and the next client will see the connection error.
	}
	defer conn.Close(ctx)
	rows, _ := conn.Query(ctx, "SELECT quote_ident(datname) FROM pg_database WHERE datconnlimit = -2 ORDER BY 1") // CollectRows returns the error.
	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil || len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("database %s is invalid, because DROP DATABASE had already started at the target: to recover the database, restore to an earlier target",
		strings.Join(names, ", "))
}

// collectWarnings returns the warnings about the restored data as one string. Call it after recovery has ended.
func (s server) collectWarnings(ctx context.Context, plan restorePlan) string {
	return joinWarnings(s.incompleteWarning(plan), s.invalidDatabasesWarning(ctx))
}
