package localcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// logTail is how many bytes of a log are shown after an unexpected exit.
const logTail = 4096

// DeathError describes an unexpected exit of a node's xpd.
type DeathError struct {
	Node    pgcluster.NodeID
	Command string // the command line
	Err     error  // the exit status
	Log     string // the tail of the log
}

func (e *DeathError) Error() string {
	return fmt.Sprintf("xpd on %s exited unexpectedly: %v; its last log lines:\n%s", e.Node, e.Err, e.Log)
}

func (e *DeathError) Unwrap() error { return e.Err }

// node is one member of the cluster, with its directory and its processes.
type node struct {
	member  pgcluster.Member
	dir     string
	command []string // the host's command prefix; see Host
	joins   bool     // the node was added to a running cluster
	flags   []string // extra flags of xpd run

	keepsPostgres bool // PostgreSQL keeps running when xpd stops; see Options.KeepPostgres

	mu  sync.Mutex
	xpd *process // the most recently started process, or nil
}

// process is a started xpd process.
type process struct {
	cmd           *exec.Cmd
	stopRequested bool          // the exit is expected; guarded by the node's mu
	killed        bool          // killed with SIGKILL, so PostgreSQL may still run; guarded by the node's mu
	done          chan struct{} // closed when the process has exited
	err           error         // the exit status; valid after done is closed
}

func (p *process) running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// StartNode starts a node's xpd. That xpd then takes over a running PostgreSQL server or starts one, as the cluster decides.
func (c *Cluster) StartNode(id pgcluster.NodeID) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.xpd.running() {
		return fmt.Errorf("xpd on %s is already running", id)
	}
	log, err := os.OpenFile(n.logPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644) //nolint:gosec // users read the log
	if err != nil {
		return fmt.Errorf("open the log of %s: %w", id, err)
	}
	defer log.Close()
	p := &process{cmd: c.buildCommand(n), done: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = log, log
	if err := p.cmd.Start(); err != nil {
		return fmt.Errorf("start xpd of %s: %w", id, err)
	}
	n.xpd = p
	go c.watchProcess(n, p)
	return nil
}

func (c *Cluster) buildCommand(n *node) *exec.Cmd {
	site := c.SiteOf(n.member.ID)
	founders := c.filterSite(c.initialMembers, site)
	cluster := pgcluster.FormatMembers(founders)
	if n.joins {
		cluster = n.member.String()
	}
	// XPD_HOST_SHARE is the number of nodes that share this machine. It is an environment variable, because older releases would reject an unknown flag.
	args := append(slices.Clone(n.command), "env", fmt.Sprintf("XPD_HOST_SHARE=%d", hostShare(c.initialMembers)), c.o.Binary,
		"run", "--node", string(n.member.ID), "--cluster", cluster, "--dir", n.dir,
		"--secret-file", filepath.Join(c.dir, secretFile), "--pg-bin", c.o.PGBin, "--pg-user", c.o.PGUser,
	)
	if !c.o.KeepPostgres {
		args = append(args, "--stop-postgres")
	}
	if c.o.Untried {
		args = append(args, "--pg-untried")
	}
	if site == SecondSite {
		args = append(args, "--standby-site", site)
	}
	single := c.o.SingleNode || (c.o.SecondSiteNodes > 0 && len(founders) == 1)
	if n.joins {
		args = append(args, "--join")
	} else if single {
		args = append(args, "--single-node")
	}
	args = append(args, c.endpointFlags(n.member.ID)...)
	args = append(args, c.o.Flags[n.member.ID]...)
	args = append(args, n.flags...)
	switch {
	case c.creds != nil:
		args = append(args, c.creds.flags(n.member.ID)...)
	case len(c.o.Hosts) > 0 || single:
		args = append(args, "--unprotected") // the network is private
	}
	for _, s := range c.o.Settings {
		args = append(args, "--pg-setting", s)
	}
	cmd := exec.Command(args[0], args[1:]...) //nolint:noctx // ended by Stop
	cmd.Dir = n.dir
	// A separate process group keeps Ctrl-C from reaching the nodes, so that this process can stop them gracefully.
	// Pdeathsig stops the nodes if this process dies.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	return cmd
}

// hostShare returns the number of data nodes that share this machine. It counts only the initial members, so that nodes
// that join later start with the same settings.
func hostShare(initial []pgcluster.Member) int {
	n := 0
	for _, m := range initial {
		if m.Data() {
			n++
		}
	}
	return max(1, n)
}

// watchProcess waits for p to exit, and reports an unexpected exit on c.deaths.
func (c *Cluster) watchProcess(n *node, p *process) {
	p.err = p.cmd.Wait()
	n.mu.Lock()
	expected := p.stopRequested
	n.mu.Unlock()
	close(p.done)
	if expected {
		return
	}
	select {
	case c.deaths <- &DeathError{Node: n.member.ID, Command: strings.Join(p.cmd.Args, " "), Err: n.exitError(p), Log: readTail(n.logPath())}:
	default: // the channel is full because nobody reads it
	}
}

// exitError returns a non-nil error that describes how p exited.
func (n *node) exitError(p *process) error {
	if p.err == nil {
		return errors.New("exit status 0")
	}
	return p.err
}

// StopNode gracefully stops a node's xpd and, unless Options.KeepPostgres is set, its PostgreSQL. If ctx ends first, it kills xpd.
func (c *Cluster) StopNode(ctx context.Context, id pgcluster.NodeID) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	return errors.Join(n.requestStop(), n.awaitStop(ctx))
}

// requestStop sends SIGTERM to the node's xpd, if it is running, and marks its exit as expected. It does not wait.
func (n *node) requestStop() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.xpd.running() {
		return nil
	}
	n.xpd.stopRequested = true
	if err := n.xpd.cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("stop xpd of %s: %w", n.member.ID, err)
	}
	return nil
}

// awaitStop waits for a requested shutdown, and returns an error unless xpd stopped PostgreSQL and exited cleanly. It
// returns nil if xpd was killed on purpose or its death has already been reported.
func (n *node) awaitStop(ctx context.Context) error {
	n.mu.Lock()
	p := n.xpd
	stopping := p != nil && p.stopRequested && !p.killed
	n.mu.Unlock()
	if !stopping {
		return nil
	}
	select {
	case <-p.done:
	case <-ctx.Done():
		_ = p.cmd.Process.Signal(syscall.SIGQUIT) // makes xpd log its goroutine stacks
		select {
		case <-p.done:
		case <-time.After(time.Second):
		}
		return errors.Join(fmt.Errorf("xpd of %s did not stop in time: %w", n.member.ID, context.Cause(ctx)), n.killXPD())
	}
	if p.err != nil {
		return fmt.Errorf("xpd of %s: %w\n%s", n.member.ID, p.err, readTail(n.logPath()))
	}
	if n.isPostgresRunning() && !n.keepsPostgres && !n.isReleased() {
		return fmt.Errorf("PostgreSQL on %s is still running after xpd stopped", n.member.ID)
	}
	return nil
}

// KillXPD kills a node's xpd with SIGKILL and waits until it has exited. PostgreSQL keeps running.
func (c *Cluster) KillXPD(id pgcluster.NodeID) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	return n.killXPD()
}

func (n *node) killXPD() error {
	n.mu.Lock()
	p := n.xpd
	if !p.running() {
		n.mu.Unlock()
		return nil
	}
	p.stopRequested, p.killed = true, true
	err := p.cmd.Process.Kill()
	n.mu.Unlock()
	if err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("kill xpd of %s: %w", n.member.ID, err)
	}
	<-p.done
	return nil
}

// Log returns the tail of a node's xpd log.
func (c *Cluster) Log(id pgcluster.NodeID) string {
	n, err := c.node(id)
	if err != nil {
		return ""
	}
	return readTail(n.logPath())
}

func (n *node) logPath() string { return filepath.Join(n.dir, "xpd.log") }

// readTail returns the last lines of a file, or as much of them as is readable.
func readTail(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	size := int64(0)
	if info, err := f.Stat(); err == nil {
		size = info.Size()
	}
	buf := make([]byte, min(size, logTail))
	got, _ := f.ReadAt(buf, size-int64(len(buf))) // a partial read is still useful
	text := string(buf[:got])
	if size > logTail {
		_, text, _ = strings.Cut(text, "\n")
	}
	return text
}
