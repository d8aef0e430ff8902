// Package hook implements the webhook sink. It sends each batch as a sequence of signed requests of bounded size. The
// last request of a batch includes the batch's offset in the export stream.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package hook

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/remote"
	"github.com/xpd-platform/xpd/internal/webhook"
	"github.com/xpd-platform/xpd/pipeline"
)

const (
	maxBytes       = 500_000          // bytes of records per request; half of nginx's default body limit
	requestTimeout = 30 * time.Second // per request

	maxHalvings = 12 // reduces a request to a single record
)

// receivers holds a *receiverState for each sink that this process has opened.
var receivers sync.Map //nolint:gochecknoglobals // this state must outlive a writer, which is closed after its first error

// receiverState is the delivery state of one webhook, which persists across writers. Without it, a receiver that is too
// slow for a whole batch in one Write would get the start of that batch forever.
type receiverState struct {
	mu        sync.Mutex
	halvings  int       // how often the request size was halved because the receiver was too slow
	notBefore time.Time // the end of a pause that the receiver requested with Retry-After
	pauseErr  error     // the response that requested a pause until notBefore
	delivered int       // number of delivered records of an interrupted batch
	checksum  [32]byte  // checksum of those records and the batch ID
}

type writer struct {
	sink      pipeline.Sink
	hook      webhook.Hook
	transport *http.Transport
	receiver  *receiverState
	limit     int // maxBytes, or less after the receiver has rejected a request as too large
}

// Open verifies that the receiver accepts a request without records.
func Open(ctx context.Context, s pipeline.Sink, keys pipeline.Keys) (pipeline.Writer, error) {
	if err := webhook.CheckURL(s.To); err != nil {
		return nil, fmt.Errorf("to: %w", err)
	}
	transport, err := remote.Transport(s.CA)
	if err != nil {
		return nil, err
	}
	state, _ := receivers.LoadOrStore(s.Name+" "+s.To, new(receiverState))
	w := &writer{
		sink: s, transport: transport, receiver: state.(*receiverState), limit: maxBytes,
		hook: webhook.Hook{URL: s.To, Secret: keys("secret"), Authorization: keys("authorization"), Transport: transport},
	}
	if err := w.post(ctx, fmt.Appendf(nil, `{"sink":%q,"records":[]}`, s.Name)); err != nil {
		transport.CloseIdleConnections()
		return nil, w.explainError(err)
	}
	return w, nil
}

// Warning reports a signing secret that receivers are likely to misread, for pipeline.ReadWarning.
func (w *writer) Warning() string {
	return webhook.WarnAboutSecret(w.sink.KeyName("secret"), w.hook.Secret)
}

// encodedBatch is a batch with its records encoded as JSON, each followed by a comma.
type encodedBatch struct {
	pipeline.Batch

	text   []byte
	starts []int // the index in text of each record, and of the end of text
}

func encode(b pipeline.Batch) (e encodedBatch, err error) {
	e = encodedBatch{Batch: b, text: make([]byte, 0, 450*len(b.Records)), starts: []int{0}} // 450 bytes is the typical size of an event
	for _, r := range b.Records {
		if e.text, err = r.AppendJSON(e.text); err != nil {
			return e, err
		}
		e.text = append(e.text, ',')
		e.starts = append(e.starts, len(e.text))
	}
	return e, nil
}

// checksum hashes the batch ID and the first n records. resume compares checksums, so that it skips the delivered records
// only if the retried batch has the same ID and starts with exactly those records.
func (e encodedBatch) checksum(n int) [32]byte {
	return sha256.Sum256(append([]byte(e.ID), e.text[:e.starts[min(n, len(e.Records))]]...))
}

// chunkEnd returns the index after the last record of a request that starts at record from and has at most limit bytes.
// A request always includes the record from, even if it is larger.
func (e encodedBatch) chunkEnd(from, limit int) int {
	to := min(from+1, len(e.Records))
	for to < len(e.Records) && e.starts[to+1]-e.starts[from] <= limit {
		to++
	}
	return to
}

// body returns the request body for the records from index from up to, but not including, index to. The batch's last request
// also has the offset ("place") and whether the backfill is complete ("whole").
func (e encodedBatch) body(sink string, from, to int) []byte {
	body := fmt.Appendf(nil, `{"sink":%q,"batch":%q,"records":[`, sink, e.ID)
	body = append(append(body, e.text[e.starts[from]:max(e.starts[from], e.starts[to]-1)]...), ']')
	if to == len(e.Records) {
		body = fmt.Appendf(body, `,"place":{"generation":%d,"position":%d,"whole":%t}`, e.Through.Generation, e.Through.Position, e.Whole)
	}
	return append(body, '}')
}

func (w *writer) Write(ctx context.Context, b pipeline.Batch) error {
	e, err := encode(b)
	if err != nil {
		return err
	}
	for from := w.receiver.resume(e); ; {
		to, started := e.chunkEnd(from, min(w.limit, w.receiver.limit())), time.Now()
		err := w.post(ctx, e.body(w.sink.Name, from, to))
		if ctx.Err() == nil {
			w.receiver.adjustSize(err, time.Since(started), e.starts[to]-e.starts[from], to < len(b.Records))
		}
		switch tooLarge := statusCode(err) == http.StatusRequestEntityTooLarge; {
		case err == nil && to == len(b.Records):
			return nil
		case err == nil:
			from = to
		case tooLarge && to-from > 1:
			w.limit = (e.starts[to] - e.starts[from]) / 2
		case tooLarge && to > from:
			r := b.Records[from]
			err = fmt.Errorf("%w: raise the receiver's size limit to accept the record %s/%s, which has %d bytes", err, r.Table.Name, r.Key(), e.starts[to]-e.starts[from])
			fallthrough
		default:
			w.receiver.saveProgress(e, from)
			return w.explainError(err)
		}
	}
}

// limit returns how many bytes of records a request may have at the receiver's current speed.
func (r *receiverState) limit() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maxBytes >> r.halvings
}

// adjustSize halves the request size after a timeout, and doubles it after a full request succeeded quickly. size is the
// request's size in bytes, and full is true if the size limit kept further records out of the request.
func (r *receiverState) adjustSize(err error, took time.Duration, size int, full bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case errors.Is(err, webhook.ErrTimeout), statusCode(err) == http.StatusGatewayTimeout:
		for r.halvings < maxHalvings && maxBytes>>r.halvings > size/2 {
			r.halvings++
		}
	case err == nil && full && took < time.Second:
		r.halvings = max(0, r.halvings-1)
	}
}

// resume returns how many records of e the receiver accepted in an earlier attempt, and clears the saved progress.
func (r *receiverState) resume(e encodedBatch) (delivered int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if delivered, r.delivered = r.delivered, 0; delivered == 0 || r.checksum != e.checksum(delivered) {
		return 0
	}
	return delivered
}

// saveProgress remembers for resume that the receiver has accepted the first delivered records of e.
func (r *receiverState) saveProgress(e encodedBatch, delivered int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.delivered, r.checksum = delivered, e.checksum(delivered)
}

// wait waits for the end of a pause that the receiver requested. If ctx ends before the pause does, wait returns the
// response that requested the pause.
func (r *receiverState) wait(ctx context.Context) error {
	r.mu.Lock()
	until, pauseErr := r.notBefore, r.pauseErr
	r.mu.Unlock()
	if !time.Now().Before(until) {
		return nil
	}
	if end, ok := ctx.Deadline(); ok && end.Before(until) {
		return pauseErr
	}
	select {
	case <-time.After(time.Until(until)):
		return nil
	case <-ctx.Done():
		return pauseErr
	}
}

// post sends a body, and retries for as long as the receiver responds with Retry-After. The message ID is the body's
// checksum, so a receiver that drops known IDs loses nothing, even if a redelivered batch is split differently.
func (w *writer) post(ctx context.Context, body []byte) error {
	sum := sha256.Sum256(body)
	for {
		if err := w.receiver.wait(ctx); err != nil {
			return err
		}
		attemptCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		err := w.hook.Post(attemptCtx, fmt.Sprintf("msg_%x", sum[:16]), body)
		cancel()
		refused, ok := errors.AsType[*webhook.RefusedError](err)
		if !ok || refused.RetryAfter == 0 || refused.Status != http.StatusTooManyRequests && refused.Status != http.StatusServiceUnavailable {
			return err
		}
		w.receiver.mu.Lock()
		w.receiver.notBefore, w.receiver.pauseErr = time.Now().Add(refused.RetryAfter), fmt.Errorf("%w, with Retry-After %s", err, refused.RetryAfter)
		w.receiver.mu.Unlock()
	}
}

// statusCode returns the HTTP status code in err, or 0 if err is not an HTTP response.
func statusCode(err error) int {
	if refused, ok := errors.AsType[*webhook.RefusedError](err); ok {
		return refused.Status
	}
	return 0
}

// explainError adds advice to an error of the receiver.
func (w *writer) explainError(err error) error {
	switch statusCode(err) {
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%w: put the receiver's credentials in each host's credentials file, as %s (the signing secret) or %s (the Authorization header)",
			err, w.sink.KeyName("secret"), w.sink.KeyName("authorization"))
	case http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusGone:
		return fmt.Errorf("%w: use a URL that accepts POST requests", err)
	case http.StatusBadRequest, http.StatusUnprocessableEntity:
		return fmt.Errorf("%w: the receiver must also accept requests without records; if the receiver verifies signatures, %s must be its signing secret",
			err, w.sink.KeyName("secret"))
	}
	return remote.Advise(err)
}

func (w *writer) Close() error {
	w.transport.CloseIdleConnections()
	return nil
}
