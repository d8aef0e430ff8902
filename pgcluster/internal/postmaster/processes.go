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

// programs may be found running in our folder after a crash of PostgreSQL or of
// xpd. Anything else there, such as an administrator's shell, is left alone.
var programs = []string{"postgres", "pg_basebackup", "pg_rewind", "initdb"} //nolint:gochecknoglobals // a constant list

// Processes returns the PostgreSQL programs that work in our folders: the server
// and its backends, which stay in PGDATA, and the tools, which are started in
// the other one.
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
func (p *Postmaster) Owns(pid int) bool { return p.worksIn(pid, p.at.Folder) || p.UsesData(pid) }

// UsesData reports whether pid is alive and one of Processes that works in PGDATA.
func (p *Postmaster) UsesData(pid int) bool { return p.worksIn(pid, p.at.Data) }

// worksIn reports whether pid is one of the programs and works in folder. A zombie has no
// working folder any more.
func (p *Postmaster) worksIn(pid int, folder string) bool {
	proc := filepath.Join("/proc", strconv.Itoa(pid))
	cwd, err := os.Readlink(filepath.Join(proc, "cwd"))
	if err != nil || !within(cwd, folder) || slices.ContainsFunc(p.at.Others, func(other string) bool { return within(cwd, other) }) {
		return false
	}
	exe, err := os.Readlink(filepath.Join(proc, "exe"))
	if err != nil {
		return false
	}
	return slices.Contains(programs, filepath.Base(strings.TrimSuffix(exe, " (deleted)")))
}

// frozen reports whether a signal has stopped pid where it was.
func frozen(pid int) bool { return processState(pid) == "T" }

// processState returns the letter that proc(5) has for what pid does; or a dash if it is gone.
func processState(pid int) string {
	stat, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
	// The state follows the name of the program, which may hold anything.
	name := bytes.LastIndex(stat, []byte(") "))
	if err != nil || name < 0 || len(stat) <= name+2 {
		return "-"
	}
	return string(stat[name+2])
}

func within(path, folder string) bool {
	return path == folder || strings.HasPrefix(path, folder+"/")
}

// KillOrphans ends all Processes and returns once they are gone. There must be
// no server that is meant to live.
func (p *Postmaster) KillOrphans(ctx context.Context) error {
	return poll.Until(ctx, 5*time.Millisecond, func(context.Context) (bool, error) {
		pids, err := p.Processes()
		if err != nil {
			return false, err
		}
		return len(pids) == 0, signalAll(pids, syscall.SIGKILL)
	})
}

// signalAll takes no notice of processes that have ended in the meantime.
func signalAll(pids []int, sig syscall.Signal) error {
	for _, pid := range pids {
		if err := syscall.Kill(pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("send %s to process %d: %w", sig, pid, err)
		}
	}
	return nil
}
