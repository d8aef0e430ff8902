package access

import (
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// A source (an address; see SourceOf) may send failBurst invalid tokens at once, and then one per failPeriod.
const (
	failBurst  = 10
	failPeriod = time.Second
)

// maxSources limits the number of tracked sources, and the least recently used source is evicted first. An attacker
// with more addresses evades the limit, but still has to guess 256 bits.
const maxSources = 4096

// limiter rate-limits invalid tokens by source address.
type limiter struct {
	mu     sync.Mutex
	failed *simplelru.LRU[netip.Prefix, bucket]
}

func newLimiter() *limiter {
	// NewLRU fails only if the size is not positive.
	failed, err := simplelru.NewLRU[netip.Prefix, bucket](maxSources, nil)
	if err != nil {
		panic(err)
	}
	return &limiter{failed: failed}
}

// SourceOf returns the prefix that rate limits treat as one source: an IPv4 address, or an IPv6 /64 network, because
// one IPv6 host can use 2^64 addresses.
func SourceOf(a netip.Addr) netip.Prefix {
	bits := a.BitLen()
	if a.Is6() {
		bits = 64
	}
	p, err := a.Prefix(bits)
	if err != nil {
		return netip.Prefix{} // all invalid addresses count as one source
	}
	return p
}

// recordFailure counts an invalid token. It returns how long the source must wait if it is over the limit, and
// otherwise 0.
func (l *limiter) recordFailure(from netip.Addr, now time.Time) time.Duration {
	src := SourceOf(from)
	l.mu.Lock()
	defer l.mu.Unlock()
	b, _ := l.failed.Get(src)
	wait := b.take(now, failBurst, failPeriod)
	l.failed.Add(src, b)
	return wait
}

// bucket is a leaky bucket that allows a burst of events and then one event per period. The zero value allows a full
// burst.
type bucket struct {
	drainedAt time.Time // when the bucket will have drained
}

// wait returns the time until the next event is allowed.
func (b *bucket) wait(now time.Time, burst int, period time.Duration) time.Duration {
	full := now.Add(time.Duration(burst-1) * period)
	return max(0, b.drainedAt.Sub(full))
}

// take records an event and returns 0, or returns the time until the event would be allowed.
func (b *bucket) take(now time.Time, burst int, period time.Duration) time.Duration {
	if wait := b.wait(now, burst, period); wait > 0 {
		return wait
	}
	b.add(now, period)
	return 0
}

// add records usage that takes d to drain.
func (b *bucket) add(now time.Time, d time.Duration) {
	if b.drainedAt.Before(now) {
		b.drainedAt = now
	}
	b.drainedAt = b.drainedAt.Add(d)
}
