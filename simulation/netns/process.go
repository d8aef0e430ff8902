package netns

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Freeze suspends processes on a host with SIGSTOP until Thaw is called, like a hypervisor that pauses a virtual
// machine. It suspends the named programs, or all programs if none is named. It returns when it has signaled every such
// process, including newly forked ones.
func (n *Network) Freeze(ctx context.Context, a pgcluster.NodeID, programs ...string) error {
	h, err := n.host(a)
	if err != nil {
		return err
	}
	signaled := map[int]bool{}
	for again := true; again; {
		again = false
		pids, err := h.listProcesses(ctx)
		if err != nil {
			return err
		}
		for _, pid := range pids {
			if signaled[pid] || len(programs) > 0 && !slices.Contains(programs, programName(pid)) {
				continue
			}
			if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil && !errors.Is(err, syscall.ESRCH) {
				return fmt.Errorf("suspend process %d of %s: %w", pid, a, err)
			}
			signaled[pid], again = true, true
		}
	}
	return nil
}

// Thaw resumes all processes of a host.
func (n *Network) Thaw(ctx context.Context, a pgcluster.NodeID) error {
	h, err := n.host(a)
	if err != nil {
		return err
	}
	pids, err := h.listProcesses(ctx)
	if err != nil {
		return err
	}
	for _, pid := range pids {
		if err := syscall.Kill(pid, syscall.SIGCONT); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("resume process %d of %s: %w", pid, a, err)
		}
	}
	return nil
}

// listProcesses returns the PIDs on h in ascending order, which usually puts parents before their children.
func (h Host) listProcesses(ctx context.Context) ([]int, error) {
	text, err := output(ctx, "ip", "netns", "pids", h.netns)
	if err != nil {
		return nil, err
	}
	var pids []int
	for field := range strings.FieldsSeq(text) {
		pid, err := strconv.Atoi(field)
		if err != nil {
			return nil, fmt.Errorf("list the processes of %s: %w", h.ID, err)
		}
		pids = append(pids, pid)
	}
	slices.Sort(pids)
	return pids, nil
}

// programName returns the name of a process's executable, or "" if the process has exited.
func programName(pid int) string {
	path, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return ""
	}
	return filepath.Base(strings.TrimSuffix(path, " (deleted)"))
}
