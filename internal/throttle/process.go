package backup

import (
	"context"
	"sync"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/throttle"
)

// timeSlice is how long a throttled process runs between two pauses.
const timeSlice = 20 * time.Millisecond

// throttleProcess applies the throttle of background jobs to the process group pgid, until the caller calls stop.
// pgBackRest has no rate limit, so the group is stopped for the length of each pause. If xpd dies during a pause, the
// kernel sends SIGHUP and SIGCONT to the orphaned group.
func throttleProcess(ctx context.Context, job string, pgid int) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		_ = throttle.Run(ctx, job, func(ctx context.Context) error { // The only error is the end of ctx.
			for {
				select {
				case <-ctx.Done():
					return nil
				case <-time.After(timeSlice):
				}
				pauseProcess(ctx, pgid)
			}
		})
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// pauseProcess ends the current time slice. The signals fail only if the group has exited, and Yield only if ctx has ended.
func pauseProcess(ctx context.Context, pgid int) {
	if throttle.IsLimited(ctx) {
		_ = syscall.Kill(-pgid, syscall.SIGSTOP)
		defer func() { _ = syscall.Kill(-pgid, syscall.SIGCONT) }()
	}
	_ = throttle.Yield(ctx)
}
