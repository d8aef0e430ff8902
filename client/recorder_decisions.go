package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Decisions is a Recorder's queue for decisions, which are the assignments that package local makes by local
// evaluation. An assignment is stored before any exposure that was queued after it.
type Decisions struct{ r *Recorder }

// Decisions returns the Recorder's queue of locally made assignments.
func (r *Recorder) Decisions() Decisions { return Decisions{r} }

// Take queues the treatments that were assigned to u at the given time, and returns immediately. It returns ErrFull if
// the queue is full, or if the Recorder cannot write to its spool directory.
func (d Decisions) Take(u Unit, at time.Time, assigned []experiment.Given) error {
	// The JSON is built by hand, because encoding/json would take longer than the evaluation itself. Experiment and
	// treatment keys need no escaping.
	unit, err := json.Marshal(u)
	if err != nil {
		return fmt.Errorf("client: record a local assignment: %w", err)
	}
	b := make([]byte, 0, 128+len(unit)+72*len(assigned))
	b = append(append(b, `{"unit":`...), unit...)
	b = append(at.UTC().AppendFormat(append(b, `,"at":"`...), time.RFC3339Nano), `","treatments":[`...)
	for i, t := range assigned {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(b, `{"experiment":"`...), t.Experiment...)
		b = append(append(b, `","treatment":"`...), t.Treatment...)
		b = strconv.AppendInt(append(b, `","run":`...), int64(t.Run), 10)
		b = strconv.AppendInt(append(b, `,"version":`...), t.Version, 10)
		if t.Attributes != nil {
			attributes, err := json.Marshal(t.Attributes)
			if err != nil {
				return fmt.Errorf("client: record the attributes of a local assignment: %w", err)
			}
			b = append(append(b, `,"attributes":`...), attributes...)
		}
		b = append(b, '}')
	}
	return d.r.enqueueJSON(&d.r.decisions, append(b, "]}"...))
}

// Flush returns nil once the service has stored all previously queued decisions, including the decisions that exited
// processes left in the Recorder's directory.
func (d Decisions) Flush(ctx context.Context) error {
	r := d.r
	if err := d.acquireFlush(ctx); err != nil {
		return err
	}
	defer r.flushing.release()
	r.mu.Lock()
	shouldAdopt := r.spool != nil && canLock && !r.closed && time.Since(r.adopted) >= time.Second
	if shouldAdopt {
		r.adopted = time.Now()
	}
	r.mu.Unlock()
	if shouldAdopt {
		r.adoptOrphans()
	}
	return d.sendLocked(ctx)
}

// ForAPage returns a context for a Flush that blocks a user's request, such as a page view. The context has the timeout
// Options.GiveUp, if that option is set.
func (d Decisions) ForAPage(ctx context.Context) (context.Context, context.CancelFunc) {
	if d.r.c.callTimeout <= 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, d.r.c.callTimeout)
}

// send sends the queued decisions. Unlike Flush, it does not take over the queue files of exited processes.
func (d Decisions) send(ctx context.Context) error {
	if err := d.acquireFlush(ctx); err != nil {
		return err
	}
	defer d.r.flushing.release()
	return d.sendLocked(ctx)
}

// acquireFlush waits until no other goroutine is sending decisions, and acquires Recorder.flushing.
func (d Decisions) acquireFlush(ctx context.Context) error {
	if d.r.flushing.tryAcquire() {
		return nil
	}
	select {
	case d.r.flushing <- struct{}{}:
		return nil
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return unavailableError{ctx.Err()}
		}
		return ctx.Err()
	}
}

// sendLocked sends the queued decisions. It halves a rejected batch until the invalid decision is isolated, and drops
// that decision. The caller must hold Recorder.flushing.
func (d Decisions) sendLocked(ctx context.Context) error {
	r := d.r
	r.mu.Lock()
	remaining := r.decisions.length()
	r.mu.Unlock()
	for batchSize := recorderBatch; remaining > 0; {
		batch := r.peekBatch(ctx, &r.decisions, batchSize)
		if len(batch) == 0 { // the remaining decisions were unreadable
			break
		}
		err := d.post(ctx, batch)
		switch {
		case err == nil:
		case !r.isContentRejected(ctx, err):
			return err
		case len(batch) > 1:
			batchSize = len(batch) / 2
			continue
		default:
			d.reportLost(ctx, 1, err)
		}
		r.dequeue(&r.decisions, batch)
		remaining -= len(batch)
	}
	return nil
}

// post sends a batch in one request. It logs conflicts with stored assignments, and reports individually rejected
// decisions as lost. Neither case is returned as an error.
func (d Decisions) post(ctx context.Context, batch []entry) error {
	var in struct {
		Decisions []json.RawMessage `json:"decisions"`
	}
	for _, e := range batch {
		in.Decisions = append(in.Decisions, e.text)
	}
	var out experiment.Written
	if err := d.r.post(ctx, "/v1/decisions", in, &out); err != nil {
		return err
	}
	if out.Stored+out.Present+out.Conflicts+len(out.Rejected) == 0 {
		return errors.New("the response has no result for the local assignments: the server is probably not xpd")
	}
	if out.Conflicts > 0 {
		d.r.o.Logger.WarnContext(ctx, "xpd: local assignments conflict with treatments that were stored earlier; reports exclude these units", "treatments", out.Conflicts)
	}
	if len(out.Rejected) > 0 {
		d.reportLost(ctx, len(out.Rejected), errors.New(out.Rejected[0]))
	}
	return nil
}

// reportLost logs n dropped decisions and counts them for the error that Recorder.Close returns.
func (d Decisions) reportLost(ctx context.Context, n int, cause error) {
	if n > 0 {
		d.r.countLost(n, cause)
		d.r.o.Logger.ErrorContext(ctx, "xpd: local assignments were lost", "decisions", n, "error", cause)
	}
}
