package endpoints

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/tcpport"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Program is an installed PgBouncer.
type Program struct {
	path         string
	major, minor int
}

// FindProgram checks the PgBouncer at path. If path is empty, FindProgram searches PATH and /usr/sbin.
func FindProgram(ctx context.Context, path string) (Program, error) {
	if path == "" {
		var err error
		if path, err = exec.LookPath("pgbouncer"); err != nil {
			path = "/usr/sbin/pgbouncer"
		}
	}
	ctx, cancel := context.WithTimeout(ctx, consoleTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, path, "--version").Output()
	if err != nil {
		return Program{}, fmt.Errorf("cannot run PgBouncer (install it with apt-get install pgbouncer): %w", err)
	}
	p := Program{path: path}
	version, _, _ := strings.Cut(string(out), "\n")
	if _, err := fmt.Sscanf(version, "PgBouncer %d.%d", &p.major, &p.minor); err != nil || p.major == 1 && p.minor < 18 {
		return Program{}, fmt.Errorf("the endpoints need PgBouncer 1.18 or later, but %s is %q", path, version)
	}
	return p, nil
}

func (p Program) isAtLeast(minor int) bool { return p.major > 1 || p.minor >= minor }

func (p Program) forwardsCancelRequests() bool   { return p.isAtLeast(19) }
func (p Program) tracksPreparedStatements() bool { return p.isAtLeast(21) }
func (p Program) limitsClientsPerRole() bool     { return p.isAtLeast(24) }
func (p Program) killsSingleClients() bool       { return p.isAtLeast(24) }

// pgbouncer is one PgBouncer process. It is not safe for concurrent use.
type pgbouncer struct {
	options *Options
	program Program
	kind    pgcluster.EndpointKind
	port    int
	onLog   func(line string) // called from another goroutine

	password   string // for the admin console
	generation int    // the number of times that the files were written
	loaded     settings
	paused     bool
	startedAt  time.Time

	pausedDatabases map[string]bool // the databases that an operator has paused
	shortWait       bool            // true while query_wait_timeout is lowered

	process *os.Process
	console *pgconn.PgConn
	exited  chan struct{}
	exitErr error // valid once exited is closed
}

// start runs PgBouncer and connects to its admin console. After a success, the caller must call stop.
func (b *pgbouncer) start(ctx context.Context, s settings) (err error) {
	ctx, cancel := context.WithTimeout(ctx, consoleTimeout)
	defer cancel()
	// PgBouncer's last message would not name the cause of a failure to listen.
	if err := tcpport.Probe(ctx, net.JoinHostPort(b.options.listenHost(), strconv.Itoa(b.port))); err != nil {
		return err
	}
	b.password, b.loaded, b.exited = rand.Text(), s, make(chan struct{})
	b.startedAt, b.pausedDatabases = time.Now(), map[string]bool{}
	if err := b.writeFiles(s); err != nil {
		return fmt.Errorf("write PgBouncer's configuration: %w", err)
	}
	started := make(chan error)
	go b.runProcess(started)
	if err := <-started; err != nil {
		return fmt.Errorf("start PgBouncer: %w", err)
	}
	var connectErr error
	err = poll.Until(ctx, 10*time.Millisecond, func(ctx context.Context) (bool, error) {
		b.console, connectErr = b.connectConsole(ctx)
		return connectErr == nil, b.checkRunning()
	})
	if err != nil {
		b.stop(ctx)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("connect to PgBouncer's admin console: %w", connectErr)
	}
	return err
}

// runProcess starts PgBouncer, sends the result to started, and forwards the log until PgBouncer exits.
//
// PgBouncer dies with xpd, because its target and access rules would become outdated. Linux sends Pdeathsig when the
// parent's thread ends, so this goroutine keeps its thread.
func (b *pgbouncer) runProcess(started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd := exec.Command(b.program.path, b.fileName("ini")) //nolint:noctx // stop ends the process
	cmd.Dir, cmd.Env = b.options.Dir, []string{}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: b.options.User, Setpgid: true, Pdeathsig: syscall.SIGKILL}
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	b.process = cmd.Process
	started <- err
	if err != nil {
		return
	}
	fatal := ""
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		_, line, _ := strings.Cut(lines.Text(), "] ") // The prefix has the time and the process ID.
		if strings.HasPrefix(line, "FATAL ") {
			fatal = ": " + line
		}
		b.onLog(line)
	}
	_ = cmd.Wait() // ProcessState has the result.
	b.exitErr = fmt.Errorf("PgBouncer exited (%s)%s", cmd.ProcessState, fatal)
	close(b.exited)
}

func (b *pgbouncer) checkRunning() error {
	select {
	case <-b.exited:
		return b.exitErr
	default:
		return nil
	}
}

// stop kills PgBouncer, which has no state to save, and waits for its exit.
func (b *pgbouncer) stop(ctx context.Context) {
	_ = b.process.Kill() // The process may have exited.
	<-b.exited
	if b.console != nil {
		_ = b.console.Close(ctx) // The peer is gone.
	}
}
