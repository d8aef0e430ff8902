package throttle

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// newSample returns a one-second sample of 500 requests. The argument slow is the number of requests that take 100 ms,
// and usual is the latency of the others.
func newSample(usual time.Duration, slow int, hasJobs bool) Sample {
	s := Sample{HasJobs: hasJobs}
	s.Latencies[BucketOf(usual)] += 500 - slow
	s.Latencies[BucketOf(100*time.Millisecond)] += slow
	return s
}

func TestPolicy(t *testing.T) {
	t.Parallel()
	const fast = 3 * time.Millisecond
	repeat := func(n int, s Sample) []Sample { return slices.Repeat([]Sample{s}, n) }
	for _, tt := range []struct {
		name    string
		samples []Sample
		want    float64
	}{
		{"an idle cluster", repeat(3, Sample{HasJobs: true}), 1},
		{"idle again after delays", append(repeat(9, newSample(fast, 50, true)), repeat(idleSeconds, Sample{HasJobs: true})...), 1},
		{"a short lull", append(repeat(9, newSample(fast, 50, true)), repeat(idleSeconds-1, Sample{HasJobs: true})...), minShare},
		{"one second with delays", repeat(1, newSample(fast, 6, true)), initialShare / 2},
		{"lasting delays", repeat(99, newSample(fast, 50, true)), minShare},
		{"1 % of slow requests", repeat(99, newSample(fast, 5, true)), maxShare},
		{"slow requests without jobs", repeat(9, newSample(fast, 50, false)), initialShare},
		{"a slow baseline", append(repeat(9, newSample(40*time.Millisecond, 0, false)), repeat(99, newSample(40*time.Millisecond, 0, true))...), maxShare},
		{"a baseline that is no longer current", slices.Concat(
			repeat(9, newSample(40*time.Millisecond, 0, false)), repeat(baselineSeconds, newSample(fast, 0, false)), repeat(9, newSample(40*time.Millisecond, 0, true)),
		), minShare},
		{"delays just after a job are no baseline", slices.Repeat([]Sample{newSample(fast, 50, true), newSample(fast, 50, false)}, 9), minShare},
		{"replication lag without requests", repeat(9, Sample{HasJobs: true, LagBytes: 2 * maxLagBytes}), minShare},
	} {
		p := newPolicy()
		for _, s := range tt.samples {
			p.observe(s)
		}
		if got := p.share(); got != tt.want {
			t.Errorf("%s: share = %v, want %v", tt.name, got, tt.want)
		}
	}
}

// runJob runs a job of ten batches, and returns how long the job took.
func runJob(ctx context.Context, t *testing.T, batch time.Duration) time.Duration {
	t.Helper()
	started := time.Now()
	err := Run(ctx, "import", func(ctx context.Context) error {
		for range 10 {
			<-time.After(batch)
			if err := Yield(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Errorf("Run() = %v", err)
	}
	return time.Since(started)
}

func TestRun_pausesInProportionToTheWork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const batch = 10 * time.Millisecond
		throttle := New(nil)
		ctx := NewContext(t.Context(), throttle)
		if took := runJob(t.Context(), t, batch); took != 10*batch {
			t.Errorf("without a throttle, the job took %v", took)
		}
		if took := runJob(ctx, t, batch); took != 10*batch {
			t.Errorf("on an idle cluster, the job took %v", took)
		}
		throttle.Adjust(Sample{})
		throttle.Adjust(Sample{})
		throttle.Adjust(newSample(time.Millisecond, 0, false))
		if took := runJob(ctx, t, batch); took != 40*batch {
			t.Errorf("with a share of %v, the job took %v", initialShare, took)
		}
		if took, want := runJob(ctx, t, time.Minute), 10*(time.Minute+maxPause); took != want {
			t.Errorf("a job with long batches took %v, want %v", took, want)
		}
	})
}

func TestStatus_namesTheJobsThatDelayRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		throttle := New(nil)
		ctx, cancel := context.WithCancel(NewContext(t.Context(), throttle))
		done := make(chan error)
		workUntilCanceled := func(ctx context.Context) error {
			<-ctx.Done()
			return Yield(ctx)
		}
		go func() { done <- Run(ctx, "backup", workUntilCanceled) }()
		for i := range slowingSeconds {
			if throttle.Status().IsSlowing {
				t.Errorf("the job is blamed after %d seconds", i)
			}
			<-time.After(Interval)
			if err := Run(ctx, "trivial", func(context.Context) error { return nil }); err != nil {
				t.Error(err)
			}
			throttle.Adjust(newSample(time.Millisecond, 50, false))
		}
		if s := throttle.Status(); !s.IsSlowing || !slices.Equal(s.Jobs, []string{"backup"}) {
			t.Errorf("Status() = %+v, want the backup as the cause", s)
		}
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("Run() = %v after its context ended", err)
		}
	})
}

// A database function keeps running after its caller has given up.
func TestRun_endsWhileAGoroutineOfTheJobPauses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		throttle := New(nil)
		throttle.Adjust(newSample(time.Millisecond, 0, false))
		yielded := make(chan error)
		err := Run(NewContext(t.Context(), throttle), "import", func(ctx context.Context) error {
			<-time.After(10 * time.Millisecond)
			go func() { yielded <- Yield(ctx) }()
			synctest.Wait()
			return nil
		})
		if err := errors.Join(err, <-yielded); err != nil {
			t.Fatal(err)
		}
		<-time.After(Interval)
		throttle.Adjust(Sample{})
		if jobs := throttle.Status().Jobs; len(jobs) > 0 {
			t.Errorf("the jobs %v still count as running", jobs)
		}
	})
}

func TestAdjust_renewsTheBaselineDuringALongJob(t *testing.T) {
	t.Parallel()
	const fast, slow = 3 * time.Millisecond, 40 * time.Millisecond
	for _, tt := range []struct {
		name                         string
		before, withJob, duringPause time.Duration
		wantShare                    float64
	}{
		{"latency with another cause", fast, slow, slow, maxShare},
		{"latency that the job causes", fast, slow, fast, minShare},
		{"a baseline from a slow period", slow, slow, fast, minShare},
	} {
		synctest.Test(t, func(t *testing.T) {
			throttle := New(nil)
			for range baselineSeconds {
				throttle.Adjust(newSample(tt.before, 0, false))
			}
			ctx, cancel := context.WithCancel(NewContext(t.Context(), throttle))
			defer cancel()
			var worked atomic.Bool
			go func() {
				_ = Run(ctx, "import", func(ctx context.Context) error {
					for Yield(ctx) == nil {
						worked.Store(true)
						select {
						case <-ctx.Done():
						case <-time.After(30 * time.Millisecond):
						}
					}
					return nil
				})
			}()
			time.Sleep(Interval / 2) // Otherwise the job would resume at the instant of a sample.
			for range 500 {
				time.Sleep(Interval)
				latency := tt.duringPause
				if worked.Swap(false) {
					latency = tt.withJob
				}
				throttle.Adjust(newSample(latency, 0, false))
			}
			if s := throttle.Status(); s.Share != tt.wantShare || s.IsSlowing != (tt.wantShare == minShare) {
				t.Errorf("%s: Status() = %+v, want the share %v", tt.name, s, tt.wantShare)
			}
		})
	}
}
