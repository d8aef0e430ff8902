package throttle

import (
	"cmp"
	"context"
	"time"
)

// minBatch is the work below which Yield does not pause, because a timer cannot measure a shorter pause.
const minBatch = 2 * time.Millisecond

type (
	throttleKey struct{}
	jobKey      struct{}
)

// job is one call of Run. The mutex of the throttle protects its mutable fields.
type job struct {
	throttle   *Throttle
	name       string
	resumedAt  time.Time // the start of the current batch
	recordedAt time.Time // the time up to which the job's work is included in Throttle.busy
	ended      bool      // Run has returned, although a goroutine of the job may still call Yield
}

// NewContext returns a context in which Run uses t.
func NewContext(ctx context.Context, t *Throttle) context.Context {
	return context.WithValue(ctx, throttleKey{}, t)
}

// Run runs work as a background job. It first waits for the pause that is due after earlier work, so a job can consist
// of many short calls. name identifies the job in metrics and in pgctl top. Inside another job, Run is like Yield followed
// by work.
func Run(ctx context.Context, name string, work func(ctx context.Context) error) error {
	t, _ := ctx.Value(throttleKey{}).(*Throttle)
	if t == nil || ctx.Value(jobKey{}) != nil {
		if err := Yield(ctx); err != nil {
			return err
		}
		return work(ctx)
	}
	j := &job{throttle: t, name: name}
	if err := j.resume(ctx); err != nil {
		return err
	}
	defer j.end()
	return work(context.WithValue(ctx, jobKey{}, j))
}

// Yield pauses the job of ctx in proportion to its work since the previous pause. The caller must not hold a lock for
// which requests wait. Yield returns the error of ctx, and does not pause outside Run.
func Yield(ctx context.Context) error {
	if j, _ := ctx.Value(jobKey{}).(*job); j != nil && j.endBatch(minBatch) {
		return j.resume(ctx)
	}
	return ctx.Err()
}

// YieldDuring is like Yield, but calls wait at the start of the pause. The duration of wait does not count as work, so wait must
// not compete with requests.
func YieldDuring(ctx context.Context, wait func() error) error {
	j, _ := ctx.Value(jobKey{}).(*job)
	if j == nil || !j.endBatch(0) {
		return wait()
	}
	return cmp.Or(wait(), j.resume(ctx))
}

// Rest is like Yield for work that cannot be split into short batches, such as one statement. Its pause may exceed two seconds, but not
// three times the work since the previous pause.
func Rest(ctx context.Context) error {
	const maxFactor = 3
	j, _ := ctx.Value(jobKey{}).(*job)
	if j == nil {
		return ctx.Err()
	}
	j.throttle.mu.Lock()
	worked, share := time.Since(j.resumedAt), j.throttle.policy.share()
	j.throttle.mu.Unlock()
	return YieldDuring(ctx, func() error { return sleep(ctx, time.Duration(float64(worked)*min((1-share)/share, maxFactor))) })
}

// HasRequests reports whether the cluster is serving requests. Unlike IsLimited, it also works outside a job.
func HasRequests(ctx context.Context) bool {
	t, _ := ctx.Value(throttleKey{}).(*Throttle)
	return t != nil && t.Status().Share < 1
}

// IsLimited reports whether the job of ctx should use small batches, because the cluster is serving requests.
func IsLimited(ctx context.Context) bool {
	j, _ := ctx.Value(jobKey{}).(*job)
	return j != nil && j.throttle.Status().Share < 1
}

// end ends the last batch, and prevents further batches.
func (j *job) end() {
	j.throttle.mu.Lock()
	j.ended = true
	j.throttle.mu.Unlock()
	j.endBatch(0)
}

// endBatch adds the pause that the current batch requires. It does nothing and returns false if the job is not working,
// or if the batch is shorter than atLeast.
func (j *job) endBatch(atLeast time.Duration) bool {
	t := j.throttle
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	worked := now.Sub(j.resumedAt)
	if !t.working[j] || worked < atLeast {
		return false
	}
	delete(t.working, j)
	t.recordWork(j, now)
	share := t.policy.share()
	pause := time.Duration(float64(worked) * (1 - share) / share)
	t.resumeAt = now.Add(min(max(t.resumeAt.Sub(now), 0)+pause, maxPause))
	return true
}

// resume waits until the current pause has ended, and starts a batch. Pauses that other jobs add in the meantime do not
// extend the wait, so no job starves.
func (j *job) resume(ctx context.Context) error {
	t := j.throttle
	for _, until := range []*time.Time{&t.resumeAt, &t.heldUntil} { // The second pause may begin during the first.
		t.mu.Lock()
		pause := time.Until(*until)
		t.mu.Unlock()
		if pause > 0 {
			select {
			case <-time.After(pause):
				t.pausedSeconds.WithLabelValues(j.name).Add(pause.Seconds())
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !j.ended {
		j.resumedAt = time.Now()
		j.recordedAt, t.working[j] = j.resumedAt, true
	}
	return nil
}
