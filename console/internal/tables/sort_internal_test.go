package tables

import (
	"slices"
	"testing"
)

func TestSortKeys(t *testing.T) {
	t.Parallel()
	for _, want := range [][]string{
		{"−1,200.50 EUR", "−3 EUR", "+9 EUR", "1,000 EUR", "too few", "–"},
		{"<0.0001", "0.02", "1.0000"},
		{"900 µs", "12 ms", "1.2 s", "3 minutes", "2 hours", "10 days"},
		{"900 kB", "12 MB", "1 GB"},
		{"28 Feb 2026", "1 Mar 2026", "9 Jan 2027"},
		{"2026-01-01T01:00:00+02:00", "2026-01-01T00:30:00Z"},
		{"apple", "Banana", ""},
	} {
		got := slices.Clone(want)
		slices.Reverse(got)
		slices.SortStableFunc(got, func(a, b string) int { return sortKeyOfText(a).compare(sortKeyOfText(b), false) })
		if !slices.Equal(got, want) {
			t.Errorf("sorted %q, want %q", got, want)
		}
	}
}
