package drain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/tracking"
)

const (
	pollInterval = 500 * time.Millisecond
	maxBackoff   = 5 * time.Second
	stepTimeout  = 30 * time.Second

	// Measuring the backlog visits dead rows too, so the pause between measurements grows with their duration.
	measureInterval    = 5 * time.Second
	measurePauseFactor = 50
)

// worker drains one database.
type worker struct {
	drainer *Drainer
	queue   queue

	drained     snapshot // The rows of the transactions that had ended in this snapshot are stored. The zero value covers no row.
	mustRescan  bool     // The queue may have rows that drained covers, as after a restore of the table.
	hasResumed  bool     // The merges that earlier releases have rejected are stored.
	nextMeasure time.Time
	health      health
}

func (w *worker) run(ctx context.Context) {
	defer w.drainer.forgetHealth(w.queue.database)
	defer w.queue.close(ctx)
	w.health.caughtUpAt = time.Now()
	for failures := 0; ; {
		err := w.drainRound(ctx)
		if ctx.Err() != nil {
			return
		}
		w.recordOutcome(ctx, err)
		pause := pollInterval
		if err == nil {
			failures = 0
		} else {
			w.queue.close(ctx)
			failures, w.mustRescan, w.hasResumed = failures+1, true, false // The next session may reach another database of the same name.
			pause = backoff.Delay(failures, pollInterval, maxBackoff)
		}
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(pause):
		}
	}
}

// drainRound stores batches until it reaches the end of the queue.
func (w *worker) drainRound(ctx context.Context) error {
	if w.mustRescan {
		w.drained, w.mustRescan = snapshot{}, false
	}
	start, err := w.queue.open(ctx)
	if err != nil {
		return err
	}
	if !w.hasResumed {
		if err := w.storePostponedMerges(ctx); err != nil {
			return fmt.Errorf("store the merges that an earlier release has rejected: %w", err)
		}
		w.hasResumed = true
	}
	// A transaction that is still running is left to a later round, because it may have many invisible rows.
	skipped := snapshot{w.drained.next, slices.DeleteFunc(slices.Clone(w.drained.running), func(xact int64) bool { return slices.Contains(start.running, xact) })}
	for after := (row{}); ; {
		batch, err := w.drainBatch(ctx, skipped, after)
		if err != nil {
			return err
		}
		if len(batch) < batchRows {
			w.drained = start
			return nil
		}
		after = batch[len(batch)-1]
		if _, err := w.queue.open(ctx); err != nil {
			return err
		}
	}
}

// drainBatch stores and removes the next rows after the given row, and returns them. After an error, storing the same rows
// again changes nothing.
func (w *worker) drainBatch(ctx context.Context, skipped snapshot, after row) ([]row, error) {
	if err := w.measureIfDue(ctx); err != nil {
		return nil, err
	}
	batch, err := w.queue.read(ctx, skipped, after)
	if err != nil || len(batch) == 0 {
		return nil, err
	}
	if err := w.queue.confirmReplication(ctx); err != nil {
		return nil, err
	}
	if err := w.storeRows(ctx, batch); err != nil {
		return nil, err
	}
	if err := w.queue.remove(ctx, batch); err != nil {
		return nil, err
	}
	w.health.lastError = ""
	w.drainer.metrics.drained.WithLabelValues(w.queue.database).Add(float64(len(batch)))
	return batch, nil
}

func (w *worker) measureIfDue(ctx context.Context) error {
	started := time.Now()
	if started.Before(w.nextMeasure) {
		return nil
	}
	status, err := tracking.Measure(ctx, w.queue.conn)
	if err == nil && status.Rejected > 0 {
		err = w.queue.expireRejected(ctx)
	}
	if err != nil {
		return fmt.Errorf("measure the backlog: %w", err)
	}
	w.nextMeasure = time.Now().Add(max(measureInterval, measurePauseFactor*time.Since(started)))
	w.mustRescan = w.mustRescan || status.Backlog > 0 && started.Sub(status.Oldest) > measureInterval
	w.health.status = status
	w.drainer.publishHealth(w.queue.database, w.health)
	return nil
}

// recordOutcome publishes the result of a round, and logs an error that differs from the previous error.
func (w *worker) recordOutcome(ctx context.Context, err error) {
	switch h := &w.health; {
	case err == nil:
		h.lastError, h.caughtUpAt = "", time.Now()
	case !errors.Is(err, errDatabaseWanted) && err.Error() != h.lastError:
		h.lastError = err.Error()
		w.drainer.Logger.WarnContext(ctx, "cannot drain the queue of xpd.track, will retry", "database", w.queue.database, "error", err)
	}
	w.drainer.publishHealth(w.queue.database, w.health)
}
