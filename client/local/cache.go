package local

import (
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// propagationDelay is how long a node may take to learn of an edit of the definitions or a merge of two IDs. A node's response
// within that time after such a change may not reflect the change, so the response is cached as stale.
const propagationDelay = time.Second

// unitCache holds the decisions (a unit's treatment, or the reason for having none) for recently requested units. The key is the
// unit's fingerprint (experiment.Print, a 32-bit hash). The cache keeps two generations of up to size units each, and evicts the
// old generation when the young generation is full. If two units have the same fingerprint, the later unit wins.
type unitCache struct {
	size       int
	young, old map[experiment.Print]cachedUnit
	merged     map[experiment.Print]time.Time // recently merged units, and when this process learned of the merge
}

type cachedUnit struct {
	unit         client.Unit
	period       period            // the period of unchanged definitions in which the decisions were cached
	decisions    []experiment.Memo // cached decisions; copied on write
	lastDecision uint64            // the sequence number of the unit's latest local decision
}

func newUnitCache(size int) unitCache {
	return unitCache{size: size, young: map[experiment.Print]cachedUnit{}, merged: map[experiment.Print]time.Time{}}
}

// get returns the entry of u, whose fingerprint is p, or an empty entry for u if none is cached. It copies an entry of the
// old generation to the young generation.
func (m *unitCache) get(p experiment.Print, u client.Unit) cachedUnit {
	r, ok := m.young[p]
	if !ok {
		if r, ok = m.old[p]; ok {
			m.put(p, r)
		}
	}
	if r.unit != u {
		return cachedUnit{unit: u}
	}
	return r
}

func (m *unitCache) put(p experiment.Print, r cachedUnit) {
	if len(m.young) >= m.size {
		m.old, m.young = m.young, map[experiment.Print]cachedUnit{}
	}
	m.young[p] = r
}

// forPeriod returns r for use in the period now. Decisions that were cached in another period are marked as stale.
func (r cachedUnit) forPeriod(now period) cachedUnit {
	if r.period == now {
		return r
	}
	r.period, r.decisions = now, slices.Clone(r.decisions)
	for i := range r.decisions {
		r.decisions[i].Trust = experiment.TrustStale
	}
	return r
}

// markMerged records that the units were merged with other IDs, and makes their cached decisions stale.
func (m *unitCache) markMerged(prints []experiment.Print, now time.Time) {
	for _, p := range prints {
		m.merged[p] = now
		for _, units := range []map[experiment.Print]cachedUnit{m.young, m.old} {
			if r, ok := units[p]; ok {
				r.period = period{}
				units[p] = r
			}
		}
	}
}

// pruneMerged forgets the merges that all nodes already knew when the SDK lease was renewed, at renewedAt. The renewal's
// response lists the units of those merges, so the cache need not track them.
func (m *unitCache) pruneMerged(renewedAt time.Time) {
	maps.DeleteFunc(m.merged, func(_ experiment.Print, at time.Time) bool { return renewedAt.Sub(at) > 2*propagationDelay })
}
