// Package released provides the source and the binaries of earlier releases for compatibility tests. See
// docs/reference/compatibility.md.
package released

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Release is a published version of xpd.
type Release struct {
	Version string // the release number, such as 0.3
	Format  int    // the version of its storage format
	Commit  string
}

// All returns the earlier releases, the oldest first. Other code takes the commits of releases from this table.
func All() []Release {
	return []Release{
		{Version: "0.1", Format: 1, Commit: "403573d58cb1f588d6eb187f10622cf4f16b1b12"},
		{Version: "0.2", Format: 2, Commit: "ea72c75e224ecd3f46c06044203a27a08b2669b5"},
		{Version: "0.3", Format: 3, Commit: "e40197a4c5ae7e3e49fb35915e908724e5a863f4"},
		{Version: "0.4", Format: 4, Commit: "bb0283439091964b5a263ae42c333fd2b10a9c4a"},
		{Version: "0.5", Format: 5, Commit: "e777c34989894539c4914e48e372dd60370ccf0c"},
	}
}

func (r Release) String() string { return r.Version }

// Source extracts the release's source into a temporary directory and returns the path. The test is skipped if the Git
// history lacks the commit.
func (r Release) Source(tb testing.TB) string {
	tb.Helper()
	root, err := moduleRoot(tb)
	if err != nil {
		tb.Fatal(err)
	}
	git := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(tb.Context(), "git", append([]string{"-c", "safe.directory=*", "-C", root}, args...)...)
		cmd.Stderr = tb.Output()
		return cmd
	}
	if err := git("cat-file", "-e", r.Commit+"^{commit}").Run(); err != nil {
		tb.Skipf("this checkout does not contain the released commit %s: run git fetch --unshallow or git fetch origin %[1]s", r.Commit)
	}
	dir := tb.TempDir()
	archive, unpack := git("archive", r.Commit), exec.CommandContext(tb.Context(), "tar", "-x", "-C", dir)
	unpack.Stderr = tb.Output()
	if unpack.Stdin, err = archive.StdoutPipe(); err != nil {
		tb.Fatal(err)
	}
	if err := errors.Join(archive.Start(), unpack.Run(), archive.Wait()); err != nil {
		tb.Fatalf("unpack the release: %v", err)
	}
	return dir
}

// moduleRoot returns the directory of the module under test.
func moduleRoot(tb testing.TB) (string, error) {
	tb.Helper()
	out, err := exec.CommandContext(tb.Context(), "go", "env", "GOMOD").Output()
	return filepath.Dir(strings.TrimSpace(string(out))), err
}

// Build builds packages from the directory source into outputDir. It uses -trimpath, so the build cache works
// regardless of where the source is.
func Build(tb testing.TB, source, outputDir string, packages ...string) {
	tb.Helper()
	cmd := exec.CommandContext(tb.Context(), "go", append([]string{"build", "-trimpath", "-buildvcs=false", "-o", outputDir + "/"}, packages...)...)
	cmd.Dir = source
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		tb.Fatalf("build the release: %v\n%s", err, out)
	}
}
