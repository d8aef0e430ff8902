// Package wal reads the write-ahead log and the control file of a data directory directly from disk. It finds the
// timeline and LSN at which the WAL ends, and the point where two nodes diverge. It also saves copies of diverged WAL.
package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

const (
	// NewSegmentSize is the WAL segment size, in bytes, of clusters that xpd initializes. An adopted cluster may have
	// another size. See docs/internals/decisions/wal-segments.md.
	NewSegmentSize = 4 << 20

	walPage = 8192 // the size of a WAL page in bytes
)

// Sizes of headers in WAL files.
const (
	longPageHeader  = 40 // at the start of a segment
	shortPageHeader = 24
)

// Fields of the header at the start of a segment, XLogLongPageHeaderData.
const (
	longHeaderFlag    = 2  // XLP_LONG_HEADER, in the 16-bit flags at offset 2
	headerSegmentSize = 32 // offset of the 32-bit segment size
)

// Dir is a directory of WAL segments, such as pg_wal.
type Dir struct {
	Path  string
	Owner userfs.Owner
}

// In returns the pg_wal directory of a data directory.
func In(data string, owner userfs.Owner) Dir { return Dir{filepath.Join(data, "pg_wal"), owner} }

func (d Dir) file(name string) string { return filepath.Join(d.Path, name) }

// Segment identifies a WAL segment file.
type Segment struct {
	Timeline pgcluster.Timeline
	Number   uint64
	Size     uint64 // in bytes; the same for all segments of a server
}

func segmentOf(t pgcluster.Timeline, at pgcluster.LSN, size uint64) Segment {
	return Segment{Timeline: t, Number: uint64(at) / size, Size: size}
}

// Name returns the file's name.
func (s Segment) Name() string {
	perID := 1 << 32 / s.Size
	return fmt.Sprintf("%08X%08X%08X", s.Timeline, s.Number/perID, s.Number%perID)
}

func (s Segment) start() pgcluster.LSN { return pgcluster.LSN(s.Number * s.Size) }

// End returns where the segment after s begins.
func (s Segment) End() pgcluster.LSN { return s.start() + pgcluster.LSN(s.Size) }

// isSegment reports whether a file's name is that of a segment.
func isSegment(name string) bool {
	return len(name) == 24 && strings.Trim(name, "0123456789ABCDEF") == ""
}

// ParseSegment parses the file name of a WAL segment of the given size.
func ParseSegment(name string, size uint64) (Segment, bool) {
	if len(name) != 24 {
		return Segment{}, false
	}
	var part [3]uint64
	for i := range part {
		n, err := strconv.ParseUint(name[i*8:i*8+8], 16, 32)
		if err != nil {
			return Segment{}, false
		}
		part[i] = n
	}
	//nolint:gosec // parsed as 32 bits
	return Segment{Timeline: pgcluster.Timeline(part[0]), Number: part[1]*(1<<32/size) + part[2], Size: size}, true
}

// Segments lists the segments in d, in unspecified order. The list is empty until some segment has a header, which
// gives the segment size.
func (d Dir) Segments() ([]Segment, error) {
	entries, err := d.Owner.ReadDir(d.Path)
	if err != nil {
		return nil, fmt.Errorf("list WAL: %w", err)
	}
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return !isSegment(e.Name()) })
	var size uint64
	for _, e := range entries {
		if size = d.segmentSize(d.file(e.Name())); size > 0 {
			break
		}
	}
	if size == 0 {
		return nil, nil
	}
	var segments []Segment
	for _, e := range entries {
		if s, ok := ParseSegment(e.Name(), size); ok {
			segments = append(segments, s)
		}
	}
	return segments, nil
}

// StartOf returns where the segment with this name begins, or 0 if the name or the segment size is unknown. The segment need not be in d.
func (d Dir) StartOf(name string) pgcluster.LSN {
	segments, _ := d.Segments()
	if len(segments) == 0 {
		return 0
	}
	s, _ := ParseSegment(name, segments[0].Size)
	return s.start()
}

// FindMissingSwitch returns a timeline switch of l whose segment d has only from the old timeline. Recovery falls back to that file, and
// would replay the diverged WAL that follows the switch.
func (d Dir) FindMissingSwitch(l pgcluster.Lineage) (at pgcluster.LSN, found bool) {
	segments, _ := d.Segments()
	if len(segments) == 0 {
		return 0, false
	}
	for i, change := range l {
		old := segmentOf(change.Parent, change.At, segments[0].Size)
		needed := old
		for _, later := range l[i:] {
			if later.At < old.End() {
				needed.Timeline = later.Child
			}
		}
		if old.hasPage(d, old.start()) && !needed.hasPage(d, old.start()) {
			return change.At, true
		}
	}
	return 0, false
}

// segmentSize returns the segment size from a segment's header, or 0 if the header was never written.
func (d Dir) segmentSize(path string) uint64 {
	f, err := d.Owner.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()
	var header [longPageHeader]byte
	if _, err := f.ReadAt(header[:], 0); err != nil || binary.NativeEndian.Uint16(header[2:])&longHeaderFlag == 0 {
		return 0
	}
	size := uint64(binary.NativeEndian.Uint32(header[headerSegmentSize:]))
	if size < 1<<20 || size > 1<<30 || size&(size-1) != 0 {
		return 0
	}
	return size
}

// hasPage reports whether the page that contains the LSN at has been written in s. PostgreSQL recycles old segments by
// renaming them, so the file name alone proves nothing.
func (s Segment) hasPage(d Dir, at pgcluster.LSN) bool {
	f, err := d.Owner.Open(d.file(s.Name()))
	if err != nil {
		return false
	}
	defer f.Close()
	page := uint64(at) / walPage * walPage
	var header [16]byte
	if _, err := f.ReadAt(header[:], int64(page%s.Size)); err != nil { //nolint:gosec // at most 1 GB
		return false
	}
	return binary.NativeEndian.Uint64(header[8:]) == page
}

// TimelineAt returns the highest timeline that contains the WAL just before end. PostgreSQL 15 has no function for this
// during recovery. After a WAL switch, a segment ends in zeros, so at a segment boundary a written first page is
// sufficient.
func (d Dir) TimelineAt(end pgcluster.LSN) (pgcluster.Timeline, error) {
	if end == 0 {
		return 0, errors.New("the server has no WAL yet")
	}
	segments, err := d.Segments()
	if err != nil {
		return 0, err
	}
	last := end - 1
	var newestWithFirstPage, found pgcluster.Timeline
	for _, s := range segments {
		if s != segmentOf(s.Timeline, last, s.Size) || !s.hasPage(d, s.start()) {
			continue
		}
		newestWithFirstPage = max(newestWithFirstPage, s.Timeline)
		if s.hasPage(d, last) {
			found = max(found, s.Timeline)
		}
	}
	if found == 0 && len(segments) > 0 && uint64(end)%segments[0].Size == 0 {
		found = newestWithFirstPage
	}
	if found == 0 {
		return 0, fmt.Errorf("no WAL file contains LSN %s", end)
	}
	return found, nil
}

// endOfRecord returns where the record that begins at start ends, including
// PostgreSQL's padding and a page header that it may cross.
func (d Dir) endOfRecord(t pgcluster.Timeline, start pgcluster.LSN) (pgcluster.LSN, error) {
	segments, err := d.Segments()
	if err != nil {
		return 0, err
	}
	if len(segments) == 0 {
		return 0, fmt.Errorf("read WAL record %s: the directory has no WAL segments", start)
	}
	size := segments[0].Size
	f, err := d.Owner.Open(d.file(segmentOf(t, start, size).Name()))
	if err != nil {
		return 0, fmt.Errorf("read WAL record %s: %w", start, err)
	}
	defer f.Close()
	var length [4]byte
	if _, err := f.ReadAt(length[:], int64(uint64(start)%size)); err != nil { //nolint:gosec // at most 1 GB
		return 0, fmt.Errorf("read WAL record %s: %w", start, err)
	}
	return recordEnd(start, binary.NativeEndian.Uint32(length[:]), size), nil
}

// recordEnd returns the aligned end of a record of length bytes that begins at start. size is the segment size in bytes.
func recordEnd(start pgcluster.LSN, length uint32, size uint64) pgcluster.LSN {
	at, left := uint64(start), uint64(length)
	for {
		pageRemainder := walPage - at%walPage
		if left <= pageRemainder {
			at += left
			break
		}
		left -= pageRemainder
		at += pageRemainder
		if at%size == 0 {
			at += longPageHeader
		} else {
			at += shortPageHeader
		}
	}
	return pgcluster.LSN((at + 7) &^ 7)
}

// DropTorn removes WAL that may end in a partial (torn) record. upstream is the upstream's timeline history. For each
// timeline that the upstream has left, DropTorn deletes the segment with the switch point and all later segments.
// The standby streams the deleted WAL again.
//
// If a primary dies in the middle of a record, a standby can have the start of that record while the next primary's WAL
// ends before it. pg_rewind then finds nothing to do, but PostgreSQL would keep asking the upstream for the rest of the
// record, which the upstream does not have.
func (d Dir) DropTorn(upstream pgcluster.Lineage) error {
	segments, err := d.Segments()
	if err != nil {
		return err
	}
	for _, s := range segments {
		at, left := upstream.Left(s.Timeline)
		if left && s.Number >= segmentOf(s.Timeline, at, s.Size).Number {
			if err := d.Owner.RemoveDurably(d.file(s.Name())); err != nil {
				return fmt.Errorf("cannot delete the WAL after a timeline switch point: %w", err)
			}
		}
	}
	return nil
}
