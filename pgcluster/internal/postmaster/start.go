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

// Find returns the server that runs on the data directory, or nil if there is none. It is to
// be watched.
func (p *Postmaster) Find() (*Server, error) {
	pid, err := p.readPID(p.pidFile())
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoPID) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if pid < 0 {
		return nil, nil // of PostgreSQL's single-user mode, which is no server
	}
	s, err := newServer(pid, p.MarkLog())
	if errors.Is(err, ErrGone) {
		return nil, nil // the file is stale
	}
	if err != nil {
		return nil, err
	}
	// The pidfd came first: if this is our server now, the pidfd is its.
	var ours bool
	found := p.Owns(pid)
	if found {
		ours, err = s.startedWith(p.at.Config)
	}
	if !found || err != nil {
		_ = s.pidfd.Close()
		return nil, err
	}
	s.Foreign = !ours
	return s, nil
}

// errNoPID is a file that does not name its server: PostgreSQL died, or the power
// was cut, before it was written. Should a server have been about to write it, it
// is an orphan.
var errNoPID = errors.New("names no process")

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

// Start runs PostgreSQL with more arguments than those that say where it is. The server
// outlives this process, and is to be watched.
func (p *Postmaster) Start(env []string, args ...string) (*Server, error) {
	log, err := p.openLog()
	if err != nil {
		return nil, err
	}
	defer log.Close()

	p.mu.Lock()
	program := filepath.Join(p.at.BinDir, "postgres")
	p.mu.Unlock()
	// Not CommandContext: the server outlives the order, and maybe us.
	cmd := exec.Command(program, //nolint:noctx // it lives on
		append([]string{"-D", p.at.Data, "-c", "config_file=" + p.at.Config}, args...)...)
	cmd.Dir = p.at.Folder
	cmd.Env = env
	cmd.Stdout, cmd.Stderr = log, log
	mark := p.MarkLog()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: p.at.Credential}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	s, err := newServer(cmd.Process.Pid, mark)
	if err != nil {
		return nil, errors.Join(err, cmd.Process.Kill(), cmd.Wait())
	}
	// The pidfd watches from here on; the watcher reaps.
	_ = cmd.Process.Release()
	return s, nil
}

// RemoveLocks deletes what a server that is gone has left to keep another one out: a
// zombie keeps it valid in PostgreSQL's eyes; we know better.
func (p *Postmaster) RemoveLocks() error {
	for _, stale := range []string{p.pidFile(), p.socket(), p.socket() + ".lock"} {
		if err := p.owner().Remove(stale); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
