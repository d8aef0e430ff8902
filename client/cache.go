package client

import (
	"maps"
	"sync"
	"time"
)

// ttlCache is a bounded cache whose entries expire. It keeps two generations of up to size entries each, and evicts the
// old generation when the young generation is full. It is safe for concurrent use.
type ttlCache[K comparable, V any] struct {
	size int
	ttl  time.Duration

	mu         sync.Mutex
	young, old map[K]cacheEntry[V]
}

type cacheEntry[V any] struct {
	value     V
	expiresAt time.Time // when the entry expires
}

func newTTLCache[K comparable, V any](size int, ttl time.Duration) *ttlCache[K, V] {
	return &ttlCache[K, V]{size: size, ttl: ttl}
}

// get returns the value under key. The result is false if the entry is missing or expired.
func (r *ttlCache[K, V]) get(key K) (V, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	found, ok := r.young[key]
	if !ok {
		found, ok = r.old[key]
	}
	if !ok || !time.Now().Before(found.expiresAt) {
		var zero V
		return zero, false
	}
	return found.value, true
}

// deleteFunc deletes the entries whose keys match.
func (r *ttlCache[K, V]) deleteFunc(match func(K) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range []map[K]cacheEntry[V]{r.young, r.old} {
		maps.DeleteFunc(m, func(k K, _ cacheEntry[V]) bool { return match(k) })
	}
}

func (r *ttlCache[K, V]) remove(key K) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.young, key)
	delete(r.old, key)
}

// update calls f with a pointer to the value under key, unless the entry is missing or expired. It does not extend the
// entry's lifetime.
func (r *ttlCache[K, V]) update(key K, f func(*V)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range []map[K]cacheEntry[V]{r.young, r.old} {
		if found, ok := m[key]; ok {
			if time.Now().Before(found.expiresAt) {
				f(&found.value)
				m[key] = found
			}
			return
		}
	}
}

// put stores value under key. It does nothing if the cache is disabled, which is the case if size or ttl is not positive.
func (r *ttlCache[K, V]) put(key K, value V) {
	if r.size <= 0 || r.ttl <= 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.young) >= r.size {
		r.old, r.young = r.young, nil
	}
	if r.young == nil {
		r.young = make(map[K]cacheEntry[V])
	}
	r.young[key] = cacheEntry[V]{value, time.Now().Add(r.ttl)}
}
