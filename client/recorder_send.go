package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

const (
	recorderBatch          = 400              // events per request
	recorderBytes          = 500_000          // per request; half of a node's limit
	maxConcurrentExposures = 32               // exposure requests in flight; the service can store concurrent requests in one commit
	recorderTimeout        = 30 * time.Second // longer than a failover; a timeout is logged
	adoptInterval          = time.Minute      // between searches for the queue files of exited processes
)

// start starts the goroutine that sends the queued entries, and the periodic sync of the queue files.
func (r *Recorder) start() {
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	go func() {
		defer close(r.done)
		var syncing sync.WaitGroup
		if r.spool != nil {
			syncing.Go(func() { r.spool.runSyncs(ctx, r.o.Every) })
			syncing.Go(func() { r.spool.createSpares(ctx) })
		}
		err := r.run(ctx)
		stop()
		syncing.Wait()
		r.shutDown(context.WithoutCancel(ctx), err)
	}()
}

// run sends entries until the Recorder is closed and the queues are empty, or until ctx ends.
func (r *Recorder) run(ctx context.Context) error {
	tick, adopt := time.NewTicker(r.o.Every), time.NewTicker(adoptInterval)
	defer tick.Stop()
	defer adopt.Stop()
	for last := false; !last; {
		select {
		case <-tick.C:
		case <-r.batchReady:
		case <-adopt.C:
			if r.spool != nil && canLock {
				r.adoptOrphans()
			}
		case <-r.closing:
			last = true
		}
		if err := r.drain(ctx); err != nil {
			return err
		}
	}
	return nil
}

// drain sends the entries that are currently queued, retrying as long as necessary. It returns an error only if ctx
// ends.
func (r *Recorder) drain(ctx context.Context) error {
	for remaining := r.Waiting(); remaining > 0; {
		finished, err := r.sendBatches(ctx)
		if remaining -= finished; finished == 0 && err == nil {
			remaining = 0 // the remaining entries were decisions
		}
		r.mu.Lock()
		r.lastFailure = err
		r.mu.Unlock()
		switch {
		case err == nil && r.deliveryFailing:
			r.o.Logger.InfoContext(ctx, "xpd: event delivery has recovered")
		case err == nil:
		case ctx.Err() != nil:
			return err
		default:
			if !r.deliveryFailing {
				r.o.Logger.WarnContext(ctx, "xpd: event delivery failed; the events stay queued and will be retried", "waiting", r.Waiting(), "error", err)
			}
			if finished == 0 {
				sleep(ctx, maxBackoff)
			}
		}
		r.deliveryFailing = err != nil
	}
	return nil
}

// sendBatches sends one batch of each queue, so that no queue blocks the others. It returns the number of finished entries, apart from
// decisions.
func (r *Recorder) sendBatches(ctx context.Context) (finished int, _ error) {
	send := func(q *queue, batch []entry, post func(context.Context, []entry) (int, error)) error {
		n, err := post(ctx, batch)
		r.dequeue(q, batch[:n])
		finished += n
		return err
	}
	eventsErr := send(&r.events, r.peekBatch(ctx, &r.events, recorderBatch), r.sendEvents)
	// Decisions are assignments made by local evaluation. They are stored before the exposures and merges that were queued after them.
	merges, exposures := r.peekBatch(ctx, &r.merges, maxConcurrentMerges), r.peekBatch(ctx, &r.exposures, maxConcurrentExposures)
	if err := (Decisions{r}).send(ctx); err != nil {
		return finished, errors.Join(eventsErr, err)
	}
	err := errors.Join(eventsErr, send(&r.merges, merges, r.sendMerges), send(&r.exposures, exposures, r.sendExposures))
	return finished, err
}

// sendEvents sends a batch in order. It returns how many leading events are finished (stored or dropped), and the error
// that blocks the next event. A rejected batch is halved until the invalid event is isolated.
func (r *Recorder) sendEvents(ctx context.Context, batch []entry) (int, error) {
	if len(batch) == 0 {
		return 0, nil
	}
	texts := make([]json.RawMessage, len(batch))
	for i, e := range batch {
		texts[i] = e.text
	}
	results, err := sendWithStampFallback(texts, func(events []json.RawMessage) ([]EventResult, error) { return r.postEvents(ctx, events) })
	switch {
	case err == nil:
		var lost []entry
		var cause RejectedError
		for i, result := range results {
			if result.Result == EventRejected {
				lost, cause.Events = append(lost, batch[i]), append(cause.Events, result)
			}
		}
		r.reportLostEvents(ctx, lost, &cause)
		return len(batch), nil
	case !r.isContentRejected(ctx, err):
		return 0, err
	case len(batch) == 1:
		r.reportLostEvents(ctx, batch, err)
		return 1, nil
	}
	half := len(batch) / 2
	if n, err := r.sendEvents(ctx, batch[:half]); err != nil {
		return n, err
	}
	n, err := r.sendEvents(ctx, batch[half:])
	return half + n, err
}

// postEvents sends a batch in one request and returns a result for each event. If the service rejects a time as being in
// the future, postEvents sends the batch again with sent_at, which lets the service correct the times.
func (r *Recorder) postEvents(ctx context.Context, batch []json.RawMessage) ([]EventResult, error) {
	var out wire.EventsResponse
	corrected, err := r.postTimes(ctx, "/v1/events", encodedEvents{batch}, &out)
	if err != nil {
		return nil, err
	}
	if len(out.Results) != len(batch) {
		return nil, fmt.Errorf("the response has %d results for %d events: the server is probably not xpd", len(out.Results), len(batch))
	}
	// Record has validated the times against the local clock, so a rejected time means that the local clock is ahead.
	hasFutureTime := func(e EventResult) bool { return strings.HasSuffix(e.Field, "].occurred_at") }
	if !corrected && slices.ContainsFunc(out.Results, hasFutureTime) {
		r.clockAhead.Store(true)
		return r.postEvents(ctx, batch)
	}
	return out.Results, nil
}

// sendExposures is like sendEvents for exposures, but sends each exposure in its own concurrent request. Exposures
// after the first retryable failure are sent again, even if they succeeded.
func (r *Recorder) sendExposures(ctx context.Context, batch []entry) (int, error) {
	requests, results, errs := make([]wire.ExposuresRequest, len(batch)), make([][]Exposure, len(batch)), make([]error, len(batch))
	var wg sync.WaitGroup
	for i, e := range batch {
		_ = json.Unmarshal(e.text, &requests[i]) // the service reports any missing field
		wg.Go(func() { results[i], errs[i] = r.postExposure(ctx, requests[i]) })
	}
	wg.Wait()
	for i, s := range requests {
		if errs[i] != nil {
			if !r.isContentRejected(ctx, errs[i]) {
				return i, errs[i]
			}
			r.reportLostExposures(ctx, s.Unit, s.Experiments, errs[i])
		}
		for _, x := range results[i] {
			switch {
			case x.Pending: // If the assignment never arrives, the unit needs another exposure.
				r.exposed.remove(exposureKey{s.Unit, x.Experiment})
			case x.ExposedAt == nil:
				r.reportLostExposures(ctx, s.Unit, []string{x.Experiment}, explainLostExposure(x))
			}
		}
	}
	return len(batch), nil
}

// explainLostExposure returns the possible causes of a result without an exposure time.
func explainLostExposure(x Exposure) error {
	if x.Result == experiment.ExposureUnknownExperiment {
		return fmt.Errorf("%s: no experiment has this key", x.Result)
	}
	return fmt.Errorf("%s: the unit has no assignment in this experiment: check the unit's type and ID; the unit may also have been erased, "+
		"a new run may have started, or an older node received the exposure before another process had stored the assignment", x.Result)
}

// postExposure sends one exposure request. Like postEvents, it repeats the request with sent_at if the time is rejected.
func (r *Recorder) postExposure(ctx context.Context, s wire.ExposuresRequest) ([]Exposure, error) {
	var out wire.ExposuresResponse
	corrected, err := r.postTimes(ctx, "/v1/exposures", s, &out)
	switch p, refused := errors.AsType[*Problem](err); {
	case refused && p.Field == "runs" && s.Runs != nil: // Older nodes and edges reject the field.
		s.Runs = nil
		return r.postExposure(ctx, s)
	case refused && p.Field == "exposed_at" && !corrected:
		r.clockAhead.Store(true)
		return r.postExposure(ctx, s)
	}
	if err == nil && len(out.Exposures) == 0 {
		err = errors.New("the response has no result for the exposure: the server is probably not xpd")
	}
	return out.Exposures, err
}

// postTimes is like post for a request that contains times. If this host's clock is wrong, it adds sent_at, with which the
// service corrects the times.
func (r *Recorder) postTimes(ctx context.Context, path string, in, out any) (corrected bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, recorderTimeout)
	defer cancel()
	if !r.c.clock.attempted.Load() { // the service accepts times in the past, so the clock must be checked beforehand
		if err := r.c.Ping(ctx); err != nil && ctx.Err() != nil {
			return false, err
		}
		r.c.clock.attempted.Store(true)
	}
	corrected = r.clockAhead.Load() || r.c.clock.isSkewed() && !r.sentAtRejected.Load()
	if corrected && !r.clockLogged.Swap(true) {
		r.o.Logger.WarnContext(ctx, "xpd: this host's clock is wrong, so the service corrects the times of its events; synchronize the clock")
	}
	return corrected, r.c.do(ctx, call{method: http.MethodPost, path: path, in: in, hedgeable: true, background: true, sentAt: corrected}, out)
}

func (r *Recorder) post(ctx context.Context, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, recorderTimeout)
	defer cancel()
	return r.c.do(ctx, call{method: http.MethodPost, path: path, in: in, hedgeable: true, background: true}, out)
}

// isContentRejected reports whether a request was refused because of its content, so that a retry cannot succeed.
// It may send a test request to rule out a misconfigured proxy, and it stops sending sent_at if the node rejects the field.
func (r *Recorder) isContentRejected(ctx context.Context, err error) bool {
	p, refused := errors.AsType[*Problem](err)
	switch {
	case !refused || !isBodyError(p.Status):
		return false
	case p.Field == "sent_at": // an older node rejects sent_at; without it, the events are accepted once their times are no longer in the future
		r.clockAhead.Store(false)
		r.sentAtRejected.Store(true)
		return false
	case p.Type != "":
		return true
	}
	// The response did not come from xpd, and a misconfigured proxy refuses every request. Test for that with an empty
	// event, which stores nothing.
	return r.post(ctx, "/v1/events", json.RawMessage(`{"events":[{}]}`), nil) == nil
}

// reportLostEvents counts and logs dropped events, and passes them to RecorderOptions.Lost.
func (r *Recorder) reportLostEvents(ctx context.Context, lost []entry, cause error) {
	if len(lost) == 0 {
		return
	}
	r.countLost(len(lost), cause)
	r.o.Logger.ErrorContext(ctx, "xpd: events were lost", "events", len(lost), "error", cause)
	if r.o.Lost != nil {
		events := make([]Event, len(lost))
		for i, e := range lost {
			_ = json.Unmarshal(e.text, &events[i]) // the text was encoded from an Event
		}
		r.o.Lost(events, cause)
	}
}

// reportLostExposures counts and logs dropped exposures, and passes them to RecorderOptions.LostExposure. It also removes
// them from the deduplication cache, so that Expose can queue them again.
func (r *Recorder) reportLostExposures(ctx context.Context, u Unit, experiments []string, cause error) {
	r.countLost(len(experiments), cause)
	r.o.Logger.WarnContext(ctx, "xpd: an exposure was lost", "experiments", experiments, "error", cause)
	for _, key := range experiments {
		r.exposed.remove(exposureKey{u, key})
		if r.o.LostExposure != nil {
			r.o.LostExposure(u, key, cause)
		}
	}
}

func (r *Recorder) countLost(lost int, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lost, r.lastLoss = r.lost+uint64(lost), cause //nolint:gosec // a count is not negative
}

// adoptOrphans queues the entries that exited Recorders left on disk, even beyond the queues' capacity.
func (r *Recorder) adoptOrphans() {
	for _, orphan := range r.spool.adoptOrphans() {
		r.mu.Lock()
		for _, q := range r.queues() {
			if n := orphan.counts[q.kind]; n > 0 {
				q.pushFile(orphan.file, 0, n)
			}
		}
		r.mu.Unlock()
	}
}

// shutDown closes the spool, and reports the queued entries that are not on disk as lost.
func (r *Recorder) shutDown(ctx context.Context, cause error) {
	r.flushing <- struct{}{}
	defer r.flushing.release()
	if r.spool != nil {
		r.spool.sync(true)
		defer r.spool.close()
	}
	onDisk := r.Waiting()
	for _, q := range r.queues() {
		r.mu.Lock()
		spans := q.spans
		q.spans, q.inMemory, q.abandoned = nil, 0, q.length()
		r.mu.Unlock()
		for _, s := range spans {
			if s.file == nil || s.file.damaged {
				onDisk -= s.count
				r.reportLostSpan(ctx, q.kind, s, cause)
			}
		}
	}
	if onDisk > 0 {
		r.o.Logger.WarnContext(ctx, "xpd: unsent entries remain in the spool directory until a process opens the directory again",
			"entries", onDisk, "directory", r.spool.dir)
	}
}

// reportLostSpan reports all entries of s as lost.
func (r *Recorder) reportLostSpan(ctx context.Context, kind string, s span, cause error) {
	lost, _ := s.read(kind, s.count, math.MaxInt) // unreadable entries are counted below
	r.reportUnreadable(ctx, s.count-len(lost), cause)
	switch kind {
	case kindEvent:
		r.reportLostEvents(ctx, lost, cause)
	case kindExposure:
		for _, e := range lost {
			var x wire.ExposuresRequest
			_ = json.Unmarshal(e.text, &x) // the text was encoded from this type
			r.reportLostExposures(ctx, x.Unit, x.Experiments, cause)
		}
	case kindMerge:
		r.reportLostMerges(ctx, len(lost), cause)
	default:
		Decisions{r}.reportLost(ctx, len(lost), cause)
	}
}

// reportUnreadable counts and logs n entries that could not be read back from a queue file.
func (r *Recorder) reportUnreadable(ctx context.Context, n int, cause error) {
	if n > 0 {
		r.countLost(n, cause)
		r.o.Logger.ErrorContext(ctx, "xpd: entries of a damaged queue file were lost", "entries", n, "error", cause)
	}
}
