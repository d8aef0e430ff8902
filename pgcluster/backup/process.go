package backup

import (
	"context"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// command returns a command that runs in dir as owner. When ctx ends, its whole process group receives endSignal.
func command(ctx context.Context, owner userfs.Owner, dir, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env = dir, []string{"PATH=/usr/bin:/bin"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: owner.Credential}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, endSignal) }
	cmd.WaitDelay = 5 * time.Second
	return cmd
}

// runUntilParentExits runs cmd so that cmd terminates when this process exits, even after kill -9. It calls afterStart once cmd
// has started, and then waits for cmd.
func runUntilParentExits(cmd *exec.Cmd, afterStart func()) error {
	runtime.LockOSThread() // Pdeathsig fires when the parent thread exits
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr.Pdeathsig = endSignal
	if err := cmd.Start(); err != nil {
		return err
	}
	afterStart()
	return cmd.Wait()
}

// endSignal makes PostgreSQL do a fast shutdown, and makes pgBackRest release its locks.
const endSignal = syscall.SIGINT
