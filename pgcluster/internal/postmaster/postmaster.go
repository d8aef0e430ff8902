// Package postmaster supervises the PostgreSQL server process of a node. It starts the server or finds a running
// server, detects immediately when and how the server exits, stops or suspends the server, and kills orphaned
// processes.
//
// The package knows nothing about the cluster. The caller decides how to start the server and when to stop it.
package postmaster

import (
	"log/slog"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
)

// Options holds the paths of a node's PostgreSQL and the user that it runs as.
type Options struct {
	BinDir       string              // directory of PostgreSQL's binaries
	WorkDir      string              // working directory of PostgreSQL's tools
	Data         string              // PGDATA, the working directory of the server and its backends
	ExcludedDirs []string            // subdirectories of the two directories above whose processes are managed elsewhere
	Config       string              // postgresql.conf; a server that uses another file was not started by xpd
	Sockets      string              // directory of the Unix socket
	Port         int                 // port number in the socket's name
	Log          string              // path of the server log
	Credential   *syscall.Credential // nil: the user of this process
}

// Postmaster supervises the single PostgreSQL server of a node. It is safe for concurrent use.
//
// An observation is a caller's check of the server's state, whose result can be outdated by the time it arrives. The
// caller reads Generation, a counter of invalidations, before the check and passes the value to IsCurrent afterwards.
type Postmaster struct {
	opts     Options
	logger   *slog.Logger
	watchers sync.WaitGroup // the goroutine that Watch starts

	mu         sync.Mutex // never held while waiting for another lock
	server     *Server    // nil while no server runs
	generation uint64     // increases whenever observations of the server that are in progress become invalid
}

// New returns a Postmaster that does not watch any server yet.
func New(opts Options, logger *slog.Logger) *Postmaster {
	return &Postmaster{opts: opts, logger: logger}
}

// UseBinaries sets the directory of the binaries for the next start.
func (p *Postmaster) UseBinaries(dir string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.opts.BinDir = dir
}

// Server returns the server that is watched, or nil.
func (p *Postmaster) Server() *Server {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.server
}

// Watch makes s the current server and calls onExit when its process exits. The server's exit channel is closed after
// onExit returns. The watcher goroutine runs until the server exits or Detach is called.
func (p *Postmaster) Watch(s *Server, onExit func()) {
	p.mu.Lock()
	p.server = s
	p.mu.Unlock()
	p.watchers.Go(func() {
		if err := s.awaitExit(); err != nil {
			return
		}
		s.reap()
		onExit()
		close(s.exited)
	})
}

// Detach stops watching without stopping the server. A later Find can attach to the server again.
func (p *Postmaster) Detach() {
	if s := p.Server(); s != nil {
		_ = s.pidfd.Close()
	}
	p.watchers.Wait()
}

// ClearServer records that no server is running, and invalidates observations in progress.
func (p *Postmaster) ClearServer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.server = nil
	p.generation++
}

// InvalidateObservations invalidates the observations of the server that are in progress, because the caller has newer information. It
// returns the generation for observations that start from now on.
func (p *Postmaster) InvalidateObservations() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.generation++
	return p.generation
}

// Generation returns the generation for an observation that starts now.
func (p *Postmaster) Generation() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.generation
}

// IsCurrent reports whether an observation of the given generation is still valid and the server is still running.
func (p *Postmaster) IsCurrent(generation uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.generation == generation && p.server != nil
}

func (p *Postmaster) pidFile() string { return filepath.Join(p.opts.Data, "postmaster.pid") }

func (p *Postmaster) socket() string {
	return filepath.Join(p.opts.Sockets, ".s.PGSQL."+strconv.Itoa(p.opts.Port))
}
