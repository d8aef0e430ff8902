package fence

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// helperExitTimeout is how long a replaced helper may take to exit after each signal.
const helperExitTimeout = 2 * time.Second

// lockPIDFile locks the helper's PID file and writes the process ID to it. The kernel releases the lock when the
// process exits for any reason.
func lockPIDFile(path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("fence: %w", err)
	}
	wholeFile := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart}
	if err := unix.FcntlFlock(f.Fd(), unix.F_SETLK, &wholeFile); err != nil {
		return nil, errors.Join(fmt.Errorf("fence: PID file %s is locked by another helper: %w", path, err), f.Close())
	}
	if err := errors.Join(f.Truncate(0), writePID(f)); err != nil {
		return nil, errors.Join(fmt.Errorf("fence: write %s: %w", path, err), f.Close())
	}
	return func() { _ = f.Close() }, nil // closing the file releases the lock
}

func writePID(f *os.File) error {
	_, err := f.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	return err
}

// lockHolder returns the ID of the process that holds the lock on f, or 0.
func lockHolder(f *os.File) (int, error) {
	wholeFile := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &wholeFile); err != nil {
		return 0, err
	}
	if wholeFile.Type == unix.F_UNLCK {
		return 0, nil
	}
	return int(wholeFile.Pid), nil
}

// Retire terminates the helper that has locked the PID file at path, if there is one, and waits until it has exited. A
// helper that ignores SIGTERM is killed. In both cases, the helper leaves PostgreSQL running.
func Retire(ctx context.Context, path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("fence: %w", err)
	}
	defer f.Close()
	for _, sig := range []os.Signal{unix.SIGTERM, unix.SIGKILL} {
		pid, err := lockHolder(f)
		if err != nil || pid == 0 {
			return err
		}
		p, err := os.FindProcess(pid)
		if err != nil {
			return err
		}
		// Check the lock again after taking the process handle, in case the PID was reused.
		if again, err := lockHolder(f); err != nil || again != pid {
			_ = p.Release() // only frees the handle
			return err
		}
		err = p.Signal(sig)
		_ = p.Release() // only frees the handle
		if err != nil && !errors.Is(err, os.ErrProcessDone) {
			return fmt.Errorf("fence: terminate the previous helper: %w", err)
		}
		if free, err := awaitUnlock(ctx, f); free || err != nil {
			return err
		}
	}
	return fmt.Errorf("fence: the previous helper still holds the lock on %s after SIGKILL", path)
}

// awaitUnlock waits until the lock on f is released, and reports whether that happened within helperExitTimeout.
func awaitUnlock(ctx context.Context, f *os.File) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, helperExitTimeout)
	defer cancel()
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		pid, err := lockHolder(f)
		if err != nil || pid == 0 {
			return pid == 0, err
		}
		select {
		case <-ctx.Done():
			return false, nil
		case <-ticker.C:
		}
	}
}
