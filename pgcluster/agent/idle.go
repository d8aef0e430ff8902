package agent

import (
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// An idle server, which has no state changes and no writes, is probed less often.
const (
	idleProbeInterval = 250 * time.Millisecond
	idleAfter         = 2 * time.Second // the time without activity after which a server is idle
	idleWALBytes      = 1024            // more WAL than this between two probes counts as activity; heartbeats and test writes produce less
	// A standby that has received no message from its primary for recentContact is probed frequently, because the
	// controller needs fresh evidence for a failover.
	recentContact = 750 * time.Millisecond
)

// Frequent health checks exist for a fast failover, which the only member of a cluster cannot have.
const (
	aloneFactor        = 30                     // how many times less often that member runs the checks
	aloneProbeInterval = 500 * time.Millisecond // replaces idleProbeInterval; the controller expects a response every 750 ms
)

// checkInterval returns the interval of a health check that runs every usual in a cluster with several members.
func (p *publisher) checkInterval(usual time.Duration) time.Duration {
	if p.isOnlyMember() {
		return aloneFactor * usual
	}
	return usual
}

// isIdle reports whether the server may be probed less often. The caller must hold p.mu.
func (p *publisher) isIdle() bool {
	r := &p.report
	inContact := r.Role == pgcluster.RolePrimary || r.Receiver.Streaming && r.Receiver.HeardAgo < recentContact
	return inContact && r.Running() && r.Order.Done && time.Since(p.lastActivity) > idleAfter
}

// adjustPace lets the node's periodic work rest while the only member of a cluster is idle. All data and all work to do
// are in PostgreSQL, so new WAL is the sign that there may be work. adjustPace wakes the loops if the WAL position differs
// from previous, and returns the current position.
func (p *publisher) adjustPace(pace *poll.Pace, previous pgcluster.LSN) pgcluster.LSN {
	isAlone := p.isOnlyMember()
	p.mu.Lock()
	defer p.mu.Unlock()
	pace.SetResting(isAlone && p.isIdle())
	if p.report.Position.LSN != previous {
		pace.Wake()
	}
	return p.report.Position.LSN
}

// nextProbe returns a channel that fires when the next probe is due: after interval, or later if the server is idle.
func (p *publisher) nextProbe(interval time.Duration) <-chan time.Time {
	idleInterval := idleProbeInterval
	if p.isOnlyMember() {
		idleInterval = aloneProbeInterval
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isIdle() {
		return poll.Tick(idleInterval)
	}
	return time.After(interval)
}
