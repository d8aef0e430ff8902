package agent

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// tools runs PostgreSQL's programs as its user.
type tools struct {
	binDir  func() string
	paths   paths
	owner   userfs.Owner
	choices *pgconf.Choices
}

// runTool runs one of PostgreSQL's programs to its end, as PostgreSQL's user, in
// our folder, where killOrphans finds it if we die. If ctx ends, the program and
// what it has started are ended too.
func (t *tools) runTool(ctx context.Context, password, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, filepath.Join(t.binDir(), name), args...)
	cmd.Dir = t.paths.pg
	cmd.Env = t.choices.Adopted().Variables()
	if password != "" {
		cmd.Env = append(cmd.Env, "PGPASSWORD="+password)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: t.owner.Credential}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 2 * time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		if ctx.Err() != nil {
			return fmt.Errorf("%s: %w", name, ctx.Err())
		}
		return fmt.Errorf("%s: %w: %s", name, err, lastLines(string(out)))
	}
	return nil
}
