package pgstore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// blockedError is the result of a request whose queue has made no progress for too long.
type blockedError struct{}

func (blockedError) Error() string {
	return "the database has been blocked for longer than the request timeout"
}

// Is makes callers handle the error like the timeout that the request would otherwise reach.
func (blockedError) Is(target error) bool { return target == context.DeadlineExceeded }

// Problem implements problem.Classified.
func (e blockedError) Problem() (slug, detail, field string) {
	return "unavailable", e.Error() + "; the request may or may not have taken effect, and it is safe to retry; pgctl why shows the cause", ""
}

// breaker is the circuit breaker of a group commit. It trips when a flush has run for too long, and resets when that flush
// ends. The blocked flush is thus the probe that detects the end of an outage.
type breaker struct {
	limit   func() time.Duration // how long a flush may run; nil disables the breaker
	tripped atomic.Pointer[chan struct{}]
}

func newBreaker(limit func() time.Duration) *breaker {
	b := &breaker{limit: limit}
	b.tripped.Store(new(make(chan struct{})))
	return b
}

// signal returns a channel that is closed if the breaker is tripped now, or when the breaker next trips.
func (b *breaker) signal() <-chan struct{} { return *b.tripped.Load() }

// watch runs flush, and keeps the breaker tripped from the limit until flush returns. Calls must not overlap.
func (b *breaker) watch(flush func()) {
	if b.limit == nil {
		flush()
		return
	}
	started, limit := time.Now(), b.limit()
	ended := make(chan struct{})
	var watchdog sync.WaitGroup
	watchdog.Add(1)
	timer := time.AfterFunc(limit, func() {
		defer watchdog.Done()
		// A planned pause that has begun since the start of the flush raises the limit.
		select {
		case <-ended:
			return
		case <-time.After(b.limit() - time.Since(started)):
		}
		close(*b.tripped.Load())
		<-ended
		b.tripped.Store(new(make(chan struct{})))
	})
	flush()
	if !timer.Stop() {
		close(ended)
		watchdog.Wait()
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
