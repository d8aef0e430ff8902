package wal

import (
	"encoding/binary"

	"github.com/xpd-platform/xpd/pgcluster"
)

// FindPartialRecord returns the partial record with which the WAL ends, given that the WAL was flushed up to end. It returns the
// zero value if the last record is complete, or if the files do not prove that the last record is partial.
//
// The search goes backward from end, so its cost does not depend on the replay lag. A forward scan of record headers would also
// be unsafe: a primary that crashed within a record continues after the written part, so commits can lie within the length
// that the abandoned record's header claims.
func (d Dir) FindPartialRecord(end pgcluster.Position) pgcluster.PartialRecord {
	segments, err := d.Segments()
	if err != nil || len(segments) == 0 || end.LSN == 0 {
		return pgcluster.PartialRecord{}
	}
	w := &pageReader{dir: d, timeline: end.Timeline, size: segments[0].Size}
	defer w.close()
	flushed := uint64(end.LSN)
	for page := (flushed - 1) / walPage * walPage; w.loadPage(page); page -= walPage {
		first, limit := w.skipPageHeader(page)+w.continuedBytes(), min(flushed, page+walPage)
		if first > limit {
			continue // The record began on an earlier page.
		}
		start, length := w.findRecordCrossing(first, limit)
		if length == 0 || recordEnd(pgcluster.LSN(start), length, w.size) <= end.LSN {
			break
		}
		if start == w.skipPageHeader(page) {
			start = page // The previous record ends before the page header.
		}
		return pgcluster.PartialRecord{Start: pgcluster.LSN(start), Received: end}
	}
	return pgcluster.PartialRecord{}
}

// continuedBytes returns the aligned length of the remainder of the record that continues on the loaded page, or 0 if no record
// continues there.
func (w *pageReader) continuedBytes() uint64 {
	if binary.NativeEndian.Uint16(w.page[2:])&continuationFlag == 0 {
		return 0
	}
	return paddedLength(binary.NativeEndian.Uint32(w.page[continuationSize:]))
}

// findRecordCrossing follows the records of the loaded page from start, and returns the record that extends beyond limit. The
// length is 0 if there is no such record.
func (w *pageReader) findRecordCrossing(start, limit uint64) (at uint64, length uint32) {
	for at = start; at < limit; at += paddedLength(length) {
		if length = binary.NativeEndian.Uint32(w.page[at%walPage:]); length < recordHeader {
			break // The rest of a segment is empty after a WAL switch.
		}
		if at+uint64(length) > limit {
			return at, length
		}
	}
	return 0, 0
}

// paddedLength adds PostgreSQL's padding to the length of a record.
func paddedLength(length uint32) uint64 { return (uint64(length) + 7) &^ 7 }
