package activity

import (
	"cmp"
	"slices"
	"time"
)

// Block is a lock queue: a session that is not blocked itself, and all sessions that wait for it directly or
// indirectly.
type Block struct {
	Holder  Session  `json:"holder"`
	Waiting []Waiter `json:"waiting"` // each waiter follows the session that it waits for
}

// Waiter is a session in the queue for a lock.
type Waiter struct {
	Session

	Depth int `json:"depth"` // 1 if the session waits directly for the holder
}

// blocksService reports whether any of xpd's sessions is waiting.
func (b Block) blocksService() bool {
	return slices.ContainsFunc(b.Waiting, func(w Waiter) bool { return w.Service })
}

// isAdvisoryOnly reports whether all waiters wait for advisory locks. Applications often wait for these on purpose and
// for a long time.
func (b Block) isAdvisoryOnly() bool {
	return !slices.ContainsFunc(b.Waiting, func(w Waiter) bool { return w.Wait != "Lock:advisory" })
}

// longestWait returns the longest time for which a session of the queue has waited.
func (b Block) longestWait() time.Duration {
	return slices.MaxFunc(b.Waiting, func(a, b Waiter) int { return cmp.Compare(a.lockWait(), b.lockWait()) }).lockWait()
}

// lockWait returns how long a blocked session has waited. A node with an earlier release reports only the age of the
// transaction, which is an upper bound.
func (s Session) lockWait() time.Duration { return cmp.Or(s.Waited, s.For) }

// findLockQueues returns the lock queues, those with xpd's sessions first, and then by length. Deadlocked sessions are
// omitted, because PostgreSQL resolves deadlocks itself.
func findLockQueues(sessions []Session) []Block {
	queues := []Block{}
	for _, s := range sessions {
		if len(s.BlockedBy) > 0 {
			continue
		}
		if waiting := findWaiters(sessions, s.PID, 1, map[int]bool{}); len(waiting) > 0 {
			queues = append(queues, Block{s, waiting})
		}
	}
	rank := func(b Block) int {
		if b.blocksService() {
			return len(sessions) + len(b.Waiting)
		}
		return len(b.Waiting)
	}
	slices.SortStableFunc(queues, func(a, b Block) int { return cmp.Compare(rank(b), rank(a)) })
	return queues
}

// findWaiters returns the sessions that wait for pid directly or indirectly. Direct waiters get the given depth, and
// seen holds the PIDs that are already listed.
func findWaiters(sessions []Session, pid, depth int, seen map[int]bool) []Waiter {
	var next []Session
	for _, s := range sessions {
		if !seen[s.PID] && slices.Contains(s.BlockedBy, pid) {
			seen[s.PID], next = true, append(next, s)
		}
	}
	var waiters []Waiter
	for _, s := range next {
		waiters = append(append(waiters, Waiter{s, depth}), findWaiters(sessions, s.PID, depth+1, seen)...)
	}
	return waiters
}
