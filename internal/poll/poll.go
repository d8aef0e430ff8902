// Package poll polls for conditions and runs periodic work.
package poll

import (
	"context"
	"time"
)

// Until calls check immediately and then at every interval, until check returns true or an error, or ctx ends.
func Until(ctx context.Context, interval time.Duration, check func(context.Context) (bool, error)) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		done, err := check(ctx)
		if done || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// Every calls work repeatedly until ctx ends. The pause before each call is every, or rest times the duration of the
// previous call if that is longer. The factor rest thus limits the share of a CPU that work uses.
func Every(ctx context.Context, every time.Duration, rest int, work func(context.Context)) {
	timer := time.NewTimer(every)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		begun := time.Now()
		work(ctx)
		wait := max(every, time.Duration(rest)*time.Since(begun))
		if wait == every && every >= 2*tickGranularity {
			wait -= sinceLastTick(tickGranularity) // align the wakeup with other loops; see Tick
		}
		timer.Reset(wait)
	}
}
