// Package postmaster looks after the server process of a node's PostgreSQL: it starts one, or
// finds the one that runs, learns at once when and how it ends, stops it within bounds or
// freezes it where it is, and kills what it leaves behind.
//
// It knows nothing of a cluster. What a server is started with, and when it has to end, is for
// its caller to decide.
package postmaster

import (
	"log/slog"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
)

// Place says where a node's PostgreSQL is, and which user it runs as.
type Place struct {
	BinDir     string              // PostgreSQL's programs
	Folder     string              // where they work, but for the server
	Data       string              // PGDATA, where the server and its backends work
	Others     []string            // folders within those two where programs work that somebody else looks after
	Config     string              // a server that was started with another file is foreign
	Sockets    string              // folder of the socket
	Port       int                 // that the socket is named after
	Log        string              // file that the server writes to
	Credential *syscall.Credential // nil: the user of this process
}

// Postmaster is a node's PostgreSQL server, of which there is one at most. It is safe for
// concurrent use.
type Postmaster struct {
	at       Place
	logger   *slog.Logger
	watchers sync.WaitGroup // one for the server

	mu         sync.Mutex // never held while another lock is waited for
	server     *Server    // nil while there is none
	generation uint64     // see Outdate
}

// New returns the server of a place, of which nothing is known yet.
func New(at Place, logger *slog.Logger) *Postmaster { return &Postmaster{at: at, logger: logger} }

// UsePrograms has the next server started with those in another folder.
func (p *Postmaster) UsePrograms(dir string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at.BinDir = dir
}

// Server returns the server that is watched, or nil.
func (p *Postmaster) Server() *Server {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.server
}

// Watch makes s the server, and has ended called once its process has ended. What waits for
// the end of s goes on after that. The watcher ends with the server, or by Leave.
func (p *Postmaster) Watch(s *Server, ended func()) {
	p.mu.Lock()
	p.server = s
	p.mu.Unlock()
	p.watchers.Go(func() {
		if err := s.awaitExit(); err != nil {
			return
		}
		s.bury()
		ended()
		close(s.gone)
	})
}

// Leave stops watching, and leaves a running server to the next Find.
func (p *Postmaster) Leave() {
	if s := p.Server(); s != nil {
		_ = s.pidfd.Close()
	}
	p.watchers.Wait()
}

// Forget notes that there is no server any more.
func (p *Postmaster) Forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.server = nil
	p.generation++
}

// Outdate makes void what is being observed of the server at this moment: something newer is
// known. It returns the generation of observations that begin from now on.
func (p *Postmaster) Outdate() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.generation++
	return p.generation
}

// Generation returns the one of observations that begin now.
func (p *Postmaster) Generation() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.generation
}

// Holds reports whether an observation of this generation says something of the server as it
// is now.
func (p *Postmaster) Holds(generation uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.generation == generation && p.server != nil
}

func (p *Postmaster) pidFile() string { return filepath.Join(p.at.Data, "postmaster.pid") }

func (p *Postmaster) socket() string {
	return filepath.Join(p.at.Sockets, ".s.PGSQL."+strconv.Itoa(p.at.Port))
}
