package filename_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/feed/internal/filename"
)

func TestCompare(t *testing.T) {
	t.Parallel()
	sorted := strings.Fields(`0 00 2026-9-30 2026-10-1 B a a-0.csv a-09.csv a-9.csv a-010.csv a-10.csv a-99999999999999999999.csv
		a-100000000000000000000.csv a-b.csv a.csv a1 day=9/z day=10/a`)
	for i, a := range sorted {
		for j, b := range sorted {
			if got, want := filename.Compare(a, b), cmp.Compare(i, j); got != want {
				t.Errorf("Compare(%q, %q) = %d, want %d", a, b, got, want)
			}
		}
	}
}
