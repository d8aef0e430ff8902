package pool

import (
	"cmp"
	"context"
	"math/bits"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/errand"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The pools are exhausted if more than half of the last looks have found them so.
const (
	lookInterval = 250 * time.Millisecond
	looks        = 40
)

// unnamed is what holds a connection without saying what for.
const unnamed = "xpd's own chores"

// holding is the use that somebody makes of a session.
type holding struct {
	errand *errand.Errand
	since  time.Time
}

// watchUse notes how often callers find no connection free, until ctx ends.
func (p *Pools) watchUse(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(lookInterval):
		}
		seen := p.exhausted.Load() << 1 & (1<<looks - 1)
		if n := p.openNode(p.state.Load()); n != nil && len(n.slots) == cap(n.slots) && p.waiting.Load() > 0 {
			seen |= 1
		}
		p.exhausted.Store(seen)
	}
}

// Exhausted reports whether callers have found no connection free for most of the last ten seconds.
func (p *Pools) Exhausted() bool { return bits.OnesCount64(p.exhausted.Load()) > looks/2 }

// Use returns who has the connections to the primary now. It needs none itself.
func (p *Pools) Use() pgcluster.PoolUse {
	u := pgcluster.PoolUse{Size: int(p.o.MaxConns), Waiting: int(p.waiting.Load()), Exhausted: p.Exhausted()}
	n := p.node(p.Target().Node)
	if n == nil {
		return u
	}
	for _, h := range n.holdings() {
		name := unnamed
		if h.errand != nil {
			name = h.errand.Name
		}
		i := slices.IndexFunc(u.Holders, func(o pgcluster.PoolHolder) bool { return o.Name == name })
		if i < 0 {
			i, u.Holders = len(u.Holders), append(u.Holders, pgcluster.PoolHolder{Name: name})
		}
		u.InUse++
		u.Holders[i].Count++
		u.Holders[i].Longest = max(u.Holders[i].Longest, time.Since(h.since))
	}
	slices.SortFunc(u.Holders, func(a, b pgcluster.PoolHolder) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Name, b.Name))
	})
	return u
}

func (n *node) holdings() []*holding {
	n.mu.Lock()
	defer n.mu.Unlock()
	var all []*holding
	for s := range n.open {
		if h := s.holding.Load(); h != nil {
			all = append(all, h)
		}
	}
	return all
}

// step returns what a caller waits for that tries again for this reason.
func (r reason) step() errand.Step {
	switch r { //nolint:exhaustive // all others say that no primary takes it
	case reasonTooManyClients:
		return errand.Connection
	case reasonConflict:
		return errand.Database
	}
	return errand.Primary
}
