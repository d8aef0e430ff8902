// Package sdk runs the unit tests of the Python and Node.js SDKs as part of the Go test suites. It contains only tests.
package sdk

import (
	"context"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"
)

func TestPython(t *testing.T) {
	t.Parallel()
	runUnitTests(t, "python", `Ran [1-9]\d* tests`, "python3", "-B", "-m", "unittest")
}

func TestPython_underWSGIServers(t *testing.T) {
	t.Parallel()
	requirePrograms(t, "uwsgi_python3", "gunicorn")
	runUnitTests(t, "python", `Ran [1-9]\d* tests`, "python3", "-B", "-m", "unittest", "tests.wsgi_servers")
}

func TestNode(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("node/test/*.test.js")
	if err != nil {
		t.Fatal(err)
	}
	runUnitTests(t, ".", `# pass [1-9]`, "node", append([]string{"--test", "--test-reporter=tap"}, files...)...)
}

func requirePrograms(t *testing.T, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed: make test installs it", program)
		}
	}
}

// runUnitTests runs a test runner in dir. The output must match summary, because a runner that finds no test succeeds too.
func runUnitTests(t *testing.T, dir, summary, program string, args ...string) {
	t.Helper()
	requirePrograms(t, program)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.WaitDelay = dir, time.Second
	output, err := cmd.CombinedOutput()
	if err != nil || !regexp.MustCompile(summary).Match(output) {
		t.Fatalf("%s failed or ran no test: %v\n%s", cmd, err, output)
	}
}
