package wal

import (
	"encoding/binary"
	"hash/crc32"
	"os"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Fields of the header of a record, XLogRecord. Its length is never split between pages.
const (
	recordHeader = 24
	recordPrev   = 8 // offset of the 64 bits: where the record before begins
	recordInfo   = 16
	recordRmgr   = 17
	recordSum    = 20   // of all that follows the header, and of the header up to here
	walSwitch    = 0x40 // info of resource manager 0: the rest of the segment is empty
)

// walPages reads pages of WAL, of one timeline.
type walPages struct {
	dir  Dir
	t    pgcluster.Timeline
	size uint64 // of a segment

	file  *os.File
	of    uint64 // number of file's segment
	at    uint64
	page  [walPage]byte
	valid bool // page is that of at
}

// load reads the page that starts at page and reports whether it was written.
func (w *walPages) load(page uint64) bool {
	if w.valid && w.at == page {
		return true
	}
	w.valid = false
	if n := page / w.size; w.file == nil || w.of != n {
		w.close()
		f, err := w.dir.Owner.Open(w.dir.file(Segment{Timeline: w.t, Number: n, Size: w.size}.Name()))
		if err != nil {
			return false
		}
		w.file, w.of = f, n
	}
	if _, err := w.file.ReadAt(w.page[:], int64(page%w.size)); err != nil { //nolint:gosec // at most 1 GB
		return false
	}
	w.at, w.valid = page, binary.NativeEndian.Uint64(w.page[8:]) == page
	return w.valid
}

func (w *walPages) close() {
	if w.file != nil {
		_ = w.file.Close() // it was only read
		w.file = nil
	}
}

// header reads the header of the record at p, which may reach into the next page.
func (w *walPages) header(p uint64) (h [recordHeader]byte, ok bool) {
	if !w.load(p / walPage * walPage) {
		return h, false
	}
	n := copy(h[:], w.page[p%walPage:])
	if n < recordHeader {
		next := (p/walPage + 1) * walPage
		if !w.load(next) {
			return h, false
		}
		copy(h[n:], w.page[w.afterHeader(next)-next:])
	}
	return h, true
}

// afterHeader returns where the contents begin of the page that p is the start of; or p.
func (w *walPages) afterHeader(p uint64) uint64 {
	switch {
	case p%w.size == 0:
		return p + longPageHeader
	case p%walPage == 0:
		return p + shortPageHeader
	default:
		return p
	}
}

// record reports whether the record at p is there as it was made.
func (w *walPages) record(p uint64, length uint32) bool {
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	var head [recordHeader]byte
	var sum uint32
	for seen := 0; seen < int(length); {
		page := p / walPage * walPage
		if !w.load(page) {
			return false
		}
		p = w.afterHeader(p)
		part := w.page[p-page:]
		part = part[:min(len(part), int(length)-seen)]
		n := copy(head[min(seen, recordHeader):], part)
		sum = crc32.Update(sum, castagnoli, part[n:])
		seen += len(part)
		p += uint64(len(part))
	}
	sum = crc32.Update(sum, castagnoli, head[:recordSum])
	return sum == binary.NativeEndian.Uint32(head[recordSum:])
}

// endsWhole reports whether nothing was written after end, where a record ends: not even the
// beginning of another one, of which a standby would want the rest.
func (d Dir) endsWhole(end pgcluster.Position, size uint64) bool {
	w := &walPages{dir: d, t: end.Timeline, size: size}
	defer w.close()
	next := w.afterHeader(uint64(end.LSN))
	return !w.load(next/walPage*walPage) || binary.NativeEndian.Uint32(w.page[next%walPage:]) == 0
}

// EndsAt reports whether the WAL, which has a record at start, goes to end and no further.
func (d Dir) EndsAt(start pgcluster.LSN, end pgcluster.Position) bool {
	all, err := d.Segments()
	if err != nil || len(all) == 0 {
		return false
	}
	last, known := d.endAfter(end.Timeline, start, all[0].Size)
	return known && last == end.LSN && d.endsWhole(end, all[0].Size)
}

// StoppedAt reports whether a standby was shut down just after it had replayed the checkpoint that
// ends at end. If that was its primary's last, the files of both hold the same.
func (d Dir) StoppedAt(c Control, end pgcluster.Position) bool {
	at, err := d.endOfRecord(c.Timeline, c.Checkpoint)
	return err == nil && c.State == shutDownInRecovery && end == pgcluster.Position{Timeline: c.Timeline, LSN: at}
}

// Holding returns the names of the files that have the WAL from a checkpoint up to end.
func (d Dir) Holding(c Control, end pgcluster.LSN) ([]string, error) {
	all, err := d.Segments()
	var names []string
	for _, s := range all {
		if s.Timeline == c.Timeline && s.End() > c.Checkpoint && s.start() < end {
			names = append(names, s.Name())
		}
	}
	return names, err
}

// End returns where the WAL ends of a data directory that no server uses. Only of a primary
// that was shut down does the control file say; of others, FindEnd may find out.
func (d Dir) End(c Control) (end pgcluster.Position, known bool, err error) {
	if c.State != shutDown {
		return pgcluster.Position{Timeline: c.Newest()}, false, nil
	}
	at, err := d.endOfRecord(c.Timeline, c.Checkpoint)
	if err != nil {
		return pgcluster.Position{}, false, err
	}
	return pgcluster.Position{Timeline: c.Timeline, LSN: at}, true, nil
}

// FindEnd returns where the WAL ends that a crash, or a standby, has left, or 0 if that
// cannot be told. It is whole if not even the beginning of another record follows.
func (d Dir) FindEnd(c Control, lineage pgcluster.Lineage) (end pgcluster.LSN, whole bool) {
	all, err := d.Segments()
	if err != nil || len(all) == 0 {
		return 0, false
	}
	start := c.Checkpoint
	if c.Newest() != c.Timeline {
		if len(lineage) == 0 {
			return 0, false
		}
		start = lineage[len(lineage)-1].At // its first record
	}
	end, known := d.endAfter(c.Newest(), start, all[0].Size)
	if !known || end == 0 {
		return 0, false
	}
	return end, d.endsWhole(pgcluster.Position{Timeline: c.Newest(), LSN: end}, all[0].Size)
}

// endAfter returns where the last record ends of the WAL of a timeline that has a record
// at start: it looks for it as recovery does. It is not known if there is WAL beyond what
// can be followed.
func (d Dir) endAfter(t pgcluster.Timeline, start pgcluster.LSN, size uint64) (pgcluster.LSN, bool) {
	w := &walPages{dir: d, t: t, size: size}
	defer w.close()
	p := w.afterHeader(uint64(start))
	var end, prev uint64
	for {
		limit := p // of what may have been written
		h, ok := w.header(p)
		length := binary.NativeEndian.Uint32(h[:])
		follows := prev == 0 || binary.NativeEndian.Uint64(h[recordPrev:]) == prev
		if ok && follows && length >= recordHeader {
			limit = uint64(recordEnd(pgcluster.LSN(p), length, size))
			if w.record(p, length) {
				end, prev, p = limit, p, w.afterHeader(limit)
				if h[recordRmgr] == 0 && h[recordInfo]&0xF0 == walSwitch {
					p = w.afterHeader((limit + size - 1) / size * size)
				}
				continue
			}
		}
		beyond := (limit + walPage - 1) / walPage * walPage
		return pgcluster.LSN(end), end != 0 && !w.load(beyond)
	}
}
