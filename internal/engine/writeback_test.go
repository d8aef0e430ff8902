package engine

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// make bench-scale measures the effect of the writeback on requests.
func TestListLargeSpill(t *testing.T) {
	t.Parallel()
	database := filepath.Join(t.TempDir(), "copy.duckdb")
	for _, step := range []struct {
		suffix string
		size   int64
		want   int
	}{{"", 2 * maxUnpacedBytes, 0}, {".tmp/a", maxUnpacedBytes, 0}, {".tmp/b", 1, 2}} {
		path := database + step.suffix
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600), os.Truncate(path, step.size)); err != nil {
			t.Fatal(err)
		}
		if got := listLargeSpill(database); len(got) != step.want {
			t.Errorf("after the creation of %s, the list is %q, want %d files", path, got, step.want)
		}
	}
}
