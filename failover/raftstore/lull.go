package raftstore

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/xpd-platform/xpd/internal/poll"
)

const (
	// lullBound is how long a follower waits to be told again what it has confirmed already.
	lullBound = time.Second
	// nearPeer answers so soon that heartbeats alone keep the leader's lease, with room to spare.
	nearPeer = lease / 10
)

// lull holds back requests that say nothing new. Raft tells each follower what is committed after
// every commitInterval, which has to be short for a failover, and goes on to do so for ever. Once a
// follower knows that all it has is committed, the next news begins with an entry that the leader
// stores. To Raft a request that is held back is one that the network has delayed; heartbeats never are.
// The zero value is ready.
type lull struct {
	mu     sync.Mutex
	stored uint64                     // the last index that this node has begun to store
	told   map[raft.ServerID]position // by the last request, if it was confirmed at once
	news   chan struct{}              // closed when either changes; nil while nobody waits
}

// position is what a request says that has no entries and calls all before it committed.
type position struct{ term, index uint64 }

func positionOf(a *raft.AppendEntriesRequest) (position, bool) {
	return position{a.Term, a.PrevLogEntry}, len(a.Entries) == 0 && a.PrevLogEntry > 0 && a.LeaderCommitIndex == a.PrevLogEntry
}

// await returns when a request is worth sending, after lullBound, or once done is closed.
func (l *lull) await(id raft.ServerID, a *raft.AppendEntriesRequest, done <-chan struct{}) {
	at, empty := positionOf(a)
	l.mu.Lock()
	if !empty || l.told[id] != at || l.stored > at.index {
		l.mu.Unlock()
		return
	}
	if l.news == nil {
		l.news = make(chan struct{})
	}
	news := l.news
	l.mu.Unlock()
	select {
	case <-news:
	case <-done:
	case <-poll.Tick(lullBound):
	}
}

// note records a request, and whether it was confirmed at once. After a heartbeat that was not,
// the peer may be one that has started anew and knows of no commit.
func (l *lull) note(id raft.ServerID, a *raft.AppendEntriesRequest, prompt bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, empty := positionOf(a)
	switch {
	case prompt && empty:
		if l.told == nil {
			l.told = map[raft.ServerID]position{}
		}
		l.told[id] = at
	case !prompt && l.told[id] != position{}:
		delete(l.told, id)
		l.wake()
	}
}

// storing is told of entries before they are stored.
func (l *lull) storing(last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stored = last
	l.wake()
}

func (l *lull) wake() {
	if l.news != nil {
		close(l.news)
		l.news = nil
	}
}
