package raftstore

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/xpd-platform/xpd/internal/poll"
)

const (
	// maxThrottleDelay is the longest time for which a redundant request is delayed.
	maxThrottleDelay = time.Second
	// promptResponse is a response time so short that heartbeats alone safely maintain the leader's lease.
	promptResponse = leaderLease / 10
)

// idleThrottle delays redundant AppendEntries requests. Raft sends the commit index to each follower after every
// commitInterval, even when nothing changes, and that interval must be short for fast failovers. Once a follower knows
// that all its entries are committed, nothing new can happen until the leader stores another entry.
//
// To Raft, a throttled request looks like a network delay. Heartbeats are never delayed. The zero value is ready to
// use.
type idleThrottle struct {
	mu        sync.Mutex
	stored    uint64                     // The last index that this node has started to store.
	confirmed map[raft.ServerID]position // Each peer's position from its last request, if the peer confirmed it promptly.
	changed   chan struct{}              // Closed when stored or confirmed changes. It is nil while there are no waiters.
}

// position is the content of a request that has no entries and marks all earlier entries as committed.
type position struct{ term, index uint64 }

// positionOf returns the position of a request. The result empty is true if the request has no entries and marks all
// earlier entries as committed.
func positionOf(a *raft.AppendEntriesRequest) (_ position, empty bool) {
	return position{a.Term, a.PrevLogEntry}, len(a.Entries) == 0 && a.PrevLogEntry > 0 && a.LeaderCommitIndex == a.PrevLogEntry
}

// await blocks a redundant request until there is something new to send, maxThrottleDelay has passed, or done is
// closed.
func (l *idleThrottle) await(id raft.ServerID, a *raft.AppendEntriesRequest, done <-chan struct{}) {
	at, empty := positionOf(a)
	l.mu.Lock()
	if !empty || l.confirmed[id] != at || l.stored > at.index {
		l.mu.Unlock()
		return
	}
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	changed := l.changed
	l.mu.Unlock()
	select {
	case <-changed:
	case <-done:
	case <-poll.Tick(maxThrottleDelay):
	}
}

// record notes a request and whether the peer confirmed it promptly. After a failed or slow request, the peer may have
// restarted and lost its commit index, so throttling stops.
func (l *idleThrottle) record(id raft.ServerID, a *raft.AppendEntriesRequest, prompt bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, empty := positionOf(a)
	switch {
	case prompt && empty:
		if l.confirmed == nil {
			l.confirmed = map[raft.ServerID]position{}
		}
		l.confirmed[id] = at
	case !prompt && l.confirmed[id] != position{}:
		delete(l.confirmed, id)
		l.wake()
	}
}

// beforeStore must be called with the last index before entries are stored. It releases the delayed requests.
func (l *idleThrottle) beforeStore(last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stored = last
	l.wake()
}

func (l *idleThrottle) wake() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}
