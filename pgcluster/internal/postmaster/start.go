package postmaster

import (
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// Find returns the server that runs on the data directory, or nil if there is none. The caller must pass the server to
// Watch.
func (p *Postmaster) Find() (*Server, error) {
	pid, err := p.readPID(p.pidFile())
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoPID) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if pid < 0 {
		return nil, nil // A negative PID means single-user mode, which is not a server.
	}
	s, err := newServer(pid, p.MarkLog())
	// After a reboot, and often in a restarted container, the PID can belong to a thread, which pidfd_open rejects.
	isThread := errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.ENOENT)
	if errors.Is(err, ErrExited) || (isThread && !p.Owns(pid)) {
		return nil, nil // The PID file is stale.
	}
	if err != nil {
		return nil, err
	}
	// The pidfd was opened before this check, so if pid is this node's server now, the pidfd refers to that server.
	var startedByXPD bool
	found := p.Owns(pid)
	if found {
		startedByXPD, err = s.wasStartedWith(p.opts.Config)
	}
	if !found || err != nil {
		_ = s.pidfd.Close()
		return nil, err
	}
	s.Foreign = !startedByXPD
	return s, nil
}

// errNoPID means that the PID file contains no PID, because PostgreSQL crashed or the power failed before the file was
// written. A server that was just about to write the file is treated as an orphan.
var errNoPID = errors.New("the PID file contains no process ID")

func (p *Postmaster) readPID(path string) (int, error) {
	content, err := p.owner().ReadFile(path)
	if err != nil {
		return 0, err
	}
	line, _, _ := strings.Cut(string(content), "\n")
	pid, err := strconv.Atoi(line)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", path, errNoPID)
	}
	return pid, nil
}

// Start starts PostgreSQL with the data directory, the configuration file and the additional args. The server outlives
// this process. The caller must pass the server to Watch.
func (p *Postmaster) Start(env []string, args ...string) (*Server, error) {
	log, err := p.openLog()
	if err != nil {
		return nil, err
	}
	defer log.Close()

	p.mu.Lock()
	program := filepath.Join(p.opts.BinDir, "postgres")
	p.mu.Unlock()
	// CommandContext is not used, because the server outlives the request and possibly xpd.
	cmd := exec.Command(program, //nolint:noctx // the server outlives any context
		append([]string{"-D", p.opts.Data, "-c", "config_file=" + p.opts.Config}, args...)...)
	cmd.Dir = p.opts.WorkDir
	cmd.Env = env
	cmd.Stdout, cmd.Stderr = log, log
	mark := p.MarkLog()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: p.opts.Credential}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	s, err := newServer(cmd.Process.Pid, mark)
	if err != nil {
		return nil, errors.Join(err, cmd.Process.Kill(), cmd.Wait())
	}
	// From here on, the pidfd tracks the process and the watcher reaps it.
	_ = cmd.Process.Release()
	return s, nil
}

// RemoveLocks deletes the PID file, the socket and the socket's lock file of an exited server. PostgreSQL would treat
// the locks as valid while the old process is a zombie.
func (p *Postmaster) RemoveLocks() error {
	for _, stale := range []string{p.pidFile(), p.socket(), p.socket() + ".lock"} {
		if err := p.owner().Remove(stale); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
