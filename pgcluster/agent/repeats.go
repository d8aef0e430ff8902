package agent

import (
	"context"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	fewRepeats = 3                // failures that are alike, after which a cause will not pass by itself
	patiently  = 10 * time.Second // for which something that comes back is noticed at once
	slowest    = 5 * time.Second  // between attempts that cost little
)

// repeats counts failures that are alike, one after the other.
type repeats struct {
	what  string
	times int
	since time.Time
}

// and returns r after one more failure, or a new count if it is another one.
func (r repeats) and(what string, now time.Time) repeats {
	what = alike(what)
	if r.times == 0 || r.what != what {
		return repeats{what: what, times: 1, since: now}
	}
	r.times++
	return r
}

// stuck reports whether trying again has not helped for a while.
func (r repeats) stuck(now time.Time) bool {
	return r.times > fewRepeats && now.Sub(r.since) >= patiently
}

// pause returns when to try again: later and later once r is stuck.
func (r repeats) pause(now time.Time) time.Duration {
	if !r.stuck(now) {
		return retryInterval
	}
	return min(slowest, max(retryInterval, (now.Sub(r.since)-patiently)/8))
}

// alike returns what two errors have in common that differ in positions, sizes and process
// ids only.
func alike(text string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, text)
}

// finish reports how an attempt ended, and returns when to look again.
func (a *Agent) finish(ctx context.Context, kind pgcluster.OrderKind, number uint64, err error) time.Duration {
	text, pause, stuck := "", reviewInterval, false
	if err == nil {
		a.failures = repeats{}
	} else {
		text = err.Error()
		pause, stuck = a.noteFailure(kind, number, text)
	}
	if text != a.lastError && text != "" {
		a.log.WarnContext(ctx, "order not carried out, will retry", "order", string(kind), "error", err)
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

// noteFailure returns when to try again, and whether that has not helped for a while. Only a
// standby may take its time.
func (a *Agent) noteFailure(kind pgcluster.OrderKind, number uint64, text string) (pause time.Duration, stuck bool) {
	now := time.Now()
	if a.failing != number {
		a.failures, a.failing = repeats{}, number
	}
	a.failures = a.failures.and(text, now)
	if kind != pgcluster.OrderFollow {
		return retryInterval, a.failures.stuck(now)
	}
	return a.failures.pause(now), a.failures.stuck(now)
}
