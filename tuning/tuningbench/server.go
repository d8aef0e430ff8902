package tuningbench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/osuser"
)

// startTimeout limits the time until a new server responds.
const startTimeout = time.Minute

// installation holds the PostgreSQL binaries and the directory of the temporary servers.
type installation struct {
	bin  string
	dir  string
	cred *syscall.Credential // nil to run the servers as the user of this process
}

const template = "template" // name of the initialized data directory that each server copies

// install creates a working directory in dir, or in the temporary directory, and runs initdb there. bin is the directory of
// the PostgreSQL binaries, and user is the OS user that runs them if this process is root.
func install(dir, bin, user string) (*installation, error) {
	cred, err := osuser.Credential(user)
	if err != nil {
		return nil, err
	}
	in := &installation{bin: bin, cred: cred}
	if in.dir, err = os.MkdirTemp(dir, "xpd-tuning-"); err != nil {
		return nil, err
	}
	if cred != nil {
		err = os.Chown(in.dir, int(cred.Uid), int(cred.Gid))
	}
	if err == nil {
		err = in.runProgram(filepath.Join(bin, "initdb"), "--pgdata="+template, "--username=postgres", "--auth=trust",
			"--encoding=UTF8", "--locale=C.UTF-8", "--no-sync", "--no-instructions", "--data-checksums")
	}
	if err != nil {
		runsAs := "the current user"
		if cred != nil {
			runsAs = "user " + user
		}
		return nil, errors.Join(fmt.Errorf("%w\nPostgreSQL runs as %s, which needs access to the directory %s; use --dir to choose another directory",
			err, runsAs, filepath.Dir(in.dir)), in.remove())
	}
	return in, nil
}

func (in *installation) remove() error { return os.RemoveAll(in.dir) }

// runProgram runs a short program to completion. It cannot be canceled, because an interrupted initdb would leak shared
// memory.
func (in *installation) runProgram(program string, args ...string) error {
	cmd := exec.Command(program, args...) //nolint:noctx // see above
	cmd.Dir = in.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: in.cred}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", filepath.Base(program), err, bytes.TrimSpace(out))
	}
	return nil
}

// server is a temporary PostgreSQL server that listens only on a private Unix socket.
type server struct {
	data   string
	exited chan struct{} // closed when the process has exited
	cmd    *exec.Cmd
}

// startServer starts a new server and waits until it responds. name is the name of its data directory, and settings are
// name=value pairs.
func (in *installation) startServer(ctx context.Context, name string, settings []string) (*server, error) {
	if err := in.runProgram("cp", "-a", template, name); err != nil {
		return nil, err
	}
	s := &server{data: filepath.Join(in.dir, name), exited: make(chan struct{})}
	args := []string{"-D", s.data}
	for _, set := range append([]string{"listen_addresses=", "port=5432", "unix_socket_permissions=0700", "unix_socket_directories=" + s.data}, settings...) {
		args = append(args, "-c", set)
	}
	log, err := os.Create(s.logPath())
	if err != nil {
		return nil, err
	}
	defer log.Close()
	s.cmd = exec.Command(filepath.Join(in.bin, "postgres"), args...) //nolint:noctx // ended by stop
	s.cmd.Dir = s.data
	s.cmd.Stdout, s.cmd.Stderr = log, log
	// The separate process group keeps Ctrl-C from reaching the server, which this process then stops itself. If this
	// process dies, so does the server.
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: in.cred, Pdeathsig: syscall.SIGQUIT}
	if err := s.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start PostgreSQL: %w", err)
	}
	go func() {
		_ = s.cmd.Wait() // The server log has the reason for the exit.
		close(s.exited)
	}()
	if err := s.waitUntilReady(ctx); err != nil {
		return nil, errors.Join(s.withLogTail(err), s.stop())
	}
	return s, nil
}

func (s *server) logPath() string { return s.data + ".log" }

// withLogTail appends the end of the server log to err if the server has exited.
func (s *server) withLogTail(err error) error {
	if err == nil {
		return nil
	}
	select {
	case <-s.exited:
		const maxLogBytes = 2000
		text, _ := os.ReadFile(s.logPath()) // Return err even if the log is unreadable.
		return fmt.Errorf("%w; PostgreSQL exited, and its log ends with:\n%s", err, text[max(0, len(text)-maxLogBytes):])
	default:
		return err
	}
}

// waitUntilReady waits until the server responds.
func (s *server) waitUntilReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond) //nolint:mnd // polling interval
	defer tick.Stop()
	for {
		err := s.exec(ctx, "SELECT")
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-s.exited:
			return err
		case <-tick.C:
		}
	}
}

// stop shuts the server down immediately and deletes its data.
func (s *server) stop() error {
	// Unlike SIGKILL, an immediate shutdown releases the shared memory.
	if err := s.cmd.Process.Signal(syscall.SIGQUIT); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("stop PostgreSQL: %w", err)
	}
	<-s.exited
	return os.RemoveAll(s.data)
}

func (s *server) connect(ctx context.Context) (*pgx.Conn, error) {
	return pgx.Connect(ctx, fmt.Sprintf("host='%s' port=5432 user=postgres dbname=postgres sslmode=disable",
		strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(s.data)))
}

// exec runs one or more SQL statements on a new connection.
func (s *server) exec(ctx context.Context, sql string) error {
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	_, err = conn.PgConn().Exec(ctx, sql).ReadAll()
	return errors.Join(err, conn.Close(context.WithoutCancel(ctx)))
}
