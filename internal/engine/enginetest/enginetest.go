// Package enginetest finds the report engine for tests.
package enginetest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/xpd-platform/xpd/internal/engine"
)

// Program returns a program that runs the engine from PATH, or else the engine that make build has written. The engine keeps the
// normal CPU priority, because parallel tests leave no idle time.
func Program(tb testing.TB) string {
	tb.Helper()
	path, err := engine.Find("")
	if err != nil {
		module, _ := exec.CommandContext(tb.Context(), "go", "env", "GOMOD").Output() // LookPath reports the failure.
		if path, err = exec.LookPath(filepath.Join(filepath.Dir(string(module)), "bin", engine.Program)); err != nil {
			tb.Fatalf("the test needs the report engine, so run make build first: %v", err)
		}
	}
	script := filepath.Join(tb.TempDir(), engine.Program)
	syscall.ForkLock.RLock() // A process that inherited the open file would make the script fail with ETXTBSY.
	defer syscall.ForkLock.RUnlock()
	text := fmt.Sprintf("#!/bin/sh\nexec '%s' serve --keep-priority\n", strings.ReplaceAll(path, `'`, `'\''`))
	if err := os.WriteFile(script, []byte(text), 0o700); err != nil { //nolint:gosec // The script must be executable.
		tb.Fatal(err)
	}
	return script
}
