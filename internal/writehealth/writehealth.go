// Package writehealth detects that the API's writes keep failing.
//
// It observes real requests instead of sending test writes. A test write would miss every cause that depends on the
// statement or the rows, such as a trigger, a privilege, a constraint or a library that no longer loads.
package writehealth

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

const (
	// Writes keep failing once consecutive failures reach both limits.
	minFailures = 3
	minDuration = 10 * time.Second

	// unreadyFor is how long a node stays unready after a failure. A load balancer sends no requests to an unready node, so the
	// node must become ready to find out whether writes work again.
	unreadyFor = 10 * time.Second
	// reportFor is how long a failure is reported if no further request arrives. It outlasts the delay of alerts.
	reportFor = time.Minute
	// maxGap is the longest time between two failures of one streak.
	maxGap = 10 * time.Minute
)

// Streak describes consecutive failures without a success in between. The zero value means that the last write succeeded.
type Streak struct {
	Count       int
	First, Last time.Time
	Err         error // the last error
}

// KeepsFailing reports whether the streak is long and recent enough to be reported.
func (s Streak) KeepsFailing(now time.Time) bool {
	return s.Count >= minFailures && s.Last.Sub(s.First) >= minDuration && now.Sub(s.Last) < reportFor
}

// FailsHealthCheck reports whether load balancers should avoid the node.
func (s Streak) FailsHealthCheck(now time.Time) bool {
	return s.KeepsFailing(now) && now.Sub(s.Last) < unreadyFor
}

// Tracker follows the outcomes of one kind of write. The zero value is ready for concurrent use. It takes no lock, because
// it is on the path of every request.
type Tracker struct{ streak atomic.Pointer[Streak] }

// RecordSuccess ends the streak.
func (t *Tracker) RecordSuccess() {
	if t.streak.Load() != nil {
		t.streak.Store(nil)
	}
}

// RecordFailure extends the streak, unless the client has canceled the request.
func (t *Tracker) RecordFailure(now time.Time, err error) {
	if errors.Is(err, context.Canceled) {
		return
	}
	previous, next := t.streak.Load(), Streak{Count: 1, First: now, Last: now, Err: err}
	if previous != nil && now.Sub(previous.Last) <= maxGap {
		next.Count, next.First = previous.Count+1, previous.First
	}
	t.streak.CompareAndSwap(previous, &next) // A concurrent outcome is just as recent.
}

// Streak returns the current streak.
func (t *Tracker) Streak() Streak {
	if s := t.streak.Load(); s != nil {
		return *s
	}
	return Streak{}
}
