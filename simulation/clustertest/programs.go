package clustertest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// Program returns the path of "xpd" or "pgctl", built from this checkout. If the test itself
// runs with the race detector, the program is built with the race detector too.
func Program(tb testing.TB, name string) string {
	tb.Helper()
	path, err := ProgramPath(name)
	if err != nil {
		tb.Fatal(err)
	}
	return path
}

// ProgramPath is Program for callers that have no testing.TB.
func ProgramPath(name string) (string, error) {
	dir, err := programDir()
	return filepath.Join(dir, name), err
}

// RaceEnabled reports whether this test binary was built with the race detector.
func RaceEnabled() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

//nolint:gochecknoglobals // each test process builds the programs once
var programDir = sync.OnceValues(buildPrograms)

// buildPrograms builds into the checkout's bin directory, as make build does. Go does not link a
// program that is up to date, so only the first test process of a run pays for the build.
func buildPrograms() (dir string, err error) {
	goMod, err := exec.Command("go", "env", "GOMOD").Output() //nolint:noctx // the result outlives the test that asked first
	if err != nil {
		return "", fmt.Errorf("find the checkout: %w", err)
	}
	root := filepath.Dir(strings.TrimSpace(string(goMod)))
	dir = filepath.Join(root, "bin")
	args, cgo := []string{"build"}, "CGO_ENABLED=0"
	if RaceEnabled() {
		dir = filepath.Join(dir, "race")
		args, cgo = append(args, "-race"), "CGO_ENABLED=1"
	}

	// The lock keeps a test from starting a program that another test process is still writing.
	lock, err := os.Open(root)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("lock %s: %w", root, err)
	}
	build := exec.Command("go", append(args, "-o", dir+"/", "./cmd/xpd", "./cmd/pgctl")...) //nolint:noctx // see above
	build.Dir, build.Env = root, append(os.Environ(), cgo)
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build xpd and pgctl: %w\n%s", err, out)
	}
	return dir, nil
}
