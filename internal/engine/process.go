package engine

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

// Find returns the path of the engine. Unless a path is configured, Find looks beside the running program, and then in the
// directories of PATH.
func Find(configured string) (string, error) {
	if configured != "" {
		return exec.LookPath(configured)
	}
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	for _, name := range []string{filepath.Join(filepath.Dir(self), Program), Program} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is neither in %s nor in a directory of PATH", Program, filepath.Dir(self))
}

// Error is a failure of the engine, or of a statement in the engine.
type Error struct {
	Message string
	Exited  bool // The engine's process has ended.
}

func (e *Error) Error() string { return e.Message }

// IsDamage reports whether the error suggests that the database file is damaged or cannot be written.
func (e *Error) IsDamage() bool {
	kind, _, _ := strings.Cut(e.Message, " Error: ") // The rest of the message can quote a user's text.
	for _, suffix := range []string{"IO", "FATAL", "INTERNAL", "Serialization", "Corruption"} {
		if strings.HasSuffix(kind, suffix) {
			return true
		}
	}
	return false
}

// Process is a running engine. Its methods may be called concurrently. They return an *Error, or the error of their context.
type Process struct {
	cmd         *exec.Cmd
	client      *rpc.Client
	lastSession atomic.Uint64

	exited  chan struct{}
	exitErr *Error // The field is set before exited is closed.
}

// Start starts the engine and opens its database. ctx limits only the start. The caller must call Stop.
func Start(ctx context.Context, program string, config Config) (*Process, error) {
	cmd := exec.CommandContext(context.WithoutCancel(ctx), program, "serve")
	if config.HasNormalPriority {
		cmd.Args = append(cmd.Args, "--keep-priority")
	}
	cmd.Env = []string{} // The environment of xpd can hold secrets.
	// In its own session, the engine gets no Ctrl-C from the terminal, and can lower the priority of its scheduling group. If xpd dies while
	// the throttle has stopped the engine, the signal lets the engine notice the end of its input.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGCONT}
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	stderr, logErr := cmd.StderrPipe()
	if err := errors.Join(inErr, outErr, logErr); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("cannot start the engine: %w", err)
	}
	p := &Process{cmd: cmd, client: rpc.NewClient(Pipe{stdout, stdin}), exited: make(chan struct{})}
	go p.awaitExit(stderr)
	config.Protocol = Protocol
	if _, err := call[bool](ctx, p, "Open", config); err != nil {
		p.Stop()
		return nil, err
	}
	return p, nil
}

// Pipe joins two streams into one connection.
type Pipe struct {
	io.Reader
	io.WriteCloser
}

// awaitExit records why the process has ended. The first line of a crash report names the cause.
func (p *Process) awaitExit(stderr io.Reader) {
	cause, _ := bufio.NewReader(io.LimitReader(stderr, 300)).ReadString('\n')
	_, _ = io.Copy(io.Discard, stderr)
	_ = p.cmd.Wait() // ProcessState has the outcome.
	message := fmt.Sprintf("the engine has exited (%v): %s", p.cmd.ProcessState, strings.TrimSpace(cause))
	p.exitErr = &Error{Message: strings.TrimSuffix(message, ": "), Exited: true}
	close(p.exited)
}

// PID returns the ID of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Exited returns a channel that is closed when the process has ended.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Stop kills the process and waits for its end. DuckDB recovers all committed transactions at the next start.
func (p *Process) Stop() {
	_ = p.cmd.Process.Kill() // The process may have ended already.
	<-p.exited
}

// call calls a method of the engine. It returns when ctx ends, even if the engine does not read its input.
func call[Reply any](ctx context.Context, p *Process, method string, argument any) (none Reply, err error) {
	var reply Reply
	done := make(chan error, 1)
	go func() { done <- p.client.Call("Engine."+method, argument, &reply) }()
	select {
	case <-ctx.Done():
		return none, ctx.Err()
	case err = <-done:
	}
	if refusal, ok := errors.AsType[rpc.ServerError](err); ok {
		message, _, _ := strings.Cut(string(refusal), "\n") // Further lines quote the statement.
		return none, &Error{Message: message}
	} else if err != nil {
		p.Stop()
		return none, p.exitErr
	}
	return reply, nil
}

// Session is a connection to the engine's database, with its own transaction and temporary tables.
type Session struct {
	process *Process
	id      uint64
	close   func()
}

// Connect opens a session. The caller must close the session.
func (p *Process) Connect(ctx context.Context) (*Session, error) {
	id, connected, closed := p.lastSession.Add(1), make(chan error, 1), make(chan struct{})
	go func() { // One goroutine makes both calls, so that they arrive in order even if the caller gives up.
		_, err := call[bool](context.WithoutCancel(ctx), p, "Connect", id)
		connected <- err
		<-closed
		_, _ = call[bool](context.WithoutCancel(ctx), p, "Disconnect", id) // The call fails only if the session is gone anyway.
	}()
	s := &Session{p, id, sync.OnceFunc(func() { close(closed) })}
	var err error
	select {
	case err = <-connected:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Close interrupts the session's statement and rolls back its transaction. Close does not wait for the engine.
func (s *Session) Close() { s.close() }

// Query runs statements, and returns the rows of the last statement.
func (s *Session) Query(ctx context.Context, sql string) (Result, error) {
	return call[Result](ctx, s.process, "Query", Statement{s.id, sql})
}

// Exec runs statements.
func (s *Session) Exec(ctx context.Context, sql string) error {
	_, err := s.Query(ctx, sql)
	return err
}

// Insert appends rows to a table.
func (s *Session) Insert(ctx context.Context, table string, rows Rows) error {
	if rows.Count == 0 {
		return nil
	}
	_, err := call[bool](ctx, s.process, "Insert", Insertion{s.id, table, rows})
	return err
}

// Quote returns a DuckDB expression for a string, which may contain zero bytes.
func Quote(s string) string {
	literal := `'` + strings.ReplaceAll(s, `'`, `''`) + `'`
	if !strings.Contains(s, "\x00") {
		return literal
	}
	return `(` + strings.ReplaceAll(literal, "\x00", `' || chr(0) || '`) + `)`
}
