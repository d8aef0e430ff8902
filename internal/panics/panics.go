// Package panics keeps a bug in a background worker from ending the daemon. Such a bug usually depends on the data, so
// it would also end the next primary's daemon.
//
// Cluster control (the agent, Raft, the controller and the lease) does not use this package. After a broken invariant
// there, a restart from the durable state is safer than continuing.
//
// The [Recorder] travels in the context. Without a Recorder, nothing is recovered, so tests still fail on a panic.
package panics

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Error is a recovered panic.
type Error struct {
	Worker string
	Value  string        // the argument of panic
	Delay  time.Duration // the backoff before the work may be repeated; it grows with each panic of the worker
}

func (e *Error) Error() string { return fmt.Sprintf("panic in %s: %s", e.Worker, e.Value) }

// Is reports whether err wraps a recovered panic.
func Is(err error) bool { return Delay(err) > 0 }

// Delay returns the backoff after err, or 0 if err wraps no recovered panic.
func Delay(err error) time.Duration {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Delay
	}
	return 0
}

type recorderKey struct{}

// NewContext returns a context in which the functions of this package report panics to r.
func NewContext(ctx context.Context, r *Recorder) context.Context {
	return context.WithValue(ctx, recorderKey{}, r)
}

// Catch calls work and returns its error, or an [*Error] if work panics. The name of the worker appears in the log and in
// pgctl doctor. A panic in a goroutine that work starts needs its own call of Catch.
func Catch(ctx context.Context, worker string, work func() error) error {
	r, _ := ctx.Value(recorderKey{}).(*Recorder)
	return r.Catch(worker, work)
}

// Contain is like Catch for work without a result. It reports whether work panicked.
func Contain(ctx context.Context, worker string, work func()) bool {
	return Catch(ctx, worker, func() error { work(); return nil }) != nil
}

// BackOff waits for the backoff after err, or until ctx ends. It returns immediately if err wraps no recovered panic.
func BackOff(ctx context.Context, err error) {
	if delay := Delay(err); delay > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(delay):
		}
	}
}

// Restart calls run until it returns normally or ctx ends, with a backoff after each panic. run must not wait for its
// own goroutines in a deferred call, because a panic does not stop them.
func Restart(ctx context.Context, worker string, run func(ctx context.Context) error) error {
	for {
		returned := false
		err := Catch(ctx, worker, func() error {
			err := run(ctx)
			returned = true
			return err
		})
		if returned {
			return err
		}
		if BackOff(ctx, err); ctx.Err() != nil {
			return nil //nolint:nilerr // The Recorder has the panic, and the worker was asked to stop.
		}
	}
}

// Loop is like Restart for a function without a result.
func Loop(ctx context.Context, worker string, run func(ctx context.Context)) {
	_ = Restart(ctx, worker, func(ctx context.Context) error { run(ctx); return nil }) // The function never fails.
}
