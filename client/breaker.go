package client

import (
	"context"
	"errors"
	"time"
)

const (
	breakerRetryInterval = 500 * time.Millisecond // time between trial calls while the circuit breaker is open
	breakerMinWait       = 50 * time.Millisecond  // a call that fails sooner does not open the circuit breaker
	maxStaleAge          = 10 * time.Minute       // maximum age of cached treatments when no node responds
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
// latency-sensitive calls. The breaker opens when a call gets no response. Calls then fail immediately, except for
// periodic trial calls, until a node responds.
func (c *Client) tryWithBreaker(ctx context.Context, q call, body []byte) ([]byte, error) {
	if c.callTimeout <= 0 || !q.hedgeable || q.background {
		return c.sendWithRetries(ctx, q, body)
	}
	began := time.Now()
	if !c.nodes.allowCall(began) {
		c.failed.Add(1)
		return nil, ErrUnavailable
	}
	ctx, cancel := context.WithTimeout(ctx, c.callTimeout)
	defer cancel()
	respBody, err := c.sendWithRetries(ctx, q, body)
	if now := time.Now(); errors.Is(err, ErrUnavailable) && now.Sub(began) >= breakerMinWait {
		c.nodes.openBreaker(began, now)
	}
	return respBody, err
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
// this call began.
func (s *nodeHealth) openBreaker(began, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.lastResponse.After(began) {
		s.nextTrial = now.Add(breakerRetryInterval)
	}
}
