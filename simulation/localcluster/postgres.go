package localcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	pollInterval = 50 * time.Millisecond // faster polling would distort the latencies that tests measure
	killInterval = 5 * time.Millisecond
	killTimeout  = 5 * time.Second // time for processes to exit after SIGKILL
	quitTimeout  = 3 * time.Second // time for processes to exit after SIGQUIT (immediate shutdown)
)

// errNotRunning means that a node's PostgreSQL is not running.
var errNotRunning = errors.New("PostgreSQL is not running")

// KillPostgres kills a node's postmaster with SIGKILL. The backends exit by themselves, or the node's xpd ends them.
func (c *Cluster) KillPostgres(id pgcluster.NodeID) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	p, err := n.findPostmaster()
	if err != nil {
		return fmt.Errorf("kill PostgreSQL of %s: %w", id, err)
	}
	defer p.Release() //nolint:errcheck // frees a handle
	if err := p.Kill(); err != nil {
		return fmt.Errorf("kill PostgreSQL of %s: %w", id, err)
	}
	return nil
}

// KillNode kills all processes of a node with SIGKILL to simulate a power failure, and waits until they have exited.
func (c *Cluster) KillNode(ctx context.Context, id pgcluster.NodeID) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	if err := n.killXPD(); err != nil {
		return err
	}
	// Kill the postmaster first, so that it cannot restart its children.
	if p, err := n.findPostmaster(); err == nil {
		_ = p.Kill() // signalAll handles any survivors
		_ = p.Release()
	}
	if err := c.signalAll(ctx, n.dir, syscall.SIGKILL, killTimeout); err != nil {
		return fmt.Errorf("kill %s: %w", id, err)
	}
	return nil
}

// HangNode freezes all processes of a node with SIGSTOP to simulate a hung host. The node's connections stay open but
// get no responses. The returned function resumes the node.
func HangNode(c *Cluster, id pgcluster.NodeID) (resume func(), err error) {
	n, err := c.node(id)
	if err != nil {
		return nil, err
	}
	stopped := map[int]bool{}
	for more := true; more; { // repeat, because a process can fork before it is stopped
		more = false
		for _, pid := range c.listProcesses(n.dir) {
			if !stopped[pid] {
				stopped[pid], more = true, true
				_ = syscall.Kill(pid, syscall.SIGSTOP) // the process may have exited
			}
		}
	}
	if len(stopped) == 0 {
		return nil, fmt.Errorf("freeze %s: the node has no running processes", id)
	}
	return func() {
		for pid := range stopped {
			_ = syscall.Kill(pid, syscall.SIGCONT) // the process may have been killed
		}
	}, nil
}

// findPostmaster returns the node's running postmaster. It takes the process handle before it verifies the process, so
// the handle is safe against PID reuse.
func (n *node) findPostmaster() (*os.Process, error) {
	text, err := os.ReadFile(filepath.Join(n.dataDir(), "postmaster.pid"))
	if err != nil {
		return nil, errors.Join(errNotRunning, err)
	}
	line, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	if err != nil {
		return nil, errors.Join(errNotRunning, err)
	}
	p, err := os.FindProcess(pid)
	if err != nil {
		return nil, errors.Join(errNotRunning, err)
	}
	if cwd, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid)); err != nil || cwd != n.dataDir() {
		_ = p.Release() // frees a handle
		return nil, errNotRunning
	}
	return p, nil
}

func (n *node) dataDir() string { return filepath.Join(n.dir, "pg", "data") }

func (n *node) isPostgresRunning() bool {
	p, err := n.findPostmaster()
	if err != nil {
		return false
	}
	_ = p.Release() // frees a handle
	return true
}

// isReleased reports whether pgctl release has turned the node's PostgreSQL into a plain server, which xpd never stops.
func (n *node) isReleased() bool {
	var state struct {
		Release pgcluster.ReleaseProgress `json:"release"`
	}
	text, err := os.ReadFile(filepath.Join(n.dir, "agent.json"))
	return err == nil && json.Unmarshal(text, &state) == nil && state.Release.Configured
}

// stopReleasedPostgres shuts a released server down cleanly, and waits until it has exited.
func (n *node) stopReleasedPostgres(ctx context.Context) error {
	if !n.isReleased() {
		return nil
	}
	if p, err := n.findPostmaster(); err == nil {
		_ = p.Signal(syscall.SIGINT) // a fast shutdown; the process may have exited
		_ = p.Release()
	}
	return poll(ctx, pollInterval, func() error {
		if n.isPostgresRunning() {
			return fmt.Errorf("the released PostgreSQL server on %s is still shutting down", n.member.ID)
		}
		return nil
	})
}

// killLeftovers ends the cluster's remaining processes, such as PostgreSQL servers whose xpd was killed.
func (c *Cluster) killLeftovers(ctx context.Context) error {
	if err := c.signalAll(ctx, c.dir, syscall.SIGQUIT, quitTimeout); err == nil {
		return nil // the immediate shutdown has released the shared memory
	}
	if err := c.signalAll(ctx, c.dir, syscall.SIGKILL, killTimeout); err != nil {
		return fmt.Errorf("kill the cluster's remaining processes: %w", err)
	}
	return nil
}

// signalAll sends sig to all cluster processes under dir, including newly forked ones, until none is left. It returns
// an error if any remain after timeout.
func (c *Cluster) signalAll(ctx context.Context, dir string, sig syscall.Signal, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	sent := map[int]bool{}
	return poll(ctx, killInterval, func() error {
		pids := c.listProcesses(dir)
		for _, pid := range pids {
			if !sent[pid] {
				sent[pid] = true
				_ = syscall.Kill(pid, sig) // the process may have exited
			}
		}
		if len(pids) > 0 {
			return fmt.Errorf("processes %v are still running", pids)
		}
		return nil
	})
}

// listProcesses returns the PIDs of the xpd, report engine, PostgreSQL and PgBouncer processes whose working directory is under dir.
// It ignores other programs there, such as a user's shell.
func (c *Cluster) listProcesses(dir string) []int {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	bin, err := filepath.EvalSymlinks(c.o.PGBin)
	if err != nil {
		bin = c.o.PGBin
	}
	var pids []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		cwd, err := os.Readlink(filepath.Join("/proc", e.Name(), "cwd"))
		if err != nil || (cwd != dir && !strings.HasPrefix(cwd, dir+"/")) {
			continue
		}
		exe, err := os.Readlink(filepath.Join("/proc", e.Name(), "exe"))
		exe = strings.TrimSuffix(exe, " (deleted)")
		isHelper := filepath.Base(exe) == "pgbouncer" || filepath.Base(exe) == engine.Program
		if err == nil && (exe == c.o.Binary || filepath.Dir(exe) == bin || isPostgresBinary(exe) || isHelper) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// isPostgresBinary reports whether a program belongs to any PostgreSQL installation. After a major upgrade, the cluster
// uses a different installation than PGBin.
func isPostgresBinary(program string) bool {
	dir := filepath.Dir(program)
	_, err := os.Stat(filepath.Join(dir, "pg_upgrade"))
	return filepath.Base(program) == "postgres" || err == nil && dir != "/usr/bin"
}

// poll calls check until it returns nil. If ctx ends first, the result includes the last error of check.
func poll(ctx context.Context, interval time.Duration, check func() error) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	var lastErr error
	for {
		err := check()
		if err == nil {
			return nil
		}
		if lastErr == nil || ctx.Err() == nil { // keep the earlier error if this one only reflects the end of ctx
			lastErr = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), lastErr)
		case <-tick.C:
		}
	}
}
