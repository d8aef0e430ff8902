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

// Every calls work repeatedly until ctx ends. The pause before each call is interval, or pauseFactor times the duration
// of the previous call if that is longer. pauseFactor thus limits the share of a CPU that work uses.
func Every(ctx context.Context, interval time.Duration, pauseFactor int, work func(context.Context)) {
	(*Pace)(nil).Every(ctx, interval, pauseFactor, work)
}

// Every is like the function [Every], but pauses for longer while p rests.
func (p *Pace) Every(ctx context.Context, interval time.Duration, pauseFactor int, work func(context.Context)) {
	for wait := interval; ; {
		select {
		case <-ctx.Done():
			return
		case <-p.after(wait, interval):
		}
		start := time.Now()
		work(ctx)
		wait = max(interval, time.Duration(pauseFactor)*time.Since(start))
		if wait == interval && interval >= 2*tickGranularity {
			wait -= sinceLastTick(tickGranularity) // align the wakeup with other loops; see Tick
		}
	}
}
