package extsort_test

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/extsort"
)

func TestSorter_sortsLikeSlicesSort(t *testing.T) {
	t.Parallel()
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 0))
		s := extsort.Sorter{Dir: t.TempDir(), RunBytes: []int{1, 300, 5000, 0}[seed%4]}
		want := make([]string, r.IntN(10)*r.IntN(40))
		for i := range want {
			want[i] = strings.Repeat(string([]byte{byte(r.IntN(256)), byte(r.IntN(2))}), []int{1, 2, 100, 9000}[r.IntN(4)])
			if err := s.Add([]byte(want[i])); err != nil {
				t.Fatal(err)
			}
		}
		slices.Sort(want)
		for range 2 {
			var got []string
			reader, err := s.Read()
			for ; err == nil && reader.Record() != nil; err = reader.Advance() {
				got = append(got, string(reader.Record()))
			}
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("seed %d: %d of %d records, or in the wrong order: %v", seed, len(got), len(want), err)
			}
		}
		if files, err := os.ReadDir(s.Dir); err != nil || len(files) > 0 {
			t.Errorf("the directory has %d files: %v", len(files), err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestSorter_limitsItsRuns(t *testing.T) {
	t.Parallel()
	s := extsort.Sorter{Dir: t.TempDir(), RunBytes: 1}
	defer s.Close()
	var err error
	for i := 0; i < 3000 && err == nil; i++ {
		err = s.Add([]byte("a"))
	}
	if err == nil || !strings.Contains(err.Error(), "has reached its limit") {
		t.Errorf("got %v, want an error about the limit", err)
	}
}
