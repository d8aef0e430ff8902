package quickstart

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/clustertest"
)

// prepareCheckout returns a temporary directory that contains bin/xpd, bin/pgctl and the SDKs, as a built checkout does.
func prepareCheckout(t *testing.T) string {
	t.Helper()
	dir := pgtest.Dir(t)
	if err := os.Symlink(filepath.Dir(clustertest.Program(t, "xpd")), filepath.Join(dir, "bin")); err != nil {
		t.Fatal(err)
	}
	testkit.NoError(t, os.Symlink(testkit.Must(filepath.Abs("../../sdk"))(t), filepath.Join(dir, "sdk")))
	return dir
}

// startLocal runs xpd local in dir as make run does, but on free ports. It returns the HTTP ports of the three nodes
// once the cluster is ready, and the output up to the first example request. The cluster stops when the test ends.
func startLocal(t *testing.T, dir string, flags ...string) (ports []string, output string) {
	t.Helper()
	local := exec.CommandContext(t.Context(), dir+"/bin/xpd", "local", "--dir", ".local", "--base-port", "0", "--pg-bin", pgtest.BinDir(t))
	local.Args = append(local.Args, flags...)
	local.Dir, local.Env = dir, cleanEnvironment()
	local.Cancel = func() error { return local.Process.Signal(syscall.SIGINT) }
	local.WaitDelay = time.Minute
	var stderr strings.Builder
	local.Stderr = &stderr
	stdout, err := local.StdoutPipe()
	if err == nil {
		err = local.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = local.Wait() // always reports the cancelled context; the exit status is checked below
		if t.Failed() || !local.ProcessState.Success() {
			t.Errorf("xpd local ended with %v:\n%s", local.ProcessState, stderr.String())
		}
	})

	// xpd local exits if the cluster does not become ready in time, which ends the loop.
	nodeURL := regexp.MustCompile(`^  https?://127\.0\.0\.1:(\d+)$`)
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		output += lines.Text() + "\n"
		if match := nodeURL.FindStringSubmatch(lines.Text()); match != nil {
			ports = append(ports, match[1])
		}
		if len(ports) == 3 && strings.HasPrefix(lines.Text(), "  curl ") {
			return ports, output
		}
	}
	t.Fatal("xpd local did not print the addresses of three nodes")
	return nil, output
}

// runShell runs script with bash in dir and returns its output. Any failing command fails the test.
func runShell(t *testing.T, dir, script string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-euc", script)
	shell.Dir, shell.Env, shell.WaitDelay = dir, cleanEnvironment(), time.Second
	out, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("the tutorial's commands failed: %v\n%s", err, out)
	}
	return string(out)
}

// cleanEnvironment returns the environment without the variables that could send the tutorial's requests elsewhere.
func cleanEnvironment() []string {
	return slices.DeleteFunc(os.Environ(), regexp.MustCompile(`^(XPD_|PGCTL_|(?i:\w+_proxy=))`).MatchString)
}
