package client

import (
	"context"
	"errors"
	"time"

	"github.com/xpd-platform/xpd/client/internal/stall"
)

const (
	breakerRetryInterval = 500 * time.Millisecond // time between trial calls while the circuit breaker is open
	breakerMinWait       = 50 * time.Millisecond  // a call that fails sooner does not open the circuit breaker
	failedFlagsTime      = time.Minute            // how long a failure puts a request for flags behind the circuit breaker
	maxFailedFlags       = 10_000
	maxStaleAge          = 10 * time.Minute // maximum age of cached treatments when no node responds
	treatmentCacheSize   = 10_000
)

// ErrUnavailable means that no node completed a call before its deadline. The call may or may not have taken effect,
// and is safe to retry.
var ErrUnavailable = errors.New("no xpd node is available")

// unavailableError wraps a detailed error so that it matches ErrUnavailable.
type unavailableError struct{ error }

func (e unavailableError) Unwrap() error { return e.error }

func (e unavailableError) Is(target error) bool { return target == ErrUnavailable }

// tryWithBreaker calls sendWithRetries, and applies the timeout Options.GiveUp and the circuit breaker to
// latency-sensitive calls. The breaker opens when a call gets no response, unless the process itself was stalled. Calls
// then fail immediately, except for periodic trial calls, until a node responds.
//
// A node serves most flags without its database. A request for only flags therefore bypasses the breaker, unless the
// previous request for the same flags failed.
func (c *Client) tryWithBreaker(ctx context.Context, q call, body []byte) ([]byte, error) {
	if c.callTimeout <= 0 || !q.hedgeable || q.background {
		return c.sendWithRetries(ctx, q, body)
	}
	began := time.Now()
	q.bypassesBreaker = q.flags != "" && !c.nodes.haveFlagsFailed(q.flags, began)
	if !q.bypassesBreaker && !c.nodes.allowCall(began) {
		c.failed.Add(1)
		return nil, ErrUnavailable
	}
	ctx, cancel := context.WithTimeout(ctx, c.callTimeout)
	defer cancel()
	watch := stall.Start()
	respBody, err := c.sendWithRetries(ctx, q, body)
	switch stalled, now := watch.Stop(), time.Now(); {
	case err == nil && q.flags != "":
		c.nodes.forgetFailedFlags(q.flags)
	case errors.Is(err, ErrUnavailable) && now.Sub(began) >= breakerMinWait && !stalled:
		c.nodes.openBreaker(q.flags, began, now)
	}
	return respBody, err
}

func (s *nodeHealth) haveFlagsFailed(flags string, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return now.Before(s.flagsFailedUntil[flags])
}

func (s *nodeHealth) forgetFailedFlags(flags string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.flagsFailedUntil, flags)
}

// allowCall reports whether the circuit breaker lets a call through. An open breaker allows one call per
// breakerRetryInterval.
func (s *nodeHealth) allowCall(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.nextTrial.IsZero() {
		return true
	}
	if now.Before(s.nextTrial) {
		return false
	}
	s.nextTrial = now.Add(breakerRetryInterval)
	return true
}

// openBreaker opens the circuit breaker after a call got no response, unless a node has responded to another call since
// this call began. flags is call.flags.
func (s *nodeHealth) openBreaker(flags string, began, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flagsFailedUntil == nil || len(s.flagsFailedUntil) >= maxFailedFlags {
		s.flagsFailedUntil = map[string]time.Time{}
	}
	s.flagsFailedUntil[flags] = now.Add(failedFlagsTime)
	if !s.lastResponse.After(began) {
		s.nextTrial = now.Add(breakerRetryInterval)
	}
}
