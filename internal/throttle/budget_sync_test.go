package throttle

import (
	"math"
	"testing"
	"testing/synctest"
	"time"
)

// A process with two threads shares a quota with the requests. The group stays at the limit, unless that would starve the process.
func TestCPUBudget_leavesTheQuotaToRequests(t *testing.T) {
	t.Parallel()
	const limit, threads = 0.7, 2
	for requestCPUs, wantShare := range map[float64]float64{0: 0.35, 0.4: 0.15, 0.9: minShare} {
		synctest.Test(t, func(t *testing.T) {
			var ran time.Duration
			began := time.Now()
			b := cpuBudget{cpus: limit, readUsage: func() time.Duration { return threads*ran + time.Duration(requestCPUs*float64(time.Since(began))) }}
			for time.Since(began) < time.Minute {
				time.Sleep(quotaSlice)
				ran += quotaSlice
				if err := b.await(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if share := ran.Seconds() / time.Since(began).Seconds(); math.Abs(share-wantShare) > 0.015 {
				t.Errorf("beside requests that use %v CPUs, the process runs for %.3f of the time, want %v", requestCPUs, share, wantShare)
			}
		})
	}
}
