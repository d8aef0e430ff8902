package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// walArchive reads the archived WAL of one series (one PostgreSQL system identifier and major version) along one timeline history
// (lineage). It is meant for one operation, and is not safe for concurrent use. The repository has one directory per timeline
// and 4 GB of WAL, and walArchive lists a directory only on demand.
type walArchive struct {
	source  source
	series  *series
	lineage pgcluster.Lineage
	size    uint64 // the WAL segment size
	last    uint64 // the number of the lineage's last segment in the repository

	dirs     []string                           // the names of the archive's directories, sorted
	listings map[string]map[string]archivedFile // cached directory listings, by directory and segment name
	contents map[uint64][]byte                  // cached segments by number
}

// archivedFile is the file that holds a segment in the repository.
type archivedFile struct {
	name string
	size int64
}

const (
	dirNameLength = 16 // a directory is named after the first 16 characters of its segments' names
	cachedEntries = 2  // the number of directory listings to cache
)

var (
	archiveDir  = regexp.MustCompile(`^[0-9A-F]{16}$`)
	archiveFile = regexp.MustCompile(`^([0-9A-F]{24})-[0-9a-f]{40}(\.[a-z0-9]+)?$`)
)

// readLineage returns the ancestry of a timeline, or errNotArchived if its history file is missing.
func (s source) readLineage(ctx context.Context, backupSeries *series, t pgcluster.Timeline) (pgcluster.Lineage, error) {
	if t <= 1 {
		return nil, nil
	}
	name := historyFile(t)
	if err := s.tool.History(ctx, s.repository, backupSeries.archive, name, filepath.Join(s.scratch, name)); err != nil {
		return nil, fmt.Errorf("timeline %d: %w", t, err)
	}
	return wal.Dir{Path: s.scratch, Owner: s.owner}.Lineage(t)
}

// openArchive returns the WAL of a lineage.
func (s source) openArchive(ctx context.Context, backupSeries *series, l pgcluster.Lineage) (*walArchive, error) {
	entries, err := s.tool.ListWAL(ctx, s.repository, backupSeries.archive)
	if err != nil {
		return nil, err
	}
	a := &walArchive{
		source: s, series: backupSeries, lineage: l, size: backupSeries.segmentSize,
		listings: map[string]map[string]archivedFile{}, contents: map[uint64][]byte{},
	}
	a.dirs = slices.DeleteFunc(slices.Sorted(maps.Keys(entries)), func(name string) bool { return !archiveDir.MatchString(name) })
	name, err := a.findLastSegment(ctx)
	if err == nil && a.size == 0 && name != "" {
		var content []byte
		content, err = a.readFile(ctx, name)
		a.size = uint64(len(content))
	}
	if err != nil && !errors.Is(err, errDamaged) {
		return nil, err
	}
	a.size = cmp.Or(a.size, wal.NewSegmentSize) // Without any WAL, the size makes no difference.
	if last, ok := wal.ParseSegment(name, a.size); ok {
		a.last = last.Number
	} else if len(l) > 0 { // The timeline has no WAL yet, so the lineage ends where the timeline starts.
		a.last = max(a.numberOf(l[len(l)-1].At), 1) - 1
	}
	return a, nil
}

// findLastSegment returns the name of the last segment of the lineage's own timeline, or "".
func (a *walArchive) findLastSegment(ctx context.Context) (string, error) {
	for _, dir := range slices.Backward(a.dirs) {
		if !strings.HasPrefix(dir, fmt.Sprintf("%08X", a.lineage.Current())) {
			continue
		}
		files, err := a.listDir(ctx, dir)
		if err != nil {
			return "", err
		}
		if len(files) > 0 {
			return slices.Max(slices.Collect(maps.Keys(files))), nil
		}
	}
	return "", nil
}

func (a *walArchive) listDir(ctx context.Context, dir string) (map[string]archivedFile, error) {
	if files, ok := a.listings[dir]; ok {
		return files, nil
	}
	files := map[string]archivedFile{}
	if _, exists := slices.BinarySearch(a.dirs, dir); !exists {
		return files, nil
	}
	sizes, err := a.source.tool.ListWAL(ctx, a.source.repository, a.series.archive+"/"+dir)
	if err != nil {
		return nil, err
	}
	for name, size := range sizes {
		if m := archiveFile.FindStringSubmatch(name); m != nil {
			files[m[1]] = archivedFile{name, size}
		}
	}
	if len(a.listings) >= cachedEntries {
		clear(a.listings)
	}
	a.listings[dir] = files
	return files, nil
}

// numberOf returns the number of the WAL segment that contains lsn.
func (a *walArchive) numberOf(lsn pgcluster.LSN) uint64 { return uint64(lsn) / a.size }

// segment returns the segment that recovery reads. At a timeline switch, that is the new timeline's copy.
func (a *walArchive) segment(number uint64) wal.Segment {
	return wal.Segment{Timeline: timelineAt(a.lineage, pgcluster.LSN((number+1)*a.size-1)), Number: number, Size: a.size}
}

// findMissing returns the first segment from first to last that is missing from the repository or is known to be damaged.
func (a *walArchive) findMissing(ctx context.Context, first, last uint64) (pgcluster.MissingWAL, error) {
	for n := first; n <= last; n++ {
		name := a.segment(n).Name()
		files, err := a.listDir(ctx, name[:dirNameLength])
		if err != nil {
			return pgcluster.MissingWAL{}, err
		}
		missing := pgcluster.MissingWAL{File: name, From: pgcluster.LSN(n * a.size)}
		if _, exists := files[name]; !exists {
			return missing, nil
		}
		if a.isSuspect(name, files[name]) {
			if missing.Damaged, err = a.isDamaged(ctx, name); err != nil || missing.Damaged {
				return missing, err
			}
		}
	}
	return pgcluster.MissingWAL{}, nil
}

// readFile returns the content of a segment, errNotArchived or errDamaged. It reports a damaged file.
func (a *walArchive) readFile(ctx context.Context, name string) ([]byte, error) {
	dir := name[:dirNameLength]
	files, err := a.listDir(ctx, dir)
	if err != nil || files[name].name == "" {
		return nil, cmp.Or(err, errNotArchived)
	}
	content, err := a.source.tool.ReadWAL(ctx, a.source.repository, a.series.archive+"/"+dir+"/"+files[name].name)
	if errors.Is(err, errDamaged) && a.source.onDamage != nil {
		a.source.onDamage(name)
	}
	return content, err
}

// readSegment returns the content of a segment, or nil if the segment is missing from the repository or was already known
// to be damaged.
func (a *walArchive) readSegment(ctx context.Context, number uint64) ([]byte, error) {
	if content, ok := a.contents[number]; ok {
		return content, nil
	}
	name := a.segment(number).Name()
	content, err := a.readFile(ctx, name)
	switch {
	case errors.Is(err, errDamaged):
		if !a.isSuspect(name, a.listings[name[:dirNameLength]][name]) {
			return nil, a.newDamageError(number)
		}
	case err != nil && !errors.Is(err, errNotArchived):
		return nil, err
	}
	maps.DeleteFunc(a.contents, func(n uint64, _ []byte) bool { return n+1 != number && n != number+1 })
	a.contents[number] = content
	return content, nil
}

// readRecords returns the records that start in a segment. A missing segment has none.
func (a *walArchive) readRecords(ctx context.Context, number uint64) ([]wal.Record, error) {
	content, err := a.readSegment(ctx, number)
	if err != nil {
		return nil, err
	}
	records := wal.ParseRecords(a.segment(number), content, func() (next []byte) {
		next, err = a.readSegment(ctx, number+1)
		return next
	})
	return records, err
}
