package postmaster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
)

// postgresPrograms are the binaries that may be left running in the node's directories after a crash of PostgreSQL or
// xpd. Other processes there, such as an administrator's shell, are never touched.
var postgresPrograms = []string{"postgres", "pg_basebackup", "pg_rewind", "initdb"} //nolint:gochecknoglobals // a constant list

// Processes returns the PIDs of the node's PostgreSQL processes, identified by their working directory: PGDATA for
// the server and its backends, and the tools' working directory for tools.
func (p *Postmaster) Processes() ([]int, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	var pids []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err == nil && p.Owns(pid) {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// Owns reports whether pid is alive and one of Processes.
func (p *Postmaster) Owns(pid int) bool { return p.runsIn(pid, p.opts.WorkDir) || p.UsesData(pid) }

// UsesData reports whether pid is a live PostgreSQL process whose working directory is in PGDATA.
func (p *Postmaster) UsesData(pid int) bool { return p.runsIn(pid, p.opts.Data) }

// runsIn reports whether pid runs one of postgresPrograms with a working directory in dir. It is false for a zombie,
// which has no working directory.
func (p *Postmaster) runsIn(pid int, dir string) bool {
	proc := filepath.Join("/proc", strconv.Itoa(pid))
	cwd, err := os.Readlink(filepath.Join(proc, "cwd"))
	if err != nil || !isWithin(cwd, dir) || slices.ContainsFunc(p.opts.ExcludedDirs, func(other string) bool { return isWithin(cwd, other) }) {
		return false
	}
	exe, err := os.Readlink(filepath.Join(proc, "exe"))
	if err != nil {
		return false
	}
	return slices.Contains(postgresPrograms, filepath.Base(strings.TrimSuffix(exe, " (deleted)")))
}

// isFrozen reports whether a signal has suspended the process.
func isFrozen(pid int) bool { return processState(pid) == "T" }

// processState returns the state letter of a process as defined in proc(5), or a dash if the process does not exist.
func processState(pid int) string {
	stat, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
	// The state follows the program name, which may contain any character.
	nameEnd := bytes.LastIndex(stat, []byte(") "))
	if err != nil || nameEnd < 0 || len(stat) <= nameEnd+2 {
		return "-"
	}
	return string(stat[nameEnd+2])
}

// lacksHandler reports whether a process exists and does not catch a signal.
func lacksHandler(pid int, sig syscall.Signal) bool {
	status, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "status"))
	_, rest, _ := strings.Cut(string(status), "\nSigCgt:\t")
	mask, _, _ := strings.Cut(rest, "\n")
	caught, err := strconv.ParseUint(mask, 16, 64)
	return err == nil && caught&(1<<(sig-1)) == 0
}

func isWithin(path, dir string) bool {
	return path == dir || strings.HasPrefix(path, dir+"/")
}

// KillOrphans kills all [Postmaster.Processes] and waits until they have exited. Call it only when no server should be
// running.
func (p *Postmaster) KillOrphans(ctx context.Context) error {
	return poll.Until(ctx, 5*time.Millisecond, func(context.Context) (bool, error) {
		pids, err := p.Processes()
		if err != nil {
			return false, err
		}
		return len(pids) == 0, signalAll(pids, syscall.SIGKILL)
	})
}

// signalAll sends sig to each process, and ignores processes that have already exited.
func signalAll(pids []int, sig syscall.Signal) error {
	for _, pid := range pids {
		if err := syscall.Kill(pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("send %s to process %d: %w", sig, pid, err)
		}
	}
	return nil
}
