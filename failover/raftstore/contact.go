package raftstore

import (
	"sync"
	"time"
)

const (
	contactCheckInterval = 250 * time.Millisecond
	minOutage            = 10 * time.Second // A shorter period without a leader is a normal election.
)

// leaderContact tracks how long this node has had contact with a leader, and the length of the outage before that. Time
// before the start of this process does not count.
type leaderContact struct {
	mu     sync.Mutex
	since  time.Time     // The first contact after the last outage.
	outage time.Duration // The length of that outage, or 0 if there was none.
	last   time.Time     // The most recent contact.
}

// observe records whether this node knows a leader at now.
func (t *leaderContact) observe(now time.Time, hasLeader bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !hasLeader {
		return
	}
	switch gap := now.Sub(t.last); {
	case t.last.IsZero():
		t.since = now
	case gap >= minOutage:
		t.since, t.outage = now, gap
	}
	t.last = now
}

// durations returns how long there has been a leader, ignoring short breaks, and the length of the preceding outage.
// Both are 0 during an outage.
func (t *leaderContact) durations(now time.Time) (contact, outage time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.last.IsZero() || now.Sub(t.last) >= minOutage {
		return 0, 0
	}
	return now.Sub(t.since), t.outage
}

// Touch returns how long this node has had contact with a leader, ignoring short breaks, and the length of the
// preceding outage. The second result is 0 if there has been no outage since the start.
func (s *Store) Touch() (contact, outage time.Duration) { return s.contact.durations(time.Now()) }
