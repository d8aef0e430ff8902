package agent

import (
	"errors"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
)

// The test checks the messages of the real pg_rewind. A connection error must be recognized, because it is no reason
// for a clone.
func TestIsRewindConnectError(t *testing.T) {
	t.Parallel()
	cred, err := pgtest.Credential()
	if err != nil {
		t.Fatal(err)
	}
	for source, want := range map[string]bool{
		"--source-server=host=no..name":     true, // The name is invalid, so no DNS query is sent.
		"--source-server=host=/nonexistent": true,
		"--source-pgdata=/nonexistent":      false,
	} {
		cmd := exec.CommandContext(t.Context(), filepath.Join(pgtest.BinDir(t), "pg_rewind"), "--target-pgdata=/usr", source)
		cmd.Dir, cmd.Env, cmd.SysProcAttr = "/", []string{"LC_ALL=C"}, &syscall.SysProcAttr{Credential: cred}
		out, _ := cmd.CombinedOutput()
		if got := isRewindConnectError(errors.New(lastLines(string(out)))); got != want {
			t.Errorf("isRewindConnectError(%q) = %v, want %v", out, got, want)
		}
	}
}
