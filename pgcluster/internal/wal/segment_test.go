package wal

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestRecordEnd(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		start  pgcluster.LSN
		length uint32
		want   pgcluster.LSN
	}{
		{"padded to eight bytes", 0x2000028, 114, 0x20000a0},
		{"ends with the page", 0x2001f88, 120, 0x2002000},
		{"crosses a page header", 0x2001fc0, 114, 0x2002000 + 24 + 56},
		{"crosses into the next segment", 0x2ffffc0, 114, 0x3000000 + 40 + 56},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			if got := recordEnd(tt.start, tt.length, 16<<20); got != tt.want {
				t.Errorf("recordEnd(%v, %d) = %v, want %v", tt.start, tt.length, got, tt.want)
			}
		})
	}
}

func TestSegment_nameRoundTrip(t *testing.T) {
	t.Parallel()
	for _, want := range []Segment{{1, 1, 16 << 20}, {2, 255, 16 << 20}, {2, 256, 16 << 20}, {0x1f, 0x123456, 16 << 20}, {3, 1025, 4 << 20}} {
		got, ok := ParseSegment(want.Name(), want.Size)
		if !ok || got != want {
			t.Errorf("ParseSegment(%q) = %v, %v, want %v", want.Name(), got, ok, want)
		}
	}
	if got := segmentOf(3, 0x1_0300_0000, 16<<20).Name(); got != "000000030000000100000003" {
		t.Errorf("name = %s", got)
	}
	for _, bad := range []string{"00000002.history", "00000001000000000000000G", "000000010000000000000001.partial"} {
		if _, ok := ParseSegment(bad, 16<<20); ok {
			t.Errorf("ParseSegment(%q) accepts it", bad)
		}
	}
}

// TimelineAt ignores a segment that was recycled under a newer timeline's name, because its pages have old addresses.
func TestTimelineAt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writePage := func(timeline pgcluster.Timeline, number uint64, at pgcluster.LSN) {
		t.Helper()
		s := Segment{Timeline: timeline, Number: number, Size: 16 << 20}
		f, err := os.OpenFile(filepath.Join(dir, s.Name()), os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		var header [longPageHeader]byte
		binary.NativeEndian.PutUint64(header[8:], uint64(at))
		if uint64(at)%s.Size == 0 {
			binary.NativeEndian.PutUint16(header[2:], longHeaderFlag)
			binary.NativeEndian.PutUint32(header[headerSegmentSize:], uint32(s.Size))
		}
		if _, err := f.WriteAt(header[:], int64(uint64(at)%s.Size)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "000000010000000000000001"), make([]byte, 64), 0o600); err != nil {
		t.Fatal(err) // The file simulates a preallocated, unused segment.
	}
	writePage(1, 3, 0x3000000)
	writePage(1, 3, 0x3002000)
	writePage(2, 3, 0x3000000)
	writePage(3, 3, 0x1000000) // recycled

	for at, want := range map[pgcluster.LSN]pgcluster.Timeline{0x3001000: 2, 0x3002100: 1, 0x3002000: 2, 0x4000000: 2} {
		got, err := (Dir{Path: dir}).TimelineAt(at)
		if err != nil || got != want {
			t.Errorf("TimelineAt(%v) = %d, %v, want %d", at, got, err, want)
		}
	}
	for _, at := range []pgcluster.LSN{0, 0x3004001, 0x4000001} {
		if got, err := (Dir{Path: dir}).TimelineAt(at); err == nil {
			t.Errorf("TimelineAt(%v) = %d, want an error", at, got)
		}
	}
}

func TestDir_FindMissingSwitch(t *testing.T) {
	t.Parallel()
	const at = smallSegment + 100
	once := pgcluster.Lineage{{Parent: 1, At: at, Child: 2}}
	twice := pgcluster.Lineage{once[0], {Parent: 2, At: at + 100, Child: 3}}
	written, recycled := newWALBuilder().wal[:smallSegment], make([]byte, smallSegment)
	for name, tt := range map[string]struct {
		lineage pgcluster.Lineage
		files   map[pgcluster.Timeline][]byte
		want    bool
	}{
		"only the old timeline":                  {once, map[pgcluster.Timeline][]byte{1: written}, true},
		"both timelines":                         {once, map[pgcluster.Timeline][]byte{1: written, 2: written}, false},
		"only the new timeline":                  {once, map[pgcluster.Timeline][]byte{2: written}, false},
		"an unwritten file of the new timeline":  {once, map[pgcluster.Timeline][]byte{1: written, 2: recycled}, true},
		"two switches, and the last timeline":    {twice, map[pgcluster.Timeline][]byte{1: written, 3: written}, false},
		"two switches, and the timeline between": {twice, map[pgcluster.Timeline][]byte{1: written, 2: written}, true},
	} {
		d := Dir{Path: t.TempDir()}
		for timeline, content := range tt.files {
			if err := os.WriteFile(d.file(segmentOf(timeline, at, smallSegment).Name()), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got, found := d.FindMissingSwitch(tt.lineage); found != tt.want || found && got != at {
			t.Errorf("%s: the result is %v, %v, want %v", name, got, found, tt.want)
		}
	}
}
