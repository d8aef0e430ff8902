package pgconf

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// PostgreSQL does not start with a library that the host lacks.
func TestChoices_preloadsOnlyInstalledLibraries(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, sub := range []string{"data", "bin", "lib"} {
		if err := os.Mkdir(filepath.Join(dir, sub), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	write := func(name string) {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c := New(Options{Data: filepath.Join(dir, "data"), BinDir: filepath.Join(dir, "bin"), Saved: func() Saved { return Saved{} }})
	loads := func() string { return c.Wanted()["shared_preload_libraries"] }
	write("bin/postgres")
	if err := MarkStatements(userfs.Owner{}, filepath.Join(dir, "data")); err != nil {
		t.Fatal(err)
	}
	if got := loads(); got != "" {
		t.Errorf("without the library: %q", got)
	}
	write("lib/pg_stat_statements.so")
	if got := loads(); got != StatementsLibrary {
		t.Errorf("with the library: %q", got)
	}
	if err := os.Remove(filepath.Join(dir, "data", statementsFile)); err != nil {
		t.Fatal(err)
	}
	if got := loads(); got != "" {
		t.Errorf("in an existing cluster: %q", got)
	}
}
