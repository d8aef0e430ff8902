package report

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/report/internal/aggregates"
)

const (
	// slowThreshold is the report duration above which a run gets incremental aggregates.
	slowThreshold = 2 * time.Second
	// timeoutCooldown is how long after a report's timeout other reports of the run wait for the aggregates. Reading
	// the raw events again would only take CPU time from building the aggregates.
	timeoutCooldown = 5 * time.Minute
)

// slowRuns records when a report of each run last timed out.
type slowRuns struct {
	mu sync.Mutex
	at map[int32]time.Time // by run ID
}

func (s *slowRuns) recordTimeout(run int32, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at[run] = now
}

func (s *slowRuns) timedOutRecently(run int32, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return now.Sub(s.at[run]) < timeoutCooldown
}

var errAggregatesReady = errors.New("the report was canceled because its incremental aggregates became ready")

// runWithAggregateFallback runs fill, which computes a report and may have to read all raw events. If fill is slow, it requests incremental
// aggregates. If they are ready before fill finishes, it cancels fill and runs it again. If a report of the run timed out within
// timeoutCooldown and aggregates can serve the settings, it waits for the aggregates before it runs fill.
func (r *Reporter) runWithAggregateFallback(ctx context.Context, run int32, settings Settings, fill func(context.Context) error) error {
	if r.o.Writer == nil {
		return fill(ctx)
	}
	began := r.o.Now()
	ctx, cancel := context.WithTimeout(ctx, r.o.Timeout)
	defer cancel()
	if r.slow.timedOutRecently(run, began) && aggregates.Serves(settings) {
		if err := r.awaitAggregates(ctx, run); err != nil {
			return err
		}
	}
	reading, stop := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		if r.requestAggregatesIfSlow(reading, run, settings) {
			stop(errAggregatesReady)
		}
	})
	err := fill(reading)
	stop(nil)
	watching.Wait()
	if err != nil && errors.Is(context.Cause(reading), errAggregatesReady) {
		err = fill(ctx)
	}
	timedOut := errors.Is(err, context.DeadlineExceeded)
	if r.o.Now().Sub(began) <= slowThreshold || (err != nil && !timedOut) {
		return err
	}
	requestErr := aggregates.Request(ctx, r.o.Writer, run, settings)
	if timedOut && requestErr == nil && aggregates.Serves(settings) {
		r.slow.recordTimeout(run, r.o.Now())
	}
	return errors.Join(err, requestErr)
}

// requestAggregatesIfSlow requests aggregates once a report has become slow. It reports whether new aggregates that can
// serve the report became ready before ctx ended.
func (r *Reporter) requestAggregatesIfSlow(ctx context.Context, run int32, settings Settings) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(r.o.Timeout / (DefaultTimeout / slowThreshold)): // slowThreshold, scaled to the configured timeout
	}
	had, err := r.hasAggregates(ctx, run)
	if aggregates.Request(ctx, r.o.Writer, run, settings) != nil { // the request is repeated when the report ends
		return false
	}
	return err == nil && !had && aggregates.Serves(settings) && r.awaitAggregates(ctx, run) == nil
}

func (r *Reporter) hasAggregates(ctx context.Context, run int32) (has bool, err error) {
	err = r.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		has, err = aggregates.Has(ctx, c, run)
		return err
	})
	return has, err
}

func (r *Reporter) awaitAggregates(ctx context.Context, run int32) error {
	return poll.Until(ctx, 250*time.Millisecond, func(ctx context.Context) (bool, error) { return r.hasAggregates(ctx, run) })
}
