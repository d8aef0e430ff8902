package wal

import (
	"encoding/binary"
	"hash/crc32"
	"os"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Layout of a record header, XLogRecord. The length field is never split between pages.
const (
	recordHeader = 24   // size of the header in bytes
	recordPrev   = 8    // offset of xl_prev, the 64-bit LSN of the previous record
	recordInfo   = 16   // offset of xl_info, whose high four bits are the record type
	recordRmgr   = 17   // offset of xl_rmid, the resource manager
	recordCRC    = 20   // offset of the CRC, which covers the payload and then the header up to here
	walSwitch    = 0x40 // XLOG_SWITCH in resource manager 0: the rest of the segment is empty
)

// pageReader reads the WAL pages of one timeline and caches the current page.
type pageReader struct {
	dir      Dir
	timeline pgcluster.Timeline
	size     uint64 // segment size

	file    *os.File
	segment uint64 // segment number of file
	pageLSN uint64
	page    [walPage]byte
	valid   bool // page holds the page at pageLSN
}

// loadPage reads the page that starts at the given LSN and reports whether PostgreSQL has written that page.
func (w *pageReader) loadPage(page uint64) bool {
	if w.valid && w.pageLSN == page {
		return true
	}
	w.valid = false
	if n := page / w.size; w.file == nil || w.segment != n {
		w.close()
		f, err := w.dir.Owner.Open(w.dir.file(Segment{Timeline: w.timeline, Number: n, Size: w.size}.Name()))
		if err != nil {
			return false
		}
		w.file, w.segment = f, n
	}
	if _, err := w.file.ReadAt(w.page[:], int64(page%w.size)); err != nil { //nolint:gosec // at most 1 GB
		return false
	}
	w.pageLSN, w.valid = page, binary.NativeEndian.Uint64(w.page[8:]) == page
	return w.valid
}

func (w *pageReader) close() {
	if w.file != nil {
		_ = w.file.Close() // The file was only read.
		w.file = nil
	}
}

// readHeader reads the header of the record at p. The header may continue on the next page. ok is false if a page is missing.
func (w *pageReader) readHeader(p uint64) (h [recordHeader]byte, ok bool) {
	if !w.loadPage(p / walPage * walPage) {
		return h, false
	}
	n := copy(h[:], w.page[p%walPage:])
	if n < recordHeader {
		next := (p/walPage + 1) * walPage
		if !w.loadPage(next) {
			return h, false
		}
		copy(h[n:], w.page[w.skipPageHeader(next)-next:])
	}
	return h, true
}

// skipPageHeader returns the position after the page header if p is the start of a page, and p otherwise.
func (w *pageReader) skipPageHeader(p uint64) uint64 {
	switch {
	case p%w.size == 0:
		return p + longPageHeader
	case p%walPage == 0:
		return p + shortPageHeader
	default:
		return p
	}
}

// hasValidRecord reports whether the record at p is complete and has a valid checksum.
func (w *pageReader) hasValidRecord(p uint64, length uint32) bool {
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	var head [recordHeader]byte
	var sum uint32
	for seen := 0; seen < int(length); {
		page := p / walPage * walPage
		if !w.loadPage(page) {
			return false
		}
		p = w.skipPageHeader(p)
		part := w.page[p-page:]
		part = part[:min(len(part), int(length)-seen)]
		n := copy(head[min(seen, recordHeader):], part)
		sum = crc32.Update(sum, castagnoli, part[n:])
		seen += len(part)
		p += uint64(len(part))
	}
	sum = crc32.Update(sum, castagnoli, head[:recordCRC])
	return sum == binary.NativeEndian.Uint32(head[recordCRC:])
}

// endsCleanly reports whether nothing follows end, which is the end of a record. It is false even if only a partial
// record follows, because a standby would wait for the remainder.
func (d Dir) endsCleanly(end pgcluster.Position, size uint64) bool {
	w := &pageReader{dir: d, timeline: end.Timeline, size: size}
	defer w.close()
	next := w.skipPageHeader(uint64(end.LSN))
	return !w.loadPage(next/walPage*walPage) || binary.NativeEndian.Uint32(w.page[next%walPage:]) == 0
}

// EndsAt reports whether the WAL ends exactly at end. The scan begins at start, which must be the start of a record.
func (d Dir) EndsAt(start pgcluster.LSN, end pgcluster.Position) bool {
	segments, err := d.Segments()
	if err != nil || len(segments) == 0 {
		return false
	}
	last, known := d.scanToEnd(end.Timeline, start, segments[0].Size)
	return known && last == end.LSN && d.endsCleanly(end, segments[0].Size)
}

// StoppedAt reports whether a server was shut down right after writing or replaying the checkpoint that ends at end. If that was
// the primary's shutdown checkpoint, a standby has the same data in its files as the primary.
func (d Dir) StoppedAt(c Control, end pgcluster.Position) bool {
	at, err := d.endOfRecord(c.Timeline, c.Checkpoint)
	return err == nil && (c.State == shutDownInRecovery || c.State == shutDown) && end == pgcluster.Position{Timeline: c.Timeline, LSN: at}
}

// SegmentsSinceCheckpoint returns the names of the segments that contain the WAL from the latest checkpoint up to end.
func (d Dir) SegmentsSinceCheckpoint(c Control, end pgcluster.LSN) ([]string, error) {
	segments, err := d.Segments()
	var names []string
	for _, s := range segments {
		if s.Timeline == c.Timeline && s.End() > c.Checkpoint && s.start() < end {
			names = append(names, s.Name())
		}
	}
	return names, err
}

// End returns the end of the WAL of a stopped server. The control file determines the end only for a primary that was
// shut down cleanly. Otherwise known is false, and FindEnd may find the end.
func (d Dir) End(c Control) (end pgcluster.Position, known bool, err error) {
	if c.State != shutDown {
		return pgcluster.Position{Timeline: c.NewestTimeline()}, false, nil
	}
	at, err := d.endOfRecord(c.Timeline, c.Checkpoint)
	if err != nil {
		return pgcluster.Position{}, false, err
	}
	return pgcluster.Position{Timeline: c.Timeline, LSN: at}, true, nil
}

// FindEnd scans for the end of the WAL of a crashed server or a standby, and returns 0 if the end cannot be determined.
// lineage is the server's timeline history. The result endsCleanly is true if no partial record follows the end.
func (d Dir) FindEnd(c Control, lineage pgcluster.Lineage) (end pgcluster.LSN, endsCleanly bool) {
	segments, err := d.Segments()
	if err != nil || len(segments) == 0 {
		return 0, false
	}
	start := c.Checkpoint
	if c.NewestTimeline() != c.Timeline {
		if len(lineage) == 0 {
			return 0, false
		}
		start = lineage[len(lineage)-1].At // the first record of the newest timeline
	}
	end, known := d.scanToEnd(c.NewestTimeline(), start, segments[0].Size)
	if !known || end == 0 {
		return 0, false
	}
	return end, d.endsCleanly(pgcluster.Position{Timeline: c.NewestTimeline(), LSN: end}, segments[0].Size)
}

// scanToEnd follows the records of a timeline from start, as recovery does, and returns the end of the last valid
// record. It returns false if there is no valid record, or if more WAL exists beyond the records that it can follow.
// size is the segment size in bytes.
func (d Dir) scanToEnd(t pgcluster.Timeline, start pgcluster.LSN, size uint64) (pgcluster.LSN, bool) {
	w := &pageReader{dir: d, timeline: t, size: size}
	defer w.close()
	p := w.skipPageHeader(uint64(start))
	var end, prev uint64
	for {
		limit := p // upper bound of the WAL that may have been written
		h, ok := w.readHeader(p)
		length := binary.NativeEndian.Uint32(h[:])
		follows := prev == 0 || binary.NativeEndian.Uint64(h[recordPrev:]) == prev
		if ok && follows && length >= recordHeader {
			limit = uint64(recordEnd(pgcluster.LSN(p), length, size))
			if w.hasValidRecord(p, length) {
				end, prev, p = limit, p, w.skipPageHeader(limit)
				if h[recordRmgr] == 0 && h[recordInfo]&0xF0 == walSwitch {
					p = w.skipPageHeader((limit + size - 1) / size * size)
				}
				continue
			}
		}
		beyond := (limit + walPage - 1) / walPage * walPage
		return pgcluster.LSN(end), end != 0 && !w.loadPage(beyond)
	}
}
