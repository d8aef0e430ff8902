// Package poll waits for conditions that send no signal.
package poll

import (
	"context"
	"time"
)

// Until calls check at once and then every interval until it returns true or an
// error, or ctx ends.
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

// Every does work again and again until ctx ends: every so long, but resting so many times as
// long as it worked, so that it never takes more than its share of a processor.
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
		if wait == every && every >= 2*beat {
			wait -= into(beat) // see Tick
		}
		timer.Reset(wait)
	}
}
