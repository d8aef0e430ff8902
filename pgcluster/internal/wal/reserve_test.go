package wal

import (
	"os"
	"testing"
)

func TestReserveTimelines_keepsOnlyPlaceholdersBelowARealTimeline(t *testing.T) {
	t.Parallel()
	d := Dir{Path: t.TempDir()}
	if err := os.WriteFile(d.file("00000004.history"), []byte("1\t0/100\tpromoted\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	expectFiles := func(err error, want int) {
		t.Helper()
		if files, _ := os.ReadDir(d.Path); err != nil || len(files) != want {
			t.Fatalf("error %v and the files %v, want %d files", err, files, want)
		}
	}
	expectFiles(d.ReserveTimelines(1, 20), 18)
	expectFiles(d.DropUnusedPlaceholders(), 3)
	if l, err := d.Lineage(4); err != nil || l.Current() != 4 || !d.IsPlaceholder("00000003.history") {
		t.Errorf("lineage %v, error %v", l, err)
	}
}
