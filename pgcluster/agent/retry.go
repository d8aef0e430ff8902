package agent

import (
	"context"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	maxTransientFailures = 3                // after more similar failures than this, the cause is considered permanent
	fastRetryPeriod      = 10 * time.Second // how long retries stay fast, so that a recovery is noticed immediately
	maxRetryDelay        = 5 * time.Second  // the longest delay between cheap attempts
)

// failureStreak counts consecutive similar failures.
type failureStreak struct {
	text  string // the error text without digits
	count int
	since time.Time // the time of the first failure
}

// add returns the streak with one more failure, or a new streak if the error is a different one.
func (r failureStreak) add(text string, now time.Time) failureStreak {
	text = stripDigits(text)
	if r.count == 0 || r.text != text {
		return failureStreak{text: text, count: 1, since: now}
	}
	r.count++
	return r
}

// isStuck reports whether retries have failed often enough and long enough for the cause to be considered permanent.
func (r failureStreak) isStuck(now time.Time) bool {
	return r.count > maxTransientFailures && now.Sub(r.since) >= fastRetryPeriod
}

// retryDelay returns the delay until the next attempt. Once the streak is stuck, the delay grows to an eighth of the time
// since the end of fastRetryPeriod.
func (r failureStreak) retryDelay(now time.Time) time.Duration {
	if !r.isStuck(now) {
		return retryInterval
	}
	return min(maxRetryDelay, max(retryInterval, (now.Sub(r.since)-fastRetryPeriod)/8))
}

// stripDigits removes the digits from an error text, so that errors compare equal if they differ only in positions,
// sizes or process IDs.
func stripDigits(text string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, text)
}

// finishAttempt publishes the result of an attempt to execute an order (a command from the controller), unless a newer order has
// replaced the order with the given number. It returns the delay until the next attempt or the next check of the completed order.
func (a *Agent) finishAttempt(ctx context.Context, kind pgcluster.OrderKind, number uint64, err error) time.Duration {
	text, pause, stuck := "", reviewInterval, false
	if err == nil {
		a.failures = failureStreak{}
	} else {
		text = err.Error()
		pause, stuck = a.recordFailure(kind, number, text)
	}
	if text != a.lastError && text != "" {
		a.log.WarnContext(ctx, "order failed, will retry", "order", string(kind), "error", err)
	}
	a.lastError = text
	a.publisher.mu.Lock()
	defer a.publisher.mu.Unlock()
	if a.orders.accepted != number {
		return pause
	}
	a.publisher.publishLocked(func(r *pgcluster.Report) {
		r.Order.Error, r.Order.Stuck = text, stuck
		r.Order.Done = err == nil
		if err == nil {
			r.Order.Step = "done"
		}
	})
	return pause
}

// recordFailure records a failed attempt, and returns the retry delay and whether the order is stuck (see isStuck). Only follow
// orders, which make the node a standby, back off.
func (a *Agent) recordFailure(kind pgcluster.OrderKind, number uint64, text string) (pause time.Duration, stuck bool) {
	now := time.Now()
	if a.failingOrder != number {
		a.failures, a.failingOrder = failureStreak{}, number
	}
	a.failures = a.failures.add(text, now)
	if kind != pgcluster.OrderFollow {
		return retryInterval, a.failures.isStuck(now)
	}
	return a.failures.retryDelay(now), a.failures.isStuck(now)
}
