package wal

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// walBuilder builds two WAL segments in memory. The first segment starts at the LSN smallSegment.
type walBuilder struct {
	wal      []byte
	at, prev uint64 // the LSNs of the next record and of the previous record
}

const smallSegment = 1 << 20

func newWALBuilder() *walBuilder {
	w := &walBuilder{wal: make([]byte, 2*smallSegment), at: smallSegment}
	for range 3 {
		w.appendRecord(100, 0)
	}
	return w
}

// appendRecord appends a record with size bytes of payload.
func (w *walBuilder) appendRecord(size int, info byte) {
	record := make([]byte, recordHeader+size)
	for i := range record {
		record[i] = byte(i)
	}
	binary.NativeEndian.PutUint32(record, uint32(len(record)))
	binary.NativeEndian.PutUint64(record[recordPrev:], w.prev)
	record[recordInfo], record[recordRmgr] = info, 0
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	sum := crc32.Checksum(record[recordHeader:], castagnoli)
	binary.NativeEndian.PutUint32(record[recordCRC:], crc32.Update(sum, castagnoli, record[:recordCRC]))
	for i, b := range record {
		if w.at%walPage == 0 {
			if page := w.wal[w.at-smallSegment:]; i > 0 {
				binary.NativeEndian.PutUint16(page[2:], continuationFlag)
				binary.NativeEndian.PutUint32(page[continuationSize:], uint32(len(record)-i))
			}
			w.writePageHeader()
		}
		if i == 0 {
			w.prev = w.at
		}
		w.wal[w.at-smallSegment] = b
		w.at++
	}
	w.at = (w.at + 7) &^ 7
}

// writePageHeader writes a page header at the current position.
func (w *walBuilder) writePageHeader() {
	page := w.wal[w.at-smallSegment:]
	binary.NativeEndian.PutUint64(page[8:], w.at)
	if w.at%smallSegment == 0 {
		binary.NativeEndian.PutUint16(page[2:], binary.NativeEndian.Uint16(page[2:])|longHeaderFlag)
		binary.NativeEndian.PutUint32(page[headerSegmentSize:], smallSegment)
		w.at += longPageHeader
	} else {
		w.at += shortPageHeader
	}
}

func (w *walBuilder) writeSegments(t *testing.T) Dir {
	t.Helper()
	dir := t.TempDir()
	for i := range uint64(2) {
		s := Segment{Timeline: 1, Number: i + 1, Size: smallSegment}
		if err := os.WriteFile(filepath.Join(dir, s.Name()), w.wal[i*smallSegment:][:smallSegment], 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Dir{Path: dir}
}

func TestDir_scanToEnd(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name  string
		build func(w *walBuilder) (end uint64)
		known bool
		clean bool
	}{
		{"few records", func(w *walBuilder) uint64 { return w.at }, true, true},
		{"records of all sizes, into the next segment", func(w *walBuilder) uint64 {
			for size := range 500 {
				w.appendRecord(7*size, 0)
			}
			return w.at
		}, true, true},
		{"a record that fills its page", func(w *walBuilder) uint64 {
			w.appendRecord(int(walPage-w.at%walPage)-recordHeader, 0)
			return w.at
		}, true, true},
		{"the rest of a segment is empty", func(w *walBuilder) uint64 {
			w.appendRecord(0, walSwitch)
			w.at = 2 * smallSegment
			w.appendRecord(10, 0)
			return w.at
		}, true, true},
		{"half a record", func(w *walBuilder) uint64 {
			end := w.at
			w.appendRecord(3*walPage, 0)
			clear(w.wal[end-smallSegment+walPage:])
			return end
		}, true, false},
		{"a record that was not written as it was made", func(w *walBuilder) uint64 {
			end := w.at
			w.appendRecord(50, 0)
			w.wal[end-smallSegment+40]++
			return end
		}, true, false},
		{"a record that was here before", func(w *walBuilder) uint64 {
			end := w.at
			w.prev = 77
			w.appendRecord(50, 0)
			return end
		}, true, false},
		{"a hole", func(w *walBuilder) uint64 {
			end := w.at
			w.appendRecord(50, 0)
			w.appendRecord(walPage, 0)
			w.wal[end-smallSegment]++
			return end
		}, false, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			w := newWALBuilder()
			want := tt.build(w)
			dir := w.writeSegments(t)
			got, known := dir.scanToEnd(1, smallSegment, smallSegment)
			if uint64(got) != want || known != tt.known {
				t.Errorf("scanToEnd() = %v, known: %t; want %v, known: %t", got, known, pgcluster.LSN(want), tt.known)
			}
			if clean := dir.endsCleanly(pgcluster.Position{Timeline: 1, LSN: got}, smallSegment); clean != tt.clean {
				t.Errorf("endsCleanly() = %t, want %t", clean, tt.clean)
			}
		})
	}
}

// EndsAt accepts only the exact end of the WAL, because a switchover relies on the old primary having no WAL beyond its
// successor's position.
func TestDir_EndsAt(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name  string
		build func(w *walBuilder) (end uint64)
		want  bool
	}{
		{"nothing more", func(w *walBuilder) uint64 { return w.at }, true},
		{"one more record", func(w *walBuilder) uint64 {
			end := w.at
			w.appendRecord(50, 0)
			return end
		}, false},
		{"half a record more", func(w *walBuilder) uint64 {
			end := w.at
			w.appendRecord(50, 0)
			clear(w.wal[end-smallSegment+30:])
			return end
		}, false},
		{"a record that was flushed to the end of a page", func(w *walBuilder) uint64 {
			end := (w.at/walPage + 1) * walPage
			w.appendRecord(walPage, 0)
			clear(w.wal[end-smallSegment:])
			return end
		}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			w := newWALBuilder()
			start := w.prev
			end := tt.build(w)
			if got := w.writeSegments(t).EndsAt(pgcluster.LSN(start), pgcluster.Position{Timeline: 1, LSN: pgcluster.LSN(end)}); got != tt.want {
				t.Errorf("EndsAt() = %t, want %t", got, tt.want)
			}
		})
	}
}
