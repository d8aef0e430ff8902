package local

import (
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// hearing is how long a node may take to hear of an edit or a join. What it says before is not remembered as true.
const hearing = time.Second

// memory has the units that were asked for last, between size and twice as many. Of two with one
// print it keeps the later.
type memory struct {
	size       int
	young, old map[experiment.Print]remembered // old was young until that was full
	joined     map[experiment.Print]time.Time  // lately, and when it was heard of
}

type remembered struct {
	unit   client.Unit
	period period
	memos  []experiment.Memo // never changed
	taken  uint64            // the number of the latest decision about it
}

func newMemory(size int) memory {
	return memory{size: size, young: map[experiment.Print]remembered{}, joined: map[experiment.Print]time.Time{}}
}

func (m *memory) get(p experiment.Print, u client.Unit) remembered {
	r, ok := m.young[p]
	if !ok {
		if r, ok = m.old[p]; ok {
			m.put(p, r)
		}
	}
	if r.unit != u {
		return remembered{unit: u}
	}
	return r
}

func (m *memory) put(p experiment.Print, r remembered) {
	if len(m.young) >= m.size {
		m.old, m.young = m.young, map[experiment.Print]remembered{}
	}
	m.young[p] = r
}

// in returns r as far as it is trusted in a period.
func (r remembered) in(now period) remembered {
	if r.period == now {
		return r
	}
	r.period, r.memos = now, slices.Clone(r.memos)
	for i := range r.memos {
		r.memos[i].Trust = experiment.TrustStale
	}
	return r
}

// join ends the trust in what is remembered of people who got another id.
func (m *memory) join(prints []experiment.Print, now time.Time) {
	for _, p := range prints {
		m.joined[p] = now
		for _, units := range []map[experiment.Print]remembered{m.young, m.old} {
			if r, ok := units[p]; ok {
				r.period = period{}
				units[p] = r
			}
		}
	}
}

// settle forgets the joins that all nodes, and the filter, had heard of at a time.
func (m *memory) settle(heard time.Time) {
	maps.DeleteFunc(m.joined, func(_ experiment.Print, at time.Time) bool { return heard.Sub(at) > 2*hearing })
}
