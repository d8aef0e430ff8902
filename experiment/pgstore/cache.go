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
	generation int // the number of scheduled starts, ends and ramp steps that have passed
}

// cache is an LRU cache of the stored data of units.
type cache struct {
	units         *lru.Cache[experiment.UnitKey, cacheEntry]
	invalidations *atomic.Uint64 // counts invalidations; see put
}

// unitState is the stored data of one unit. It is immutable once it is cached.
type unitState struct {
	known    experiment.Known // the unit's assignments, forced treatments and memberships in the ID lists of segments
	identity *identity        // nil if the unit's ID was never merged with another ID

	fromCache bool // the state came from the cache, not from a read for this request
}

type cacheEntry struct {
	unitState

	period cachePeriod
}

func newCache(units int) (cache, error) {
	c, err := lru.New[experiment.UnitKey, cacheEntry](units)
	return cache{c, new(atomic.Uint64)}, err
}

// get returns the state of a unit if it was cached in the given period.
func (c cache) get(key experiment.UnitKey, period cachePeriod) (unitState, bool) {
	hit, ok := c.units.Get(key)
	if !ok || hit.period != period {
		return unitState{}, false
	}
	return hit.unitState, true
}

func (c cache) has(key experiment.UnitKey, period cachePeriod) bool {
	hit, ok := c.units.Peek(key)
	return ok && hit.period == period
}

// put caches a unit's state. invalidationsBefore is the value that c.invalidations had before the state was read. If an
// invalidation has happened since then, the state may be stale, and put discards it.
func (c cache) put(key experiment.UnitKey, period cachePeriod, state unitState, invalidationsBefore uint64) {
	c.units.Add(key, cacheEntry{state, period})
	if c.invalidations.Load() != invalidationsBefore {
		c.units.Remove(key)
	}
}

// invalidate removes the given units from the cache, because they were merged with other IDs.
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
