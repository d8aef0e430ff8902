package throttle

import (
	"context"
	"errors"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestPaceProcess_stopsTheProcessAndLeavesItRunning(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), "cat")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := cmd.StdinPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	var busy Sample
	busy.Latencies[0] = 500
	limiter := New(nil)
	limiter.Adjust(busy)
	ctx, cancel := context.WithTimeout(NewContext(t.Context(), limiter), time.Minute)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() }) // ends the waits below if the test fails

	stop := PaceProcess(ctx, "backup", cmd.Process.Pid)
	if err := unix.Waitid(unix.P_PID, cmd.Process.Pid, new(unix.Siginfo), unix.WSTOPPED, nil); err != nil {
		t.Errorf("the process was not stopped: %v", err)
	}
	stop()
	if err := errors.Join(input.Close(), cmd.Wait()); err != nil {
		t.Errorf("the process did not finish its work: %v", err)
	}
}
