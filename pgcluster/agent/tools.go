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

// tools runs PostgreSQL's binaries as the PostgreSQL user.
type tools struct {
	binDir       func() string
	paths        paths
	owner        userfs.Owner
	userSettings *pgconf.UserSettings
}

// runTool runs a PostgreSQL binary to completion as the PostgreSQL user, with password as PGPASSWORD unless it is empty. It runs in
// the node's pg directory, where Postmaster.KillOrphans finds the process if xpd dies. When ctx ends, the process and its children are killed.
func (t *tools) runTool(ctx context.Context, password, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, filepath.Join(t.binDir(), name), args...)
	cmd.Dir = t.paths.pg
	cmd.Env = t.userSettings.Adopted().Variables()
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
