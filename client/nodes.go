package client

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// leaveFor is how long a node that let a call down is asked only after the others.
const leaveFor = 5 * time.Second

// nodes remembers how those of a Client have done, so that calls begin with one that is
// likely to answer.
type nodes struct {
	mu      sync.Mutex
	current int         // answered last
	left    []time.Time // until when each is asked after the others

	heard time.Time // when any answered last
	probe time.Time // when the next call may try while none answers; zero: one does
}

// order returns all nodes, the one to ask first in front.
func (s *nodes) order(now time.Time) []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	order := make([]int, len(s.left))
	for i := range order {
		order[i] = (s.current + i) % len(order)
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Compare(max(0, s.left[a].Sub(now)), max(0, s.left[b].Sub(now)))
	})
	return order
}

func (s *nodes) answered(node int, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current, s.left[node] = node, time.Time{}
	s.heard, s.probe = now, time.Time{}
}

func (s *nodes) markFailed(node int, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.left[node] = now.Add(leaveFor)
}
