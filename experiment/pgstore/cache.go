package pgstore

import (
	"sync/atomic"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/xpd-platform/xpd/experiment"
)

// cachePeriod is the period for which a unit's cached rows are valid: one version of the definitions, between two
// schedule boundaries.
type cachePeriod struct {
	version    int64
	generation int
}

// cache is an LRU cache of the stored data of units.
type cache struct {
	units         *lru.Cache[experiment.UnitKey, cacheEntry]
	invalidations *atomic.Uint64 // counts invalidations; see put
}

// unitState is the stored data of one unit. It is immutable once it is cached.
type unitState struct {
	known    experiment.Known
	identity *identity // nil if the unit has no aliases

	fromCache bool // the state came from the cache, not from a read for this request
}

type cacheEntry struct {
	unitState

	at cachePeriod
}

func newCache(units int) (cache, error) {
	c, err := lru.New[experiment.UnitKey, cacheEntry](units)
	return cache{c, new(atomic.Uint64)}, err
}

// get returns the state of a unit if it was cached in the given period.
func (c cache) get(key experiment.UnitKey, at cachePeriod) (unitState, bool) {
	hit, ok := c.units.Get(key)
	if !ok || hit.at != at {
		return unitState{}, false
	}
	return hit.unitState, true
}

func (c cache) has(key experiment.UnitKey, at cachePeriod) bool {
	hit, ok := c.units.Peek(key)
	return ok && hit.at == at
}

// put caches a unit's state. since is the value of invalidations from before the state was read. If an invalidation has
// happened since then, the state may be stale, and put discards it.
func (c cache) put(key experiment.UnitKey, at cachePeriod, k unitState, since uint64) {
	c.units.Add(key, cacheEntry{k, at})
	if c.invalidations.Load() != since {
		c.units.Remove(key)
	}
}

// invalidate removes the units whose identity has gained IDs.
func (c cache) invalidate(keys [][16]byte) {
	if len(keys) == 0 {
		return
	}
	c.invalidations.Add(1)
	for _, k := range keys {
		c.units.Remove(k)
	}
}

func (c cache) invalidateAll() {
	c.invalidations.Add(1)
	c.units.Purge()
}
