package fence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"

	"golang.org/x/sys/unix"
)

// BeatsFD is the file descriptor from which the fence helper reads heartbeats. The helper is a separate process that stops
// PostgreSQL if xpd dies or hangs.
const BeatsFD = 3

// Supervisor runs in xpd. It keeps a helper process running and sends it heartbeats. All fields are required.
type Supervisor struct {
	Command []string    // the command line that starts a helper
	Dir     string      // the helper's working directory
	PIDFile string      // the helper's PID file
	LogFile string      // the helper's log file
	Beat    func() Beat // returns the heartbeat to send now
	Logger  *slog.Logger
}

const (
	restartDelay = time.Second // between two starts of a helper
	maxLog       = 1 << 20     // in bytes; a longer log is truncated when a helper starts
)

// Run keeps a helper running and sends it heartbeats until ctx ends. The helper then treats the closed pipe as the
// death of xpd, and keeps running as long as PostgreSQL does.
func (s Supervisor) Run(ctx context.Context) error {
	var children []int // helpers that have not been reaped yet
	for ctx.Err() == nil {
		pid, err := s.runHelper(ctx)
		children = append(children, pid)
		if err != nil && ctx.Err() == nil {
			s.Logger.ErrorContext(ctx, "fence helper is not running; PostgreSQL would not be stopped if xpd failed", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(restartDelay):
		}
		children = slices.DeleteFunc(children, tryReap)
	}
	return nil
}

// tryReap reaps the child pid if it has exited. It reports whether pid is no longer a child of this process.
func tryReap(pid int) bool {
	if pid == 0 {
		return true
	}
	got, err := unix.Wait4(pid, nil, unix.WNOHANG, nil)
	return got == pid || err != nil
}

// runHelper replaces any existing helper with a new one, and sends heartbeats until the helper fails or ctx ends. It
// returns the new helper's process ID.
func (s Supervisor) runHelper(ctx context.Context) (pid int, err error) {
	if err := Retire(ctx, s.PIDFile); err != nil {
		return 0, err
	}
	readEnd, writeEnd, err := os.Pipe()
	if err != nil {
		return 0, fmt.Errorf("fence: %w", err)
	}
	defer writeEnd.Close()
	pid, err = s.startHelper(readEnd)
	err = errors.Join(err, readEnd.Close())
	if err != nil {
		return pid, err
	}
	s.Logger.InfoContext(ctx, "started the fence helper", "pid", pid)
	for {
		line, err := s.Beat().encode()
		if err == nil {
			err = writeEnd.SetWriteDeadline(time.Now().Add(time.Second)) // a helper that hangs is replaced
		}
		if err == nil {
			_, err = writeEnd.Write(line)
		}
		if err != nil {
			return pid, fmt.Errorf("fence: send a heartbeat to the helper: %w", err)
		}
		select {
		case <-ctx.Done():
			return pid, nil
		case <-poll.Tick(Every):
		}
	}
}

// startHelper starts a helper process that reads heartbeats from beats.
func (s Supervisor) startHelper(beats *os.File) (pid int, err error) {
	log, err := openLog(s.LogFile)
	if err != nil {
		return 0, fmt.Errorf("fence: %w", err)
	}
	defer log.Close()
	cmd := exec.Command(s.Command[0], s.Command[1:]...) //nolint:noctx // the helper is xpd's own binary, and must outlive any context
	cmd.Dir = s.Dir
	cmd.Stdout, cmd.Stderr = log, log
	cmd.ExtraFiles = []*os.File{beats} // becomes BeatsFD
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("fence: start the helper: %w", err)
	}
	pid = cmd.Process.Pid
	return pid, cmd.Process.Release()
}

func openLog(path string) (*os.File, error) {
	mode := os.O_CREATE | os.O_WRONLY | os.O_APPEND
	if info, err := os.Stat(path); err == nil && info.Size() > maxLog {
		mode |= os.O_TRUNC
	}
	return os.OpenFile(path, mode, 0o600)
}
