package wal

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
)

// divergedFixture is a temporary directory for saved diverged WAL.
type divergedFixture struct {
	Diverged

	t *testing.T
}

func newDivergedFixture(t *testing.T) divergedFixture {
	t.Helper()
	return divergedFixture{t: t, Diverged: Diverged{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}}
}

// addCopy creates the directory of one saved copy. If size is 0, the directory has no manifest, like an incomplete
// copy.
func (k divergedFixture) addCopy(name string, at time.Time, size int64) {
	k.t.Helper()
	path := filepath.Join(k.Dir, name)
	if err := os.Mkdir(path, 0o700); err != nil {
		k.t.Fatal(err)
	}
	if size == 0 {
		return
	}
	b, err := json.Marshal(manifest{SetAside: pgcluster.SetAside{At: at, Bytes: size, Path: path}})
	if err != nil {
		k.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(path, manifestFile), b, 0o600); err != nil {
		k.t.Fatal(err)
	}
}

func (k divergedFixture) expectCopies(want ...string) {
	k.t.Helper()
	var got []string
	for _, f := range k.listManifests() {
		got = append(got, filepath.Base(f.Path))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		k.t.Errorf("directories, oldest first (-want +got):\n%s", diff)
	}
}

// Copies are ordered by sequence number, so the latest copy counts as the newest even after the clock was set back.
// Copies with the names of an older xpd come before the numbered copies.
func TestDiverged_prunesBySequenceNumber(t *testing.T) {
	t.Parallel()
	k := newDivergedFixture(t)
	noon := time.Date(2026, 11, 29, 12, 0, 0, 0, time.UTC)
	k.addCopy("1-0_60-1795953600000000001", noon.Add(time.Hour), 1)
	k.addCopy("1-0_50-1795953600000000000", noon, 1)
	var want []string
	for i := range 10 {
		at := noon.Add(-time.Duration(i) * time.Hour)
		name := divergedDirName(1, pgcluster.SetAside{At: at, From: pgcluster.Position{Timeline: 1, LSN: 0x70}}, k.listManifests())
		if i == 0 && name != "1-0_70-20261129T120000Z-1" {
			t.Errorf("the first is called %s", name)
		}
		k.addCopy(name, at, 1)
		want = append(want, name)
	}
	k.addCopy("1-0_70-20261129T120000Z-99", noon, 0)
	k.expectCopies(append([]string{"1-0_70-20261129T120000Z-99", "1-0_50-1795953600000000000", "1-0_60-1795953600000000001"}, want...)...)
	if err := k.prune(); err != nil {
		t.Fatal(err)
	}
	k.expectCopies(want[5:]...)
}

func TestDiverged_freeDiskSpace(t *testing.T) {
	t.Parallel()
	const tera = 1 << 40 // far more than other processes can write during the test
	free, err := disk.Free(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		need uint64
		want []string
	}{
		{1, []string{"half-0-0-4", "1-0_0-0-1", "1-0_0-0-2", "1-0_0-0-3"}},
		{free + tera, []string{"1-0_0-0-2", "1-0_0-0-3"}},
		{free + 3*tera, []string{"1-0_0-0-3"}},
		{free + 9*tera, []string{"1-0_0-0-1", "1-0_0-0-2", "1-0_0-0-3"}}, // Deleting every copy would not be enough.
	}
	for _, tt := range tests {
		t.Run(strconv.FormatUint(tt.need, 10), func(t *testing.T) {
			t.Parallel()
			k := newDivergedFixture(t)
			for i := range 3 {
				k.addCopy(fmt.Sprintf("1-0_0-0-%d", i+1), time.Unix(1, 0), 2*tera)
			}
			k.addCopy("half-0-0-4", time.Time{}, 0)
			if err := k.freeDiskSpace(t.Context(), tt.need); err != nil {
				t.Fatal(err)
			}
			k.expectCopies(tt.want...)
		})
	}
}
