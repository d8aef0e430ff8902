package testkit

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

const (
	// timeout only ends a test that has failed, so it allows for a very busy machine.
	timeout = 5 * time.Minute

	// A pause is as long as the check before it, within these limits. A check that starts a program thus leaves CPU time to the servers.
	minPause = 20 * time.Millisecond
	maxPause = 100 * time.Millisecond
)

var errNotYet = errors.New("the condition is still false")

// Await waits until isDone returns true, and otherwise ends the test. what describes the event.
func Await(tb testing.TB, what string, isDone func() bool) {
	tb.Helper()
	AwaitSuccess(tb, what, func(context.Context) error { return errorUnless(isDone()) })
}

// AwaitContext is like Await, for a check that must end when the wait ends.
func AwaitContext(tb testing.TB, what string, isDone func(context.Context) bool) {
	tb.Helper()
	AwaitSuccess(tb, what, func(ctx context.Context) error { return errorUnless(isDone(ctx)) })
}

// AwaitSuccess waits until check returns nil, and otherwise ends the test with the last error of check.
func AwaitSuccess(tb testing.TB, what string, check func(context.Context) error) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(tb.Context(), timeout)
	defer cancel()
	NoError(tb, retry(ctx, what, check))
}

// Until is like Await, but waits until ctx ends and then returns an error.
func Until(ctx context.Context, what string, isDone func() bool) error {
	return retry(ctx, what, func(context.Context) error { return errorUnless(isDone()) })
}

func errorUnless(isDone bool) error {
	if isDone {
		return nil
	}
	return errNotYet
}

func retry(ctx context.Context, what string, check func(context.Context) error) error {
	var last error
	for {
		start := time.Now()
		err := check(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // The error of an interrupted check says less than the error before it.
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("cannot wait any longer for %q: %w: %w", what, context.Cause(ctx), last)
		case <-time.After(min(max(time.Since(start), minPause), maxPause)):
		}
	}
}
