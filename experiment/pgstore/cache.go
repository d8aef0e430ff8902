package pgstore

import (
	"sync/atomic"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/xpd-platform/xpd/experiment"
)

// period is one in which the rows of a unit that were complete once remain
// as good as complete: one version of the definitions between two boundaries of
// their schedules.
type period struct {
	version    int64
	generation int
}

// cache holds the rows of the units that were asked for last.
type cache struct {
	units   *lru.Cache[experiment.UnitKey, cached]
	forgets *atomic.Uint64 // counts calls of forget that had something to forget
}

// kept is what is remembered of a unit. It is never changed once in a cache.
type kept struct {
	known  experiment.Known
	person *person // nil if the unit is the only id of its person

	remembered bool // it was not read for this question
}

type cached struct {
	kept

	at period
}

func newCache(units int) (cache, error) {
	c, err := lru.New[experiment.UnitKey, cached](units)
	return cache{c, new(atomic.Uint64)}, err
}

// get returns what is stored about a unit if it was complete in that period.
func (c cache) get(key experiment.UnitKey, at period) (kept, bool) {
	hit, ok := c.units.Get(key)
	if !ok || hit.at != at {
		return kept{}, false
	}
	return hit.kept, true
}

func (c cache) has(key experiment.UnitKey, at period) bool {
	hit, ok := c.units.Peek(key)
	return ok && hit.at == at
}

// put remembers what began to be read when forgets was since. If anything was forgotten in
// the meantime, this might be it, as it was before.
func (c cache) put(key experiment.UnitKey, at period, k kept, since uint64) {
	c.units.Add(key, cached{k, at})
	if c.forgets.Load() != since {
		c.units.Remove(key)
	}
}

// forget drops units whose person has other ids now.
func (c cache) forget(keys [][16]byte) {
	if len(keys) == 0 {
		return
	}
	c.forgets.Add(1)
	for _, k := range keys {
		c.units.Remove(k)
	}
}

func (c cache) forgetAll() {
	c.forgets.Add(1)
	c.units.Purge()
}
