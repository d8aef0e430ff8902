package wal

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// written is the WAL of two segments, from the LSN of the size of one.
type written struct {
	wal      []byte
	at, prev uint64 // of the next record and the last
}

const smallSegment = 1 << 20

func newWritten() *written {
	w := &written{wal: make([]byte, 2*smallSegment), at: smallSegment}
	for range 3 {
		w.put(100, 0)
	}
	return w
}

// put appends a record with so many bytes after its header.
func (w *written) put(size int, info byte) {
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
			w.begin()
		}
		if i == 0 {
			w.prev = w.at
		}
		w.wal[w.at-smallSegment] = b
		w.at++
	}
	w.at = (w.at + 7) &^ 7
}

// begin writes the header of a page.
func (w *written) begin() {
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

func (w *written) save(t *testing.T) Dir {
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
		more  func(w *written) (end uint64)
		known bool
		whole bool
	}{
		{"few records", func(w *written) uint64 { return w.at }, true, true},
		{"records of all sizes, into the next segment", func(w *written) uint64 {
			for size := range 500 {
				w.put(7*size, 0)
			}
			return w.at
		}, true, true},
		{"a record that fills its page", func(w *written) uint64 {
			w.put(int(walPage-w.at%walPage)-recordHeader, 0)
			return w.at
		}, true, true},
		{"the rest of a segment is empty", func(w *written) uint64 {
			w.put(0, walSwitch)
			w.at = 2 * smallSegment
			w.put(10, 0)
			return w.at
		}, true, true},
		{"half a record", func(w *written) uint64 {
			end := w.at
			w.put(3*walPage, 0)
			clear(w.wal[end-smallSegment+walPage:])
			return end
		}, true, false},
		{"a record that was not written as it was made", func(w *written) uint64 {
			end := w.at
			w.put(50, 0)
			w.wal[end-smallSegment+40]++
			return end
		}, true, false},
		{"a record that was here before", func(w *written) uint64 {
			end := w.at
			w.prev = 77
			w.put(50, 0)
			return end
		}, true, false},
		{"a hole", func(w *written) uint64 {
			end := w.at
			w.put(50, 0)
			w.put(walPage, 0)
			w.wal[end-smallSegment]++
			return end
		}, false, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			w := newWritten()
			want := tt.more(w)
			dir := w.save(t)
			got, known := dir.scanToEnd(1, smallSegment, smallSegment)
			if uint64(got) != want || known != tt.known {
				t.Errorf("endAfter() = %v, known: %t; want %v, known: %t", got, known, pgcluster.LSN(want), tt.known)
			}
			if whole := dir.endsCleanly(pgcluster.Position{Timeline: 1, LSN: got}, smallSegment); whole != tt.whole {
				t.Errorf("endsWhole() = %t, want %t", whole, tt.whole)
			}
		})
	}
}

// A primary is sealed only if its log ends where its successor's does.
func TestDir_EndsAt(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		more func(w *written) (end uint64)
		want bool
	}{
		{"nothing more", func(w *written) uint64 { return w.at }, true},
		{"one more record", func(w *written) uint64 {
			end := w.at
			w.put(50, 0)
			return end
		}, false},
		{"half a record more", func(w *written) uint64 {
			end := w.at
			w.put(50, 0)
			clear(w.wal[end-smallSegment+30:])
			return end
		}, false},
		{"a record that was flushed to the end of a page", func(w *written) uint64 {
			end := (w.at/walPage + 1) * walPage
			w.put(walPage, 0)
			clear(w.wal[end-smallSegment:])
			return end
		}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			w := newWritten()
			start := w.prev
			end := tt.more(w)
			if got := w.save(t).EndsAt(pgcluster.LSN(start), pgcluster.Position{Timeline: 1, LSN: pgcluster.LSN(end)}); got != tt.want {
				t.Errorf("EndsAt() = %t, want %t", got, tt.want)
			}
		})
	}
}
