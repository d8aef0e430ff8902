package pgtemp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"
)

const pollInterval = 5 * time.Millisecond

// runInDir runs a program as PostgreSQL's OS user. The working directory is dir, so that the watcher of dir can stop
// the program.
func runInDir(dir, program string, args ...string) error {
	cred, err := Credential()
	if err != nil {
		return err
	}
	cmd := exec.Command(program, args...) //nolint:noctx,gosec // The watcher of dir ends the program, whose arguments come from the same user.
	cmd.Dir = dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: cred}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", filepath.Base(program), err, bytes.TrimSpace(out))
	}
	return nil
}

// Server is a PostgreSQL server and its data directory.
type Server struct {
	bin  string
	Data string // path of the data directory
	DSN  string // connection string for the maintenance database
	pid  int    // the postmaster's PID; 0 while the server is stopped
}

// NewServer creates the data directory dir/name, and appends settings to its postgresql.conf. It does not start the server.
func NewServer(dir, name, dsn string, settings ...string) (*Server, error) {
	tmpl, err := loadTemplate()
	if err != nil {
		return nil, err
	}
	bin, err := BinDir()
	if err != nil {
		return nil, err
	}
	s := &Server{bin: bin, Data: filepath.Join(dir, name), DSN: dsn}
	if err := runInDir(dir, "cp", "-a", tmpl.path, s.Data); err != nil {
		return nil, err
	}
	conf, err := os.OpenFile(filepath.Join(s.Data, "postgresql.conf"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}
	common := []string{
		"fsync = off", "full_page_writes = off", "shared_buffers = 32MB", "max_connections = 200",
		"max_wal_size = 256MB", "dynamic_shared_memory_type = mmap", // mmap leaves nothing behind in /dev/shm
	}
	_, err = fmt.Fprintln(conf, strings.Join(append(common, settings...), "\n"))
	return s, errors.Join(err, conf.Close())
}

// Start starts the server and returns once it answers queries.
func (s *Server) Start(ctx context.Context) error {
	cred, err := Credential()
	if err != nil {
		return err
	}
	logPath := s.Data + ".log"
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	cmd := exec.Command(filepath.Join(s.bin, "postgres"), "-D", s.Data) //nolint:noctx // ended by the watcher
	cmd.Dir = s.Data
	cmd.Env = append(cmd.Environ(), "LD_BIND_NOW=1") // Otherwise each new session resolves the libraries' symbols again.
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: cred}
	err = cmd.Start()
	if err := errors.Join(err, log.Close()); err != nil {
		return fmt.Errorf("start postgres: %w", err)
	}
	s.pid = cmd.Process.Pid
	var last error
	err = Poll(ctx, func() (bool, error) {
		if s.hasExited() {
			return false, errors.New("postgres exited")
		}
		last = s.Exec(ctx, "")
		return last == nil, nil
	})
	if err != nil {
		tail, _ := os.ReadFile(logPath)
		return fmt.Errorf("start postgres: %w: %w\n%s", err, last, tail)
	}
	return nil
}

// hasExited reports whether the postmaster has exited, and reaps the process. It polls because a goroutine that waits
// for the process would fail the tests' goroutine leak checks.
func (s *Server) hasExited() bool {
	if s.pid == 0 {
		return true
	}
	pid, err := syscall.Wait4(s.pid, nil, syscall.WNOHANG, nil)
	if pid == s.pid || errors.Is(err, syscall.ECHILD) {
		s.pid = 0
	}
	return s.pid == 0
}

// Stop asks the server to shut down cleanly, without waiting for its clients.
func (s *Server) Stop(ctx context.Context) error {
	if s.hasExited() {
		return nil
	}
	if err := syscall.Kill(s.pid, syscall.SIGINT); err != nil {
		return fmt.Errorf("stop postgres: %w", err)
	}
	return Poll(ctx, func() (bool, error) { return s.hasExited(), nil })
}

// Hang freezes all processes of the server with SIGSTOP.
func (s *Server) Hang(context.Context) error {
	for _, pid := range s.listProcesses() {
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("freeze postgres: %w", err)
		}
	}
	return nil
}

// Kill9 kills the postmaster and all of its child processes with SIGKILL.
func (s *Server) Kill9(ctx context.Context) error {
	if s.hasExited() {
		return nil
	}
	segment, err := s.sharedMemoryID()
	if err != nil {
		return err
	}
	// Kill the postmaster first, so that it cannot start or signal other processes.
	if err := syscall.Kill(s.pid, syscall.SIGKILL); err != nil {
		return fmt.Errorf("kill postgres: %w", err)
	}
	err = Poll(ctx, func() (bool, error) {
		for _, pid := range s.listProcesses() {
			if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
				return false, fmt.Errorf("kill a backend: %w", err)
			}
		}
		return s.hasExited() && len(s.listProcesses()) == 0, nil
	})
	if err != nil {
		return err
	}
	// Release the shared memory segment that the killed server has left behind.
	if _, err := unix.SysvShmCtl(segment, unix.IPC_RMID, nil); err != nil && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("remove shared memory: %w", err)
	}
	return nil
}

// listProcesses returns the PIDs of the processes whose working directory is the data directory.
func (s *Server) listProcesses() []int {
	links, _ := filepath.Glob("/proc/[0-9]*/cwd")
	var pids []int
	for _, link := range links {
		if cwd, err := os.Readlink(link); err != nil || cwd != s.Data {
			continue
		}
		if pid, err := strconv.Atoi(strings.Split(link, "/")[2]); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// sharedMemoryID returns the ID of the System V segment that the server uses as its lock. The ID is the second number
// on line 7 of postmaster.pid.
func (s *Server) sharedMemoryID() (int, error) {
	b, err := os.ReadFile(filepath.Join(s.Data, "postmaster.pid"))
	if err != nil {
		return 0, err
	}
	lines := strings.Split(string(b), "\n")
	if len(lines) < 7 {
		return 0, errors.New("postmaster.pid has no line for shared memory")
	}
	fields := strings.Fields(lines[6])
	if len(fields) != 2 {
		return 0, fmt.Errorf("postmaster.pid: shared memory %q: expected a key and an ID", lines[6])
	}
	return strconv.Atoi(fields[1])
}

// Exec runs SQL on a new connection.
func (s *Server) Exec(ctx context.Context, sql string, args ...any) error {
	conn, err := pgx.Connect(ctx, s.DSN)
	if err != nil {
		return err
	}
	_, err = conn.Exec(ctx, sql, args...)
	return errors.Join(err, conn.Close(context.WithoutCancel(ctx)))
}

// Poll calls done until it returns true or an error, or ctx ends.
func Poll(ctx context.Context, done func() (bool, error)) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}
