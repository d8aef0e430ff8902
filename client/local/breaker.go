package local

import "time"

// breakerRetryInterval is the time between trial requests while the circuit breaker is open.
const breakerRetryInterval = 500 * time.Millisecond

// breaker is the circuit breaker for forwarded requests. Without it, every such request of a process that is cut off would
// wait for Options.Timeout until the lease expires. Client.mu guards the breaker.
type breaker struct {
	lastResponse time.Time // when a renewal or a forwarded request last succeeded
	nextTrial    time.Time // zero if the breaker is closed
}

// allows reports whether a request may be sent. An open breaker allows one request per breakerRetryInterval.
func (b *breaker) allows(now time.Time) bool {
	if b.nextTrial.IsZero() {
		return true
	}
	if now.Before(b.nextTrial) {
		return false
	}
	b.nextTrial = now.Add(breakerRetryInterval)
	return true
}

// recordResponse closes the breaker.
func (b *breaker) recordResponse(now time.Time) { *b = breaker{lastResponse: now} }

// recordTimeout opens the breaker, unless a node has responded since the request began.
func (b *breaker) recordTimeout(began, now time.Time) {
	if !b.lastResponse.After(began) {
		b.nextTrial = now.Add(breakerRetryInterval)
	}
}
