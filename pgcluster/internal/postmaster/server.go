package postmaster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// ErrExited means that the server exited before or during an operation.
var ErrExited = errors.New("PostgreSQL has exited")

// Server is one postmaster process, from the time when it is started or found until its exit has been handled.
type Server struct {
	PID     int
	Foreign bool // the server was started outside xpd, with another configuration file

	pidfd    *os.File
	log      LogOffset     // where this server's log lines begin
	stopping atomic.Bool   // xpd has requested the shutdown
	exited   chan struct{} // closed once the exit has been handled

	status *unix.WaitStatus // exit status; nil while running, or if the server is not a child of this process
}

// newServer returns a Server for pid, or ErrExited if the process does not exist.
func newServer(pid int, log LogOffset) (*Server, error) {
	fd, err := openPID(pid)
	if err != nil {
		return nil, err
	}
	return &Server{PID: pid, log: log, pidfd: fd, exited: make(chan struct{})}, nil
}

// awaitExit blocks until the process exits. It returns an error if the pidfd is closed first.
func (s *Server) awaitExit() error {
	raw, err := s.pidfd.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Read(func(fd uintptr) bool {
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}} //nolint:gosec // a file descriptor is an int32
		n, err := unix.Poll(fds, 0)
		return err == nil && n == 1
	})
}

// reap collects the exit status of a server that has exited, and closes the pidfd.
func (s *Server) reap() {
	// Wait4 works only for a child process. A server that Find returned has another parent.
	var status unix.WaitStatus
	if pid, err := unix.Wait4(s.PID, &status, unix.WNOHANG, nil); err == nil && pid == s.PID {
		s.status = &status
	}
	_ = s.pidfd.Close()
}

// Exited returns a channel that is closed once the server has exited and the callback of Watch has returned.
func (s *Server) Exited() <-chan struct{} { return s.exited }

// Signal sends sig through the pidfd, so it never reaches another process that reuses the PID. It returns ErrExited if
// the server has exited.
func (s *Server) Signal(sig syscall.Signal) error {
	raw, err := s.pidfd.SyscallConn()
	if err != nil {
		return err
	}
	var sendErr error
	if err := raw.Control(func(fd uintptr) { sendErr = unix.PidfdSendSignal(int(fd), sig, nil, 0) }); err != nil {
		return fmt.Errorf("%w: %w", ErrExited, err) // reap has closed the pidfd.
	}
	if errors.Is(sendErr, unix.ESRCH) {
		return ErrExited
	}
	return sendErr
}

// Reload has the server read its configuration again. A new server gets no signal, which would kill the server: PostgreSQL installs its
// handlers before it reads the configuration for the first time.
func (s *Server) Reload() error {
	if lacksHandler(s.PID, syscall.SIGHUP) {
		return nil
	}
	if err := s.Signal(syscall.SIGHUP); err != nil {
		return fmt.Errorf("reload PostgreSQL: %w", err)
	}
	return nil
}

// MarkStopping records that xpd is about to stop the server on purpose.
func (s *Server) MarkStopping() { s.stopping.Store(true) }

// Stopping reports whether xpd has requested the server's shutdown.
func (s *Server) Stopping() bool { return s.stopping.Load() }

// Responsive reports whether the postmaster is running or in interruptible sleep, and so neither suspended nor stuck in
// the kernel.
func (s *Server) Responsive() bool { return strings.Contains("RS", processState(s.PID)) }

// CommandLine returns the program and the arguments that the server was started with.
func (s *Server) CommandLine() ([]string, error) {
	b, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(s.PID), "cmdline"))
	if err != nil {
		return nil, fmt.Errorf("read the command line of process %d: %w", s.PID, err)
	}
	return strings.Split(strings.TrimRight(string(b), "\x00"), "\x00"), nil
}

// wasStartedWith reports whether the server's command line names this configuration file.
func (s *Server) wasStartedWith(config string) (bool, error) {
	words, err := s.CommandLine()
	return slices.Contains(words, "config_file="+config), err
}

// Unit returns the systemd unit that started the server, or "". It also returns "" for xpd's own unit, because an
// earlier xpd process has then started the server.
func (s *Server) Unit() string {
	if unit := unitOf(s.PID); unit != unitOf(os.Getpid()) {
		return unit
	}
	return ""
}

func unitOf(pid int) string {
	b, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cgroup"))
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(b)) {
		if unit := filepath.Base(strings.TrimSpace(line)); strings.HasSuffix(unit, ".service") {
			return unit
		}
	}
	return ""
}

// WasShutDownOnRequest reports whether an exited server was shut down on request, for example by pg_ctl, as opposed to crashing or
// being killed. The exit status decides. If the status is unknown or a nonzero exit code, the log decides.
func (s *Server) WasShutDownOnRequest() bool {
	switch {
	case s.status == nil, s.status.Exited() && s.status.ExitStatus() != 0:
		return s.log.hasShutdownRequest(s.PID)
	default:
		return s.status.Exited()
	}
}

// LastError returns the last FATAL or PANIC message that can explain the server's exit, or "".
func (s *Server) LastError() string { return s.log.lastError() }
