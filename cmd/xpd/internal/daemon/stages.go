package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// stage is a long-running component of the daemon. run blocks until ctx ends, and returns after all its goroutines have
// ended.
type stage struct {
	name string
	run  func(ctx context.Context) error
}

// runStages runs all stages concurrently until ctx ends or one stage returns. It then stops the stages one at a time in
// reverse order, so that each stage stops before its dependencies. It returns the joined errors of all stages.
func runStages(ctx context.Context, stages []stage) error {
	type running struct {
		cancel context.CancelFunc
		done   chan error
	}
	anyEnded := make(chan struct{})
	var once sync.Once
	parts := make([]running, 0, len(stages))
	for _, s := range stages {
		stageCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		part := running{cancel: cancel, done: make(chan error, 1)}
		parts = append(parts, part)
		go func() {
			err := s.run(stageCtx)
			if err != nil {
				err = fmt.Errorf("%s: %w", s.name, err)
			}
			part.done <- err
			once.Do(func() { close(anyEnded) })
		}()
	}
	select {
	case <-ctx.Done():
	case <-anyEnded:
	}
	errs := make([]error, 0, len(parts))
	for _, part := range slices.Backward(parts) {
		part.cancel()
		errs = append(errs, <-part.done)
	}
	return errors.Join(errs...)
}
