package raftstore

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// gatedTransport suspends replication to unreachable peers. Raft backs off for up to 10 s after failed attempts, and
// keeps waiting even after the peer is back. The loss of another node in that time would leave no majority for commits.
// Instead, this transport blocks the attempt until a heartbeat, which Raft retries twice a second, succeeds.
type gatedTransport struct {
	*raft.NetworkTransport
	gates *gates
	disk  *diskMonitor // Suppresses heartbeats and candidacy while the disk cannot store entries.
}

// AppendEntries implements raft.Transport.
func (p gatedTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if !isHeartbeat(args) {
		p.disk.throttle.await(id, args, p.gates.done)
		p.gates.await(id, args.Term)
	}
	if p.disk.isStalled() {
		return errStalled
	}
	sent := time.Now()
	err := p.NetworkTransport.AppendEntries(id, target, args, resp)
	p.disk.throttle.record(id, args, err == nil && resp.Success && time.Since(sent) < promptResponse)
	p.gates.record(id, args.Term, err == nil)
	return err
}

// RequestPreVote implements raft.WithPreVote.
func (p gatedTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if p.disk.recentlyFailed() {
		return errLogWrite
	}
	return p.NetworkTransport.RequestPreVote(id, target, args, resp)
}

// isHeartbeat recognizes a heartbeat in the same way as Raft's own transport.
func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}

// gates blocks replication to unreachable peers.
type gates struct {
	done chan struct{} // Closed by release, which ends all waits.

	mu          sync.Mutex
	unreachable map[raft.ServerID]gate
	removed     map[raft.ServerID]bool // Removed peers that have not responded since. Requests to them are never blocked.
}

// gate blocks requests to one unreachable peer until open is closed. Its term is the latest term that tried to reach the peer.
type gate struct {
	term uint64
	open chan struct{}
}

func newGates() *gates {
	return &gates{done: make(chan struct{}), unreachable: map[raft.ServerID]gate{}, removed: map[raft.ServerID]bool{}}
}

// await blocks until peer id is reachable, this node replicates to the peer in a later term, or release is called.
func (g *gates) await(id raft.ServerID, term uint64) {
	g.mu.Lock()
	peerGate, blocked := g.unreachable[id]
	if blocked && term > peerGate.term {
		close(peerGate.open) // Release the waiter from the earlier term, whose leadership has ended.
		peerGate = gate{term: term, open: make(chan struct{})}
		g.unreachable[id] = peerGate
	}
	g.mu.Unlock()
	if !blocked {
		return
	}
	select {
	case <-peerGate.open:
	case <-g.done:
	}
}

// record notes whether peer id responded to a request of the given term. A response releases the requests that wait for the peer,
// and a failure blocks further requests.
func (g *gates) record(id raft.ServerID, term uint64, responded bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	peerGate, blocked := g.unreachable[id]
	if responded {
		delete(g.removed, id)
	}
	switch {
	case responded && blocked:
		close(peerGate.open)
		delete(g.unreachable, id)
	case !responded && !blocked && !g.removed[id]:
		g.unreachable[id] = gate{term: term, open: make(chan struct{})}
	}
}

// forget releases the requests that wait for the removed peer id, and blocks none until the peer responds again. Raft
// makes one last attempt to replicate to a removed peer, and keeps sending heartbeats until that attempt ends.
func (g *gates) forget(id raft.ServerID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.removed[id] = true
	if peerGate, blocked := g.unreachable[id]; blocked {
		close(peerGate.open)
		delete(g.unreachable, id)
	}
}

// release opens all gates permanently. Call it before shutting Raft down, because the shutdown waits for blocked
// requests.
func (g *gates) release() { close(g.done) }
