package postmaster

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// openPID returns a pidfd, a process handle that is immune to PID reuse. It returns ErrExited if the process does not
// exist. After any other error, the state of the process is unknown.
func openPID(pid int) (*os.File, error) {
	fd, err := unix.PidfdOpen(pid, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil, ErrExited
	}
	if err != nil {
		return nil, fmt.Errorf("watch process %d: %w", pid, err)
	}
	// Linux before 5.10 rejects the equivalent flag PIDFD_NONBLOCK.
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, fmt.Errorf("watch process %d: %w", pid, errors.Join(err, unix.Close(fd)))
	}
	return os.NewFile(uintptr(fd), "pidfd"), nil
}

// CheckHost returns an error if xpd cannot observe PostgreSQL's processes on this host. On such a host, a running
// server would be mistaken for a dead server.
func (p *Postmaster) CheckHost() error {
	self, err := openPID(os.Getpid())
	if err != nil {
		return fmt.Errorf("cannot monitor PostgreSQL on this host: xpd needs Linux 5.3 or later and the pidfd_open system call: %w", err)
	}
	if err := self.Close(); err != nil || p.opts.Credential == nil {
		return err
	}
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return fmt.Errorf("read the capabilities of this process: %w", err)
	}
	if sets[0].Effective&(1<<unix.CAP_SYS_PTRACE) == 0 {
		return errors.New("xpd runs as root without CAP_SYS_PTRACE, so it cannot identify PostgreSQL's processes: " +
			"add that capability (docker run --cap-add SYS_PTRACE), or run xpd as PostgreSQL's user")
	}
	return nil
}
