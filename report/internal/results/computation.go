package results

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

const (
	maxComputations = 100           // per node, including the computations that wait for the columnar copy
	maxDuration     = 6 * time.Hour // A computation holds a snapshot, which delays vacuum.
	publishInterval = 2 * time.Second
)

// Tracker receives the progress of a computation.
type Tracker struct {
	isOverdue bool
	started   time.Time
	latest    atomic.Pointer[content.Progress]
	// expectsRepeat is set once a request to recompute has stopped waiting for the computation. The client will repeat the request.
	expectsRepeat atomic.Bool
}

func newTracker() *Tracker {
	t := &Tracker{started: time.Now()}
	t.Set("starting", 0)
	return t
}

// Set records the current stage and the share of the stage that is done. t may be nil.
func (t *Tracker) Set(stage string, share float64) {
	if t != nil {
		t.latest.Store(&content.Progress{Stage: stage, Share: share})
	}
}

// IsOverdue reports whether the computation must not pause for requests, because a guardrail waits for it. t may be nil.
func (t *Tracker) IsOverdue() bool { return t != nil && t.isOverdue }

func (t *Tracker) progress() content.Progress {
	p := *t.latest.Load()
	p.Seconds = time.Since(t.started).Seconds()
	return p
}

// computation is a job that runs in the background.
type computation struct {
	tracker *Tracker
	cancel  context.CancelFunc

	done    chan struct{} // The following fields are set before done is closed.
	outcome Outcome
	text    json.RawMessage
	err     error
}

// servesLaterRequest reports whether a finished computation also answers a request that arrived after its start. Otherwise the
// computation is repeated, so that the request sees its own writes.
func (c *computation) servesLaterRequest(isRepeat bool) bool {
	if c.err != nil {
		return !isRefusal(c.err) || time.Since(c.tracker.started) > publishInterval
	}
	return isRepeat && c.outcome.RefreshAfter > 0
}

func (s *Store) find(job Job) *computation {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running[job.id()]
}

// start returns the job's computation, and whether this call has started it. The computation is nil unless the Store is started.
func (s *Store) start(ctx context.Context, job Job) (c *computation, isOwn bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := job.id()
	if c = s.running[id]; c != nil || s.running == nil {
		return c, false, nil
	}
	if len(s.running) >= maxComputations {
		return nil, false, experiment.ErrOverloaded
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxDuration)
	c = &computation{tracker: newTracker(), cancel: cancel, done: make(chan struct{})}
	s.running[id] = c
	s.workers.Go(func() {
		defer cancel()
		c.outcome, c.text, c.err = s.compute(ctx, job, c.tracker)
		s.mu.Lock()
		delete(s.running, id)
		s.mu.Unlock()
		close(c.done)
	})
	return c, true, nil
}

// compute runs a job, shows its progress to the other nodes, and stores or deletes its row. The table is only a cache, so a
// failed write does not fail the computation.
func (s *Store) compute(ctx context.Context, job Job, t *Tracker) (outcome Outcome, text json.RawMessage, err error) {
	publishing, stop := context.WithCancel(ctx)
	var publisher sync.WaitGroup
	publisher.Go(func() {
		for {
			select {
			case <-publishing.Done():
				return
			case <-time.After(publishInterval):
				_ = s.exec(ctx, publishSQL, job.key(), job.Run, job.Request, sharedProgress{t.progress(), t.expectsRepeat.Load()})
			}
		}
	})
	t.isOverdue = job.isOverdue
	outcome, err = computeSafely(ctx, job, t)
	stop()
	publisher.Wait()
	if err == nil {
		text, err = json.Marshal(outcome.Value)
	}
	switch {
	case err == nil && outcome.RefreshAfter > 0:
		_ = s.exec(ctx, storeSQL, job.key(), job.Run, job.Request, job.Basis, text, time.Since(t.started), outcome.RefreshAfter,
			outcome.Inputs, outcome.Facts)
	case err == nil || isRefusal(err):
		_ = s.exec(ctx, deleteSQL, job.key())
	default:
		_ = s.exec(ctx, postponeSQL, job.key())
	}
	return outcome, text, err
}

// computeSafely turns a panic into an error, as the HTTP server would for a computation within a request.
func computeSafely(ctx context.Context, job Job, t *Tracker) (outcome Outcome, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the computation panicked: %v\n%s", cause, debug.Stack())
		}
	}()
	return job.Compute(ctx, t)
}

// isRefusal reports whether err means that the request has no result with the current data.
func isRefusal(err error) bool {
	_, isInvalid := errors.AsType[*experiment.InvalidError](err)
	return isInvalid || errors.Is(err, experiment.ErrNotFound)
}

func (s *Store) computeAndWait(ctx context.Context, job Job) error {
	c, _, err := s.start(ctx, job)
	if err != nil {
		return err
	}
	if c == nil {
		_, _, err := s.compute(ctx, job, newTracker())
		return err
	}
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return ctx.Err()
	}
}
