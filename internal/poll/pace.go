package poll

import (
	"context"
	"sync"
	"time"
)

// RestInterval is the shortest interval of a loop while its Pace rests.
const RestInterval = 5 * time.Second

// Pace slows down loops that look for changes, during a time in which nothing changes. The owner of a Pace watches for
// changes by cheaper means, and wakes the loops. A loop that renews a lease or enforces a deadline must not use a Pace.
//
// A Pace is safe for concurrent use. A nil Pace never rests.
type Pace struct {
	mu       sync.Mutex
	resting  bool
	sleepers []restTimer // the timers that were extended
}

type restTimer struct {
	*time.Timer

	due time.Time
}

type paceKey struct{}

// NewContext returns a context that carries p.
func NewContext(ctx context.Context, p *Pace) context.Context {
	return context.WithValue(ctx, paceKey{}, p)
}

// PaceOf returns the Pace that ctx carries, or nil.
func PaceOf(ctx context.Context) *Pace {
	p, _ := ctx.Value(paceKey{}).(*Pace)
	return p
}

// SetResting starts or ends the rest. The end of a rest wakes the loops.
func (p *Pace) SetResting(resting bool) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resting = resting; !resting {
		p.fireTimers()
	}
}

// Wake makes each resting loop run once.
func (p *Pace) Wake() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fireTimers()
}

func (p *Pace) fireTimers() {
	for _, t := range p.sleepers {
		t.Reset(0)
	}
	p.sleepers = nil
}

// Tick is like the function [Tick], but waits for a multiple of RestInterval while p rests.
func (p *Pace) Tick(interval time.Duration) <-chan time.Time {
	return p.after(interval-sinceLastTick(interval), interval)
}

// after returns a channel that receives after wait, which is the next pause of a loop with the given interval. While p
// rests, the channel receives at the next multiple of RestInterval instead, or when p wakes the loops.
func (p *Pace) after(wait, interval time.Duration) <-chan time.Time {
	if p == nil || max(wait, interval) >= RestInterval {
		return time.After(wait)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.resting {
		return time.After(wait)
	}
	now, rest := time.Now(), RestInterval-sinceLastTick(RestInterval)
	if len(p.sleepers) > 0 && !p.sleepers[0].due.After(now) { // All timers are due at the same multiple of RestInterval.
		p.sleepers = nil
	}
	timer := time.NewTimer(rest)
	p.sleepers = append(p.sleepers, restTimer{timer, now.Add(rest)})
	return timer.C
}
