package report

import (
	"context"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/results"
)

// Concurrency limits of one Reporter, for the engine and for PostgreSQL each. A running report occupies a connection and a CPU.
const (
	maxRunning      = 2
	maxWaiting      = 8
	maxWaitingLarge = 100 // Large reports wait in the background.
)

// limiter limits the numbers of running and of waiting reports.
type limiter struct{ admitted, running chan struct{} }

func newLimiter(running, waiting int) limiter {
	return limiter{make(chan struct{}, running+waiting), make(chan struct{}, running)}
}

// isFull reports whether a call of run would have to wait.
func (l limiter) isFull() bool { return len(l.running) == cap(l.running) }

// run calls work once a slot is free. It returns experiment.ErrOverloaded if too many calls are waiting.
func (l limiter) run(ctx context.Context, t *results.Tracker, work func() error) error {
	select {
	case l.admitted <- struct{}{}:
		defer func() { <-l.admitted }()
	default:
		return experiment.ErrOverloaded
	}
	t.Set("waiting for other reports", 0)
	select {
	case l.running <- struct{}{}:
		defer func() { <-l.running }()
	case <-ctx.Done():
		return ctx.Err()
	}
	t.Set("starting", 0)
	return work()
}
