package throttle

import (
	"context"
	"sync"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/cgroup"
)

const (
	// timeSlice is how long a throttled process runs between two pauses.
	timeSlice = 20 * time.Millisecond
	// Under a CPU quota, a process runs in shorter slices, and only while the whole group uses less than quotaShare of the quota. Priority
	// does not help there: once the quota is used up, the kernel stops the requests too, for up to 100 ms.
	quotaSlice = 10 * time.Millisecond
	quotaShare = 0.7
)

// PaceProcess runs the process group pgid as a job, until the caller calls stop. The group is stopped by a signal for the length of each
// pause, so the process must hold nothing for which requests wait. The caller must ensure that the group does not stay stopped if xpd dies.
func PaceProcess(ctx context.Context, job string, pgid int) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		slice, quota := timeSlice, cgroup.Find("/").CPUQuota()
		if quota.CPUs > 0 {
			slice = quotaSlice
		}
		budget := cpuBudget{cpus: quota.CPUs * quotaShare, readUsage: quota.Usage}
		_ = Run(ctx, job, func(ctx context.Context) error { // The only error is the end of ctx.
			for sleep(ctx, slice) == nil {
				pauseProcess(ctx, pgid, &budget)
			}
			return nil
		})
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// pauseProcess ends the current time slice. The signals fail only if the group has exited, and the pauses only if ctx has ended.
func pauseProcess(ctx context.Context, pgid int, budget *cpuBudget) {
	if !IsLimited(ctx) {
		_ = Yield(ctx)
		return
	}
	_ = syscall.Kill(-pgid, syscall.SIGSTOP)
	_ = YieldDuring(ctx, func() error { return budget.await(ctx) })
	_ = syscall.Kill(-pgid, syscall.SIGCONT)
}

// cpuBudget keeps a group's use of CPU time below a limit, by pausing one of its processes.
type cpuBudget struct {
	cpus      float64 // the limit; 0 means none
	readUsage func() time.Duration

	at    time.Time // of the previous reading
	usage time.Duration
}

// await returns once the group's use since the previous call has fallen to the limit. The process keeps minShare of the time, even if
// the requests alone exceed the limit.
func (b *cpuBudget) await(ctx context.Context) error {
	if b.cpus == 0 {
		return nil
	}
	deadline := time.Now().Add(time.Duration(float64(quotaSlice) * (1 - minShare) / minShare))
	for {
		usage, now := b.readUsage(), time.Now()
		pause := min(time.Duration(float64(usage-b.usage)/b.cpus)-now.Sub(b.at), deadline.Sub(now))
		if b.at.IsZero() || pause < time.Millisecond {
			b.at, b.usage = now, usage
			return nil
		}
		if err := sleep(ctx, pause); err != nil {
			return err
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
