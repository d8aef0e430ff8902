package pgtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Installation is a copy of the machine's PostgreSQL installation, in which a test may replace files.
type Installation struct{ Bin, Lib, Share string }

// CopyInstallation copies the installation of BinDir into a temporary directory.
func CopyInstallation(tb testing.TB) Installation {
	tb.Helper()
	out, err := exec.CommandContext(tb.Context(), filepath.Join(BinDir(tb), "pg_config"), "--bindir", "--pkglibdir", "--sharedir").Output()
	if err != nil {
		tb.Fatal(err)
	}
	root, dirs := Dir(tb), strings.Fields(string(out))
	for _, dir := range dirs {
		if err := os.MkdirAll(root+dir, 0o755); err != nil {
			tb.Fatal(err)
		}
		if out, err := exec.CommandContext(tb.Context(), "cp", "-R", dir+"/.", root+dir).CombinedOutput(); err != nil {
			tb.Fatalf("cp: %v: %s", err, out)
		}
	}
	return Installation{Bin: root + dirs[0], Lib: root + dirs[1], Share: root + dirs[2]}
}

// Install creates or replaces a file as dpkg does: it writes a temporary file and renames it.
func Install(tb testing.TB, path string, content []byte) {
	tb.Helper()
	if err := os.WriteFile(path+".dpkg-new", content, 0o644); err != nil {
		tb.Fatal(err)
	}
	if err := os.Rename(path+".dpkg-new", path); err != nil {
		tb.Fatal(err)
	}
}
