package wal

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// RecordKind classifies the WAL records that matter for the choice of a recovery target.
type RecordKind uint8

// Kinds of records.
const (
	Commit RecordKind = iota + 1
	Abort
	RestorePoint
	// NonTransactional is a catalog or directory change that takes effect without a commit. DROP
	// DATABASE, for example, marks the database invalid and removes its files before it commits.
	NonTransactional
)

// Record is a WAL record of one of the kinds above.
type Record struct {
	Kind RecordKind
	LSN  pgcluster.LSN // where the record starts
	Time time.Time     // of a commit, an abort or a restore point
	Name string        // of a restore point
}

// Values from PostgreSQL's rmgrlist.h, xact.h, heapam_xlog.h, pg_control.h, xlogrecord.h and
// xlog_internal.h. They are the same in all supported versions.
const (
	rmgrXLOG       = 0
	rmgrXact       = 1
	rmgrDatabase   = 4
	rmgrTablespace = 5
	rmgrHeap       = 10

	// Record types in xl_info, after applying operationMask.
	operationMask      = 0x70
	xactCommit         = 0x00
	xactAbort          = 0x20
	xactCommitPrepared = 0x30
	xactAbortPrepared  = 0x40
	heapInplace        = 0x70
	xlogRestorePoint   = 0x70

	// Special block IDs (XLR_BLOCK_ID_*), which start the headers that follow the record header.
	blockTopLevelXID = 252
	blockOrigin      = 253
	blockDataLong    = 254
	blockDataShort   = 255

	continuationFlag = 1  // in the 16 bits at offset 2 of a page
	continuationSize = 16 // offset of the 32 bits that say how much of the record remains

	postgresEpoch = 946684800 // 2000-01-01 in Unix time
)

// ParseRecords returns the records that start in a complete segment. If the last record continues
// in the following segment, ParseRecords calls next for the content of that segment. The record is
// omitted if next returns nil, because recovery could not replay the record either.
func ParseRecords(s Segment, content []byte, next func() []byte) []Record {
	body, boundaries := stripPageHeaders(s, content)
	if len(body) == 0 {
		return nil
	}
	var records []Record
	offset, end := 0, len(body)
	if continuesRecord(content) {
		offset = alignRecord(int(binary.NativeEndian.Uint32(content[continuationSize:])))
	}
	for offset+4 <= end {
		length := int(binary.NativeEndian.Uint32(body[offset:]))
		// A crash can leave the first part of a record. PostgreSQL then continues on the next page.
		if i, _ := slices.BinarySearch(boundaries, offset+1); i < len(boundaries) && boundaries[i] < offset+length {
			offset = boundaries[i]
			continue
		}
		if offset+length > end {
			if page := next(); len(page) >= walPage && continuesRecord(page) {
				body = append(body, page[longPageHeader:walPage]...)
			}
		}
		if length < recordHeader || (offset+length > end && len(body) == end) {
			break
		}
		if r, ok := decodeRecord(body[offset:min(offset+length, len(body))]); ok {
			r.LSN = s.start() + pgcluster.LSN(offsetInSegment(offset)) //nolint:gosec // less than a segment
			records = append(records, r)
		}
		offset = alignRecord(offset + length)
	}
	return records
}

func alignRecord(offset int) int { return (offset + 7) &^ 7 }

func continuesRecord(page []byte) bool {
	return binary.NativeEndian.Uint16(page[2:])&continuationFlag != 0
}

// stripPageHeaders joins the contents of all written pages. It also returns the offsets in the
// result at which a page starts with a new record.
func stripPageHeaders(s Segment, content []byte) (body []byte, boundaries []int) {
	body = make([]byte, 0, len(content)+walPage)
	address, header := uint64(s.start()), longPageHeader
	for page := range slices.Chunk(content, walPage) {
		if len(page) < walPage || binary.NativeEndian.Uint64(page[8:]) != address {
			break
		}
		if !continuesRecord(page) {
			boundaries = append(boundaries, len(body))
		}
		body = append(body, page[header:]...)
		address, header = address+walPage, shortPageHeader
	}
	return body, boundaries
}

// offsetInSegment adds the page headers to an offset in the result of stripPageHeaders.
func offsetInSegment(offset int) int {
	const firstPage, otherPages = walPage - longPageHeader, walPage - shortPageHeader
	if offset < firstPage {
		return longPageHeader + offset
	}
	offset -= firstPage
	return (1+offset/otherPages)*walPage + shortPageHeader + offset%otherPages
}

// decodeRecord decodes a WAL record. It returns false if the record has no RecordKind or is too short.
func decodeRecord(record []byte) (Record, bool) {
	rmgr, info := record[recordRmgr], record[recordInfo]&0xF0
	var r Record
	switch operation := info & operationMask; {
	case rmgr == rmgrDatabase, rmgr == rmgrTablespace, rmgr == rmgrHeap && operation == heapInplace:
		return Record{Kind: NonTransactional}, true
	case rmgr == rmgrXact && (operation == xactCommit || operation == xactCommitPrepared):
		r.Kind = Commit
	case rmgr == rmgrXact && (operation == xactAbort || operation == xactAbortPrepared):
		r.Kind = Abort
	case rmgr == rmgrXLOG && info == xlogRestorePoint:
		r.Kind = RestorePoint
	default:
		return r, false
	}
	data := skipDataHeaders(record[recordHeader:])
	if len(data) < 8 {
		return r, false
	}
	r.Time = time.UnixMicro(int64(binary.NativeEndian.Uint64(data)) + postgresEpoch*1e6).UTC() //nolint:gosec // PostgreSQL stores a signed number
	if r.Kind == RestorePoint {
		name, _, _ := bytes.Cut(data[8:], []byte{0})
		r.Name = string(name)
	}
	return r, true
}

// skipDataHeaders returns the main data of a record that refers to no blocks.
func skipDataHeaders(rest []byte) []byte {
	for len(rest) > 5 {
		switch rest[0] {
		case blockTopLevelXID:
			rest = rest[5:]
		case blockOrigin:
			rest = rest[3:]
		case blockDataLong:
			return rest[5:]
		case blockDataShort:
			return rest[2:]
		default:
			return nil
		}
	}
	return nil
}
