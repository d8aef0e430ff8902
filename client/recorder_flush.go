package client

import (
	"context"
	"errors"
	"fmt"
)

// Flush sends all queued entries now, and returns nil once the service has stored them. Call Flush before the process
// may be frozen, such as at the end of a serverless invocation. The Recorder stays usable.
//
// If ctx ends first, the entries stay queued, and the error wraps ctx.Err(). An entry that the service rejects does not
// make Flush fail, because a retry cannot help. The log, Stats and Close report such a loss.
func (r *Recorder) Flush(ctx context.Context) error {
	r.mu.Lock()
	var targets [kindCount]int
	for i, q := range r.queues() {
		targets[i] = q.added
	}
	r.mu.Unlock()
	signal(r.batchReady)
	for stopped := false; ; {
		unsent, progress := r.countUnsent(targets)
		switch {
		case unsent == 0:
			return nil
		case stopped:
			return fmt.Errorf("%w, and %d entries were not sent", errClosed, unsent)
		case ctx.Err() != nil:
			return r.flushError(ctx, unsent)
		}
		select {
		case <-progress:
		case <-ctx.Done():
		case <-r.done:
			stopped = true
		}
	}
}

// countUnsent returns how many entries the queues must still finish to reach their targets, and a channel that is closed
// when that number may have changed.
func (r *Recorder) countUnsent(targets [kindCount]int) (unsent int, _ <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, q := range r.queues() {
		unsent += max(0, targets[i]-q.finished)
	}
	return unsent, r.progress
}

// flushError returns the error of a Flush whose context has ended.
func (r *Recorder) flushError(ctx context.Context, unsent int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := fmt.Errorf("client: flush: %d entries are still queued: %w", unsent, ctx.Err())
	if r.lastFailure != nil {
		err = fmt.Errorf("%w; last error: %w", err, r.lastFailure)
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return unavailableError{err}
	}
	return err
}

// Sync returns nil once all queued entries are safe from a power failure, in the spool directory. It does not wait for
// the service. Concurrent calls share one fsync. Sync returns an error if the Recorder has no spool directory or cannot
// write to it. The entries then stay queued, and may still be sent.
func (r *Recorder) Sync(ctx context.Context) error {
	if r.spool == nil {
		return errors.New("client: sync: the recorder has no spool directory")
	}
	r.mu.Lock()
	closed, inMemory := r.closed, r.events.inMemory+r.exposures.inMemory+r.merges.inMemory
	r.mu.Unlock()
	if closed {
		return errClosed
	}
	if inMemory > 0 {
		return fmt.Errorf("client: sync: %d entries are only in memory, because writing to %s failed: see the log for the cause", inMemory, r.spool.dir)
	}
	round := r.spool.requestSync()
	select {
	case <-round.done:
		return round.err
	case <-r.done:
		return errClosed
	case <-ctx.Done():
		return fmt.Errorf("client: sync the queue files: %w", ctx.Err())
	}
}
