package agent

import (
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// A server is probed less often while nothing happens to it and nobody writes to it.
const (
	restingInterval = 250 * time.Millisecond
	restAfter       = 2 * time.Second        // without news
	ownWAL          = 1024                   // bytes between two probes: heartbeats and tries make less
	heardLately     = 750 * time.Millisecond // a standby that has to vouch for its primary needs a fresh look
)

// resting reports whether probes may be rare. p.mu is held.
func (p *publisher) resting() bool {
	r := &p.report
	hears := r.Role == pgcluster.RolePrimary || r.Receiver.Streaming && r.Receiver.HeardAgo < heardLately
	return hears && r.Running() && r.Order.Done && time.Since(p.stirred) > restAfter
}

// nextProbe returns when it is time for one, which is after interval unless the server rests.
func (p *publisher) nextProbe(interval time.Duration) <-chan time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resting() {
		return poll.Tick(restingInterval)
	}
	return time.After(interval)
}
