package fence

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// The timeouts of the shutdown methods, and the interval at which their progress is checked.
const (
	fastStopTimeout      = 5 * time.Second
	immediateStopTimeout = 3 * time.Second
	killTimeout          = 2 * time.Second
	pollInterval         = 10 * time.Millisecond
)

// shutDown stops the PostgreSQL server of a data directory within a time limit. It requests a fast shutdown, then an
// immediate shutdown, and finally kills all of the server's processes. It returns nil once no process is left.
func shutDown(data string) error {
	for _, try := range []struct {
		sig  syscall.Signal
		wait time.Duration
	}{{syscall.SIGINT, fastStopTimeout}, {syscall.SIGQUIT, immediateStopTimeout}} {
		p, err := findPostmaster(data)
		if err != nil {
			break // only orphaned backends are left
		}
		err = p.Signal(try.sig)
		_ = p.Release() // only frees the handle
		if err != nil {
			break
		}
		if awaitExit(data, try.wait, 0) {
			return nil
		}
	}
	if awaitExit(data, killTimeout, syscall.SIGKILL) {
		return nil
	}
	return fmt.Errorf("PostgreSQL in %s is still running after SIGKILL", data)
}

// awaitExit waits until the data directory has no PostgreSQL processes, and reports whether that happened within wait.
// If sig is not 0, it repeatedly sends sig to the remaining processes.
func awaitExit(data string, wait time.Duration, sig syscall.Signal) bool {
	deadline := time.NewTimer(wait)
	defer deadline.Stop()
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		pids, err := listProcesses(data)
		if err == nil && len(pids) == 0 {
			return true
		}
		for _, pid := range pids {
			if sig == 0 {
				break
			}
			if p, err := openProcess(pid, data); err == nil {
				_ = p.Signal(sig) // the process may have exited already
				_ = p.Release()   // only frees the handle
			}
		}
		select {
		case <-deadline.C:
			return false
		case <-ticker.C:
		}
	}
}

var errNoServer = errors.New("no PostgreSQL process is running in the data directory")

// findPostmaster returns the postmaster process of a data directory.
func findPostmaster(data string) (*os.Process, error) {
	text, err := os.ReadFile(filepath.Join(data, "postmaster.pid"))
	if err != nil {
		return nil, err
	}
	line, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	if err != nil {
		return nil, errNoServer
	}
	return openProcess(pid, data)
}

// openProcess returns a handle for pid if pid is a PostgreSQL process of the data directory. It takes the handle before
// the check, so that a reused PID cannot lead to the wrong process.
func openProcess(pid int, data string) (*os.Process, error) {
	p, err := os.FindProcess(pid)
	if err != nil {
		return nil, err
	}
	if !isPostgresIn(pid, data) {
		_ = p.Release() // only frees the handle
		return nil, errNoServer
	}
	return p, nil
}

// isRunning reports whether the data directory has a postmaster or orphaned backends. It returns true if the processes
// cannot be listed.
func isRunning(data string) bool {
	if data == "" {
		return false
	}
	if p, err := findPostmaster(data); err == nil {
		_ = p.Release() // only frees the handle
		return true
	}
	pids, err := listProcesses(data)
	return err != nil || len(pids) > 0
}

// listProcesses returns the IDs of the PostgreSQL processes of the data directory.
func listProcesses(data string) ([]int, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	var pids []int
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil && isPostgresIn(pid, data) {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// isPostgresIn reports whether pid is a PostgreSQL process whose working directory is data. It is false for a zombie,
// which has no working directory.
func isPostgresIn(pid int, data string) bool {
	proc := filepath.Join("/proc", strconv.Itoa(pid))
	cwd, err := os.Readlink(filepath.Join(proc, "cwd"))
	if err != nil || cwd != data {
		return false
	}
	exe, err := os.Readlink(filepath.Join(proc, "exe"))
	return err == nil && filepath.Base(strings.TrimSuffix(exe, " (deleted)")) == "postgres"
}
