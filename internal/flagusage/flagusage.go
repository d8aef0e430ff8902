// Package flagusage collects the keys of the feature flags that applications evaluate, so that nodes and SDKs can report them in
// batches. It does not count evaluations.
package flagusage

import (
	"sync"
	"time"
)

// resolution is the minimum time between two reports of one flag.
const resolution = time.Minute

// Tracker collects keys. It is safe for concurrent use, and the zero value is ready for use.
type Tracker struct {
	mu       sync.Mutex
	markedAt map[string]time.Time
	pending  map[string]bool
}

// Mark records an evaluation of each key for which exists returns true. That condition bounds the tracker's memory.
func (t *Tracker) Mark(keys []string, exists func(key string) bool, now time.Time) {
	if len(keys) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.markedAt == nil {
		t.markedAt, t.pending = map[string]time.Time{}, map[string]bool{}
	}
	for _, key := range keys {
		if exists(key) && now.Sub(t.markedAt[key]) >= resolution {
			t.markedAt[key], t.pending[key] = now, true
		}
	}
}

// Pending returns the keys that have not been reported yet.
func (t *Tracker) Pending() (keys []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key := range t.pending {
		keys = append(keys, key)
	}
	return keys
}

// Confirm records that the keys have been reported.
func (t *Tracker) Confirm(keys []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range keys {
		delete(t.pending, key)
	}
}
