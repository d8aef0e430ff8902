package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/pipeline"
)

const (
	writeTimeout   = time.Minute      // for opening a sink, and for writing one batch
	maxPause       = 10 * time.Second // between retries
	maxErrorLength = 500              // length of a stored error, in characters
)

// sender delivers batches to one sink, for one definition of that sink. Senders run independently of each other.
type sender struct {
	r   *Runner
	def pipeline.Sink

	status atomic.Pointer[pipeline.Status] // the latest status that the Runner has read

	writer            pipeline.Writer // nil while the sink is not open
	chunk             *chunk          // a backfill chunk that has been read but not sent
	earlierWritesDone bool            // waitForEarlierWrites has succeeded
	lastCaughtUp      time.Time       // when the sink last received all pending changes
	offsetSent        bool            // the sink has received its offset since the end of its backfill
}

// run delivers batches until ctx ends. After a failure, it closes the sink, stores the error and retries with backoff.
func (f *sender) run(ctx context.Context) {
	defer f.close()
	var pause time.Duration
	var notBefore time.Time
	poll.Every(ctx, f.r.Tick/2, 0, func(ctx context.Context) {
		s := f.status.Load()
		isIdle := func() bool { return f.offsetSent && s.Copying == "" && (s.LagRows == 0 || !f.isDue()) }
		if s.Paused || time.Now().Before(notBefore) || isIdle() {
			return
		}
		var err error
		var began time.Time
		for more := true; more && err == nil; {
			began = time.Now()
			more, err = f.step(ctx)
		}
		if err == nil || ctx.Err() != nil || errors.Is(err, errNotReady) || errors.Is(err, pipeline.ErrNoSink) {
			pause = 0
			return
		}
		f.close()
		pause = backoff.Next(pause, f.r.Tick, maxPause)
		notBefore = time.Now().Add(pause)
		f.recordFailure(ctx, s, began, err)
	})
}

// isDue reports whether the sink's interval between batches (Every, in seconds) has passed since the sink last caught up.
func (f *sender) isDue() bool {
	return time.Since(f.lastCaughtUp) >= time.Duration(f.def.Every)*time.Second
}

func (f *sender) close() {
	if f.writer != nil {
		_ = f.writer.Close() // anything that was not written will be sent again
		f.writer = nil
	}
}

// step does one unit of work, and reports whether more work is ready immediately.
func (f *sender) step(ctx context.Context) (more bool, err error) {
	if err := f.open(ctx); err != nil {
		return false, err
	}
	t, read := new(workItem), f.chunk // t is on the heap, because an abandoned attempt may still write to it
	warning := pipeline.ReadWarning(f.writer)
	err = f.updateSink(ctx, func(ctx context.Context, tx pgx.Tx, s *sink) (err error) {
		s.State.Warning = warning
		*t, err = planWork(ctx, tx, s, read)
		return err
	})
	if err != nil {
		return false, err
	}
	f.chunk, f.offsetSent = t.chunk, false
	p := t.State.Planned
	switch {
	case p != nil:
		err = f.write(ctx, *t, t.changes, func(s *sink) { s.markSent(p.ID) })
		if err == nil && !p.Full {
			f.lastCaughtUp = time.Now()
		}
		f.offsetSent = err == nil && t.State.Copy == nil && p.Through >= max(t.SkipTo, t.State.WholeAt)
		return !f.offsetSent || p.Full, err
	case t.chunk == nil:
		return true, throttle.Run(ctx, "sink_backfill", func(ctx context.Context) (err error) {
			f.chunk, err = readChunk(ctx, f.r.Store.DB, f.def, *t.State.Copy)
			return err
		})
	case len(t.chunk.Records) == 0:
		return true, f.saveProgress(ctx, func(s *sink) { s.markChunkSent(t.chunk) })
	}
	return true, f.write(ctx, *t, t.chunk.Batch, func(s *sink) { s.markChunkSent(t.chunk) })
}

// updateSink is Store.updateSink for the sender's sink. It returns errNotReady if the sink's definition has changed.
func (f *sender) updateSink(ctx context.Context, fn func(context.Context, pgx.Tx, *sink) error) error {
	return f.r.Store.updateSink(ctx, f.def.Name, func(ctx context.Context, tx pgx.Tx, s *sink) error {
		if !sameDefinition(s.Definition, f.def) {
			return errNotReady
		}
		return fn(ctx, tx, s)
	})
}

// saveProgress applies markDone to the sink's stored state.
func (f *sender) saveProgress(ctx context.Context, markDone func(*sink)) error {
	return f.updateSink(ctx, func(_ context.Context, _ pgx.Tx, s *sink) error { markDone(s); return nil })
}

// write sends a batch and records the progress with markDone. If the sink has accepted a batch before, write first checks
// whether the sink has lost its data, because writing the batch would hide the loss. In that case it starts a new backfill instead.
func (f *sender) write(ctx context.Context, t workItem, b pipeline.Batch, markDone func(*sink)) error {
	writeCtx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	has, err := true, error(nil)
	if t.State.Fed {
		has, err = pipeline.Has(writeCtx, f.writer, pipeline.Place{Generation: t.generation, Position: t.Position})
	}
	switch {
	case errors.Is(err, pipeline.ErrCannotTell), err == nil && has:
		err = f.writer.Write(writeCtx, b)
	case err == nil:
		f.close()
		return cmp.Or(f.saveProgress(ctx, func(s *sink) { s.markEmptied() }), errNotReady)
	}
	if err != nil && errors.Is(writeCtx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the sink did not accept a batch within a minute: check whether the destination hangs or is overloaded (%w)", err)
	} else if err != nil {
		return err
	}
	f.r.sent.WithLabelValues(f.def.Name).Add(float64(len(b.Records)))
	return f.saveProgress(ctx, markDone)
}

// open opens the sink unless it is open. The first call waits for the transactions that began before the sink was added.
func (f *sender) open(ctx context.Context) (err error) {
	if !f.earlierWritesDone {
		if err := waitForEarlierWrites(ctx, f.r.Store.DB); err != nil {
			return fmt.Errorf("failed while waiting for transactions that began before the sink was added: %w", err)
		}
		f.earlierWritesDone = true
	}
	if f.writer != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	w, err := f.r.Open(ctx, f.def)
	if err == nil {
		f.writer = w
	}
	return err
}

// waitForEarlierWrites waits for the transactions that may have written before the sink existed. Their rows are not in
// the outbox, so the backfill must see them.
func waitForEarlierWrites(ctx context.Context, db DB) error {
	var tables, writers []string
	for _, s := range sources() {
		tables = append(tables, s.pgTable)
	}
	return poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		err := db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
			return c.QueryRow(ctx, `
SELECT ARRAY(
	SELECT DISTINCT virtualtransaction FROM pg_locks
	WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database()) AND relation = ANY ($1::text[]::regclass[])
		AND mode = 'RowExclusiveLock' AND ($2::text[] IS NULL OR virtualtransaction = ANY ($2)))`, tables, writers).Scan(&writers)
		})
		return len(writers) == 0, err
	})
}

// recordFailure stores an error in the sink's state, where every node can read it.
// previous is the sink's status before the failed attempt, and began is when that attempt started.
func (f *sender) recordFailure(ctx context.Context, previous *pipeline.Status, began time.Time, cause error) {
	text := []rune(strings.Join(strings.Fields(strings.ReplaceAll(strings.ToValidUTF8(cause.Error(), "?"), "\x00", "?")), " "))
	message := string(text[:min(len(text), maxErrorLength)])
	if message == previous.Error {
		return
	}
	if previous.Error == "" {
		f.r.Logger.WarnContext(ctx, "delivery to a sink failed", "sink", f.def.Name, "error", message)
	}
	_ = f.r.Store.updateSink(ctx, f.def.Name, func(_ context.Context, _ pgx.Tx, s *sink) error { // if this write fails, the next failure is stored
		if s.State.Paused {
			return errNotReady
		}
		if s.State.Error = message; s.State.FailingSince == nil {
			s.State.FailingSince = new(began.UTC())
		}
		return nil
	})
}
