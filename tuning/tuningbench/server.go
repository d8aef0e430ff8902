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

// startTime bounds how long a server may take until it answers.
const startTime = time.Minute

// installation is a PostgreSQL to make servers of, and the folder that they are in.
type installation struct {
	bin  string
	dir  string
	cred *syscall.Credential // nil: they run as this process does
}

const template = "template" // a new data directory, which every server gets a copy of

// install makes a folder below dir, or below the usual place for temporary ones.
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
		err = in.run(filepath.Join(bin, "initdb"), "--pgdata="+template, "--username=postgres", "--auth=trust",
			"--encoding=UTF8", "--locale=C.UTF-8", "--no-sync", "--no-instructions", "--data-checksums")
	}
	if err != nil {
		who := "you"
		if cred != nil {
			who = "user " + user
		}
		return nil, errors.Join(fmt.Errorf("%w\nPostgreSQL runs as %s, who must be able to enter %s: --dir names another folder",
			err, who, filepath.Dir(in.dir)), in.remove())
	}
	return in, nil
}

func (in *installation) remove() error { return os.RemoveAll(in.dir) }

// run waits for a program that takes a second or so. Nothing interrupts it: initdb would
// leave shared memory behind.
func (in *installation) run(program string, args ...string) error {
	cmd := exec.Command(program, args...) //nolint:noctx // see above
	cmd.Dir = in.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: in.cred}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", filepath.Base(program), err, bytes.TrimSpace(out))
	}
	return nil
}

// server is a PostgreSQL that is reached through a socket in its folder, by us alone.
type server struct {
	data  string
	ended chan struct{} // closed once it has
	cmd   *exec.Cmd
}

// start returns once a new server answers.
func (in *installation) start(ctx context.Context, name string, settings []string) (*server, error) {
	if err := in.run("cp", "-a", template, name); err != nil {
		return nil, err
	}
	s := &server{data: filepath.Join(in.dir, name), ended: make(chan struct{})}
	args := []string{"-D", s.data}
	for _, set := range append([]string{"listen_addresses=", "port=5432", "unix_socket_permissions=0700", "unix_socket_directories=" + s.data}, settings...) {
		args = append(args, "-c", set)
	}
	log, err := os.Create(s.log())
	if err != nil {
		return nil, err
	}
	defer log.Close()
	s.cmd = exec.Command(filepath.Join(in.bin, "postgres"), args...) //nolint:noctx // ended by stop
	s.cmd.Dir = s.data
	s.cmd.Stdout, s.cmd.Stderr = log, log
	// Ctrl-C is for this process, which then stops the server; if it dies the server does too.
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: in.cred, Pdeathsig: syscall.SIGQUIT}
	if err := s.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start PostgreSQL: %w", err)
	}
	go func() {
		_ = s.cmd.Wait() // its log says why
		close(s.ended)
	}()
	if err := s.await(ctx); err != nil {
		return nil, errors.Join(s.because(err), s.stop())
	}
	return s, nil
}

func (s *server) log() string { return s.data + ".log" }

// because adds what the server logged last, if it has ended.
func (s *server) because(err error) error {
	if err == nil {
		return nil
	}
	select {
	case <-s.ended:
		const most = 2000
		text, _ := os.ReadFile(s.log()) // nothing is better than no error
		return fmt.Errorf("%w; PostgreSQL ended and logged last:\n%s", err, text[max(0, len(text)-most):])
	default:
		return err
	}
}

// await returns once the server answers.
func (s *server) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond) //nolint:mnd // often enough
	defer tick.Stop()
	for {
		err := s.exec(ctx, "SELECT")
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-s.ended:
			return err
		case <-tick.C:
		}
	}
}

// stop ends the server at once, and removes its data: nobody needs them any more.
func (s *server) stop() error {
	// Immediate shutdown. It releases shared memory, which a kill would not.
	if err := s.cmd.Process.Signal(syscall.SIGQUIT); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("stop PostgreSQL: %w", err)
	}
	<-s.ended
	return os.RemoveAll(s.data)
}

func (s *server) connect(ctx context.Context) (*pgx.Conn, error) {
	return pgx.Connect(ctx, fmt.Sprintf("host='%s' port=5432 user=postgres dbname=postgres sslmode=disable",
		strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(s.data)))
}

// exec runs SQL, of one or more statements, on a connection of its own.
func (s *server) exec(ctx context.Context, sql string) error {
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	_, err = conn.PgConn().Exec(ctx, sql).ReadAll()
	return errors.Join(err, conn.Close(context.WithoutCancel(ctx)))
}
