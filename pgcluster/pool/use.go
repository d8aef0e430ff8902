package pool

import (
	"cmp"
	"context"
	"math/bits"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/dbtrace"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The pools count as exhausted if more than half of the last usageSamples samples found no free connection.
const (
	usageSampleInterval = 250 * time.Millisecond
	usageSamples        = 40
)

// unnamedHolder is the name reported for a connection whose user has no trace span in its context.
const unnamedHolder = "xpd background tasks"

// sessionUse records which operation is using a session, and since when.
type sessionUse struct {
	span  *dbtrace.Span
	since time.Time
}

// sampleUsage samples whether callers are waiting for a free connection, until ctx ends.
func (p *Pools) sampleUsage(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(usageSampleInterval):
		}
		seen := p.exhausted.Load() << 1 & (1<<usageSamples - 1)
		if n := p.openNode(p.state.Load()); n != nil && len(n.slots) == cap(n.slots) && p.waiting.Load() > 0 {
			seen |= 1
		}
		p.exhausted.Store(seen)
	}
}

// Exhausted reports whether callers have found no connection free for most of the last ten seconds.
func (p *Pools) Exhausted() bool { return bits.OnesCount64(p.exhausted.Load()) > usageSamples/2 }

// Use returns the current users of the connections to the primary. It does not need a connection itself.
func (p *Pools) Use() pgcluster.PoolUse {
	u := pgcluster.PoolUse{Size: int(p.o.MaxConns), Waiting: int(p.waiting.Load()), Exhausted: p.Exhausted()}
	n := p.node(p.Target().Node)
	if n == nil {
		return u
	}
	for _, h := range n.listUses() {
		name := unnamedHolder
		if h.span != nil {
			name = h.span.Name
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

func (n *node) listUses() []*sessionUse {
	n.mu.Lock()
	defer n.mu.Unlock()
	var uses []*sessionUse
	for s := range n.open {
		if h := s.currentUse.Load(); h != nil {
			uses = append(uses, h)
		}
	}
	return uses
}

// waitStep returns the trace step, that is, what a caller is waiting for, during a retry for reason r.
func (r reason) waitStep() dbtrace.Step {
	switch r { //nolint:exhaustive // all other reasons mean that no primary accepts the work
	case reasonTooManyClients:
		return dbtrace.StepAwaitConnection
	case reasonConflict:
		return dbtrace.StepDatabase
	}
	return dbtrace.StepAwaitPrimary
}
