package client

import (
	"maps"
	"sync"
	"time"
)

// recent remembers what was put last, for a while: between size and twice as many entries.
// It is safe for concurrent use.
type recent[K comparable, V any] struct {
	size int
	life time.Duration

	mu         sync.Mutex
	young, old map[K]remembered[V] // old was young until that was full
}

type remembered[V any] struct {
	value V
	until time.Time
}

func newRecent[K comparable, V any](size int, life time.Duration) *recent[K, V] {
	return &recent[K, V]{size: size, life: life}
}

func (r *recent[K, V]) get(key K) (V, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	found, ok := r.young[key]
	if !ok {
		found, ok = r.old[key]
	}
	if !ok || !time.Now().Before(found.until) {
		var none V
		return none, false
	}
	return found.value, true
}

// forget drops what has a key that is gone.
func (r *recent[K, V]) forget(gone func(K) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range []map[K]remembered[V]{r.young, r.old} {
		maps.DeleteFunc(m, func(k K, _ remembered[V]) bool { return gone(k) })
	}
}

func (r *recent[K, V]) drop(key K) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.young, key)
	delete(r.old, key)
}

// change has f see and change what is remembered under key, if anything is.
func (r *recent[K, V]) change(key K, f func(*V)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range []map[K]remembered[V]{r.young, r.old} {
		if found, ok := m[key]; ok {
			if time.Now().Before(found.until) {
				f(&found.value)
				m[key] = found
			}
			return
		}
	}
}

func (r *recent[K, V]) put(key K, value V) {
	if r.size <= 0 || r.life <= 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.young) >= r.size {
		r.old, r.young = r.young, nil
	}
	if r.young == nil {
		r.young = make(map[K]remembered[V])
	}
	r.young[key] = remembered[V]{value, time.Now().Add(r.life)}
}
