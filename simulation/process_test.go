package simulation_test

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
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
)

// fastPollInterval is short enough to observe brief states.
const fastPollInterval = time.Millisecond

// pollQuickly calls check every fastPollInterval until check returns true or an error.
func pollQuickly(ctx context.Context, what string, check func() (bool, error)) error {
	tick := time.NewTicker(fastPollInterval)
	defer tick.Stop()
	for {
		done, err := check()
		if done || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w", what, context.Cause(ctx))
		case <-tick.C:
		}
	}
}

// process is a process whose working directory is inside a node's directory.
type process struct {
	pid   int
	title string // the command line, which PostgreSQL rewrites to show the process's activity
}

// findProcesses returns the processes of a node whose title contains part.
func findProcesses(s *simulation.Session, id pgcluster.NodeID, part string) ([]process, error) {
	dir := filepath.Join(s.Cluster.Dir(), string(id))
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var found []process
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		cwd, err := os.Readlink(filepath.Join("/proc", e.Name(), "cwd"))
		if err != nil || (cwd != dir && !strings.HasPrefix(cwd, dir+"/")) {
			continue
		}
		line, err := os.ReadFile(filepath.Join("/proc", e.Name(), "cmdline"))
		title := strings.TrimSpace(strings.ReplaceAll(string(line), "\x00", " "))
		if err == nil && strings.Contains(title, part) {
			found = append(found, process{pid, title})
		}
	}
	return found, nil
}

// signalProcesses sends sig to every process of a node whose title contains part, and returns the number of processes.
func signalProcesses(s *simulation.Session, id pgcluster.NodeID, part string, sig syscall.Signal) (int, error) {
	found, err := findProcesses(s, id, part)
	if err != nil {
		return 0, err
	}
	for _, p := range found {
		if err := syscall.Kill(p.pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
			return 0, fmt.Errorf("signal %s of %s: %w", part, id, err)
		}
	}
	return len(found), nil
}

// Titles of processes.
const (
	xpdTitle      = "xpd run "
	startupTitle  = "postgres: startup"
	receiverTitle = "postgres: walreceiver"
	senderTitle   = "postgres: walsender"
	rewindTitle   = "bin/pg_rewind"
	cloneTitle    = "bin/pg_basebackup"
)

// suspendProcesses sends SIGSTOP to the processes of a node whose title contains part, and fails if there are none. The
// returned function resumes the processes.
func suspendProcesses(s *simulation.Session, id pgcluster.NodeID, part string) (resume func() error, err error) {
	found, err := findProcesses(s, id, part)
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("%s has no process %q", id, part)
	}
	if err != nil {
		return nil, err
	}
	for _, p := range found {
		if err := syscall.Kill(p.pid, syscall.SIGSTOP); err != nil {
			return nil, fmt.Errorf("stop %s of %s: %w", part, id, err)
		}
	}
	return func() error {
		for _, p := range found {
			if err := syscall.Kill(p.pid, syscall.SIGCONT); err != nil && !errors.Is(err, syscall.ESRCH) {
				return err
			}
		}
		return nil
	}, nil
}

// logWatch reads the lines that a node's xpd logs after the call to watchLog.
type logWatch struct {
	node pgcluster.NodeID
	path string
	at   int64
	text string
}

func watchLog(s *simulation.Session, id pgcluster.NodeID) (*logWatch, error) {
	w := &logWatch{node: id, path: filepath.Join(s.Cluster.Dir(), string(id), "xpd.log")}
	info, err := os.Stat(w.path)
	if err != nil {
		return nil, err
	}
	w.at = info.Size()
	return w, nil
}

// findLine returns the first line so far that contains all parts, or "".
func (w *logWatch) findLine(parts ...string) (string, error) {
	f, err := os.Open(w.path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	buf := make([]byte, 64<<10)
	for {
		n, err := f.ReadAt(buf, w.at)
		w.at += int64(n)
		w.text += string(buf[:n])
		if err != nil || n == 0 {
			break
		}
	}
	for line := range strings.Lines(w.text) {
		all := strings.HasSuffix(line, "\n")
		for _, p := range parts {
			all = all && strings.Contains(line, p)
		}
		if all {
			return line, nil
		}
	}
	return "", nil
}

// await returns the first line that contains all parts.
func (w *logWatch) await(ctx context.Context, parts ...string) (found string, err error) {
	err = pollQuickly(ctx, fmt.Sprintf("%s to log %q", w.node, parts), func() (bool, error) {
		found, err = w.findLine(parts...)
		return found != "", err
	})
	return found, err
}

// awaitLeader waits for a Raft leader that is not in exclude, and returns it.
func awaitLeader(ctx context.Context, s *simulation.Session, exclude ...pgcluster.NodeID) (pgcluster.NodeID, error) {
	var found pgcluster.NodeID
	err := testkit.Until(ctx, "a leader", func() bool {
		for _, m := range s.Cluster.Members() {
			if slices.Contains(exclude, m.ID) {
				continue
			}
			st, err := readLeader(ctx, s, m.ID)
			if err == nil && st != "" && !slices.Contains(exclude, st) {
				found = st
				return true
			}
		}
		return false
	})
	return found, err
}

// readLeader returns the Raft leader that the given node reports.
func readLeader(ctx context.Context, s *simulation.Session, id pgcluster.NodeID) (pgcluster.NodeID, error) {
	ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	c, err := s.Cluster.NodeClient(id)
	if err != nil {
		return "", err
	}
	st, err := c.Cluster(ctx)
	return st.Leader, err
}

// awaitStatus waits until a node responds, and returns its view of the cluster.
func awaitStatus(ctx context.Context, s *simulation.Session, id pgcluster.NodeID) (st failover.Status, err error) {
	err = testkit.Until(ctx, string(id)+" to answer", func() bool {
		var failed error
		st, failed = s.Cluster.Status(ctx, id)
		return failed == nil
	})
	return st, err
}

// checkSameEpoch runs steps, and returns an error if the epoch or the primary has changed afterwards.
func checkSameEpoch(ctx context.Context, s *simulation.Session, steps func() error) error {
	before, err := s.Cluster.WaitStatus(ctx, "writes are open", isWritableAndIdle)
	if err != nil {
		return err
	}
	if err := steps(); err != nil {
		return err
	}
	after, err := s.Cluster.WaitStatus(ctx, "writes are open", isWritableAndIdle)
	if err != nil {
		return err
	}
	if after.Epoch != before.Epoch || after.Primary != before.Primary {
		return fmt.Errorf("%s in epoch %d became %s in epoch %d: there was a failover", before.Primary, before.Epoch, after.Primary, after.Epoch)
	}
	return nil
}

func isWritableAndIdle(st failover.Status) bool {
	return st.Level != failover.LevelNoWrites && st.Op == nil
}
