package orphanguard

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// The descriptors that a guard inherits from Ensure.
const (
	pipeFD       = 3 // a write end of the postmaster's pipe
	postmasterFD = 4 // a pidfd of the postmaster
)

// Run is the guard process. It waits until the postmaster exits, and kills the postmaster's remaining processes. readEnd is the
// number of the descriptor under which those processes hold the pipe. If ctx ends first, Run kills nothing.
func Run(ctx context.Context, readEnd int) error {
	pipe, err := os.Readlink(descriptorPath(os.Getpid(), strconv.Itoa(pipeFD)))
	if err != nil || !strings.HasPrefix(pipe, "pipe:") {
		return errors.New("the orphan guard has not inherited PostgreSQL's pipe: only xpd run can start this command")
	}
	exited := make(chan error, 1)
	go func() { exited <- awaitExit() }() // ends with the process
	select {
	case <-ctx.Done():
		return nil
	case err := <-exited:
		if err != nil {
			return fmt.Errorf("watch the postmaster: %w", err)
		}
	}
	return killReaders(pipe, strconv.Itoa(readEnd))
}

func awaitExit() error {
	for {
		fds := []unix.PollFd{{Fd: postmasterFD, Events: unix.POLLIN}}
		switch _, err := unix.Poll(fds, -1); {
		case errors.Is(err, unix.EINTR):
		case err == nil && fds[0].Revents&unix.POLLIN == 0:
			return unix.EBADF
		default:
			return err
		}
	}
}

// killReaders kills the PostgreSQL processes that hold the pipe. Because the pipe identifies them, a server that has been started
// in the meantime is safe. Programs that inherited the pipe, such as an archive_command, may finish their work.
func killReaders(pipe, readEnd string) error {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return fmt.Errorf("list processes: %w", err)
	}
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		if target, _ := os.Readlink(descriptorPath(pid, readEnd)); target != pipe {
			continue
		}
		if exe, _ := os.Readlink(filepath.Join("/proc", e.Name(), "exe")); filepath.Base(strings.TrimSuffix(exe, " (deleted)")) == "postgres" {
			_ = unix.Kill(pid, unix.SIGKILL) // xpd may have killed the process already
		}
	}
	return nil
}
