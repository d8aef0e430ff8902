// Package orphanguard keeps PostgreSQL's processes from running on after their postmaster has died.
//
// A process that waits for a synchronous standby stops waiting when it notices the postmaster's death. A client backend then
// sends no response, but the apply worker of a subscription carries on, and confirms to its publisher commits that no standby
// has. Killing the worker afterwards is too late.
//
// PostgreSQL's processes detect the death by the end of a pipe whose only writer is the postmaster. The guard is a process that
// holds a second write end of that pipe. When the postmaster exits, the guard kills the remaining processes, and only then closes
// the pipe. The guard is independent of xpd, so it also works if xpd is down, hangs or dies together with the postmaster.
// See docs/internals/decisions/subscriptions.md.
package orphanguard

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Server identifies the PostgreSQL server to guard.
type Server struct {
	Postmaster int    // the process ID of the postmaster
	Backend    int    // the process ID of any backend of that postmaster
	LockFile   string // the file that the server's guard keeps locked
}

// Ensure starts a guard for the server, unless a guard is running. command must run [Run] with its last argument, which Ensure
// appends. The guard exits together with the postmaster.
func Ensure(command []string, s Server) (started bool, err error) {
	lock, err := os.OpenFile(s.LockFile, os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return false, err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("lock %s: %w", s.LockFile, err)
	}
	fd, err := unix.PidfdOpen(s.Postmaster, 0)
	if err != nil {
		return false, fmt.Errorf("watch the postmaster: %w", err)
	}
	postmaster := os.NewFile(uintptr(fd), "postmaster")
	defer postmaster.Close()
	readEnd, writeEnd, err := findDeathPipe(s)
	if err != nil {
		return false, err
	}
	pipe, err := os.OpenFile(descriptorPath(s.Postmaster, writeEnd), os.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false, fmt.Errorf("open the postmaster's pipe: %w", err)
	}
	defer pipe.Close()
	cmd := exec.Command(command[0], slices.Concat(command[1:], []string{readEnd})...) //nolint:noctx // the guard must outlive xpd
	cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Setsid: true}
	cmd.ExtraFiles = []*os.File{pipe, postmaster, lock} // pipeFD, postmasterFD and the lock, which lasts until the guard exits
	if err := cmd.Start(); err != nil {
		return false, err
	}
	go func() { _ = cmd.Wait() }() // only reaps the guard; the next call of Ensure replaces it
	return true, nil
}

// findDeathPipe returns the postmaster's descriptors of the pipe that signals its death. It is the only pipe of which the
// postmaster has both ends, while a backend has kept just the read end.
func findDeathPipe(s Server) (readEnd, writeEnd string, err error) {
	parent, err := listPipes(s.Postmaster)
	if err != nil {
		return "", "", err
	}
	child, err := listPipes(s.Backend)
	if err != nil {
		return "", "", err
	}
	for pipe, kept := range child {
		if ends := parent[pipe]; len(kept) == 1 && len(ends) == 2 && slices.Contains(ends, kept[0]) {
			return kept[0], ends[1-slices.Index(ends, kept[0])], nil
		}
	}
	return "", "", fmt.Errorf("process %d has no pipe that signals its death to process %d", s.Postmaster, s.Backend)
}

// listPipes returns the numbers of a process's descriptors for each pipe that the process has open.
func listPipes(pid int) (map[string][]string, error) {
	entries, err := os.ReadDir(descriptorPath(pid, ""))
	if err != nil {
		return nil, fmt.Errorf("list the open files of PostgreSQL: %w", err)
	}
	pipes := map[string][]string{}
	for _, e := range entries {
		if target, err := os.Readlink(descriptorPath(pid, e.Name())); err == nil && strings.HasPrefix(target, "pipe:") {
			pipes[target] = append(pipes[target], e.Name())
		}
	}
	return pipes, nil
}

func descriptorPath(pid int, fd string) string {
	return filepath.Join("/proc", strconv.Itoa(pid), "fd", fd)
}
