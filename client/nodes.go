package client

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// penaltyDuration is how long a failed or slow node is tried only after the other nodes.
const penaltyDuration = 5 * time.Second

// nodeHealth tracks the recent results of a Client's nodes, so that calls start with a node that is likely to respond.
// It also holds the state of the circuit breaker.
type nodeHealth struct {
	mu             sync.Mutex
	current        int         // the index in Client.urls of the node that responded last
	penalizedUntil []time.Time // until when each node is tried after the others

	lastResponse time.Time // when any node last responded
	nextTrial    time.Time // when the open breaker allows the next call; zero if closed

	flagsFailedUntil map[string]time.Time // until when a request for flags is behind the breaker, by call.flags
}

// order returns the indexes of all nodes, in the order in which to try them.
func (s *nodeHealth) order(now time.Time) []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	order := make([]int, len(s.penalizedUntil))
	for i := range order {
		order[i] = (s.current + i) % len(order)
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Compare(max(0, s.penalizedUntil[a].Sub(now)), max(0, s.penalizedUntil[b].Sub(now)))
	})
	return order
}

// markResponded makes node the first node to try, and ends its penalty. With closeBreaker, it also closes the circuit breaker.
func (s *nodeHealth) markResponded(node int, now time.Time, closeBreaker bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current, s.penalizedUntil[node] = node, time.Time{}
	if closeBreaker {
		s.lastResponse, s.nextTrial = now, time.Time{}
	}
}

// markFailed moves node behind the other nodes for penaltyDuration.
func (s *nodeHealth) markFailed(node int, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.penalizedUntil[node] = now.Add(penaltyDuration)
}
