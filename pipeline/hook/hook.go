// Package hook writes batches to a webhook: in signed requests of bounded size, one after the other.
// The last one of a batch has the place.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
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
	maxBytes = 500_000          // of the records of a request; half of what nginx takes unless it is told otherwise
	patience = 30 * time.Second // for an answer

	maxHalvings = 12 // which leave one record
)

// receivers has a *receiver for each sink that this process has opened.
var receivers sync.Map //nolint:gochecknoglobals // a writer ends with its first error, and this must not

// receiver is what has been learned of one. Without it, one that is too slow for a whole batch in
// one Write would get the same beginning for ever.
type receiver struct {
	mu        sync.Mutex
	halvings  int // of a request, as the receiver was too slow
	notBefore time.Time
	asked     error    // the answer that asked for that pause
	taken     int      // records of a batch that was broken off
	sum       [32]byte // of these, and its id
}

type writer struct {
	sink      pipeline.Sink
	hook      webhook.Hook
	transport *http.Transport
	receiver  *receiver
	limit     int // maxBytes, or less once the receiver has found that too much
}

// Open checks that the receiver takes a request without records.
func Open(ctx context.Context, s pipeline.Sink, keys pipeline.Keys) (pipeline.Writer, error) {
	if err := webhook.CheckURL(s.To); err != nil {
		return nil, fmt.Errorf("to: %w", err)
	}
	transport, err := remote.Transport(s.CA)
	if err != nil {
		return nil, err
	}
	known, _ := receivers.LoadOrStore(s.Name+" "+s.To, new(receiver))
	w := &writer{
		sink: s, transport: transport, receiver: known.(*receiver), limit: maxBytes,
		hook: webhook.Hook{URL: s.To, Secret: keys("secret"), Authorization: keys("authorization"), Transport: transport},
	}
	if err := w.post(ctx, fmt.Appendf(nil, `{"sink":%q,"records":[]}`, s.Name)); err != nil {
		transport.CloseIdleConnections()
		return nil, w.explain(err)
	}
	return w, nil
}

// encoded is a batch with its records in JSON, a comma after each.
type encoded struct {
	pipeline.Batch

	text   []byte
	starts []int // of each record in text, and of what would follow
}

func encode(b pipeline.Batch) (e encoded, err error) {
	e = encoded{Batch: b, text: make([]byte, 0, 450*len(b.Records)), starts: []int{0}} // as events are
	for _, r := range b.Records {
		if e.text, err = r.AppendJSON(e.text); err != nil {
			return e, err
		}
		e.text = append(e.text, ',')
		e.starts = append(e.starts, len(e.text))
	}
	return e, nil
}

// sum is that of the first n records. Those of a copy may differ when it comes again.
func (e encoded) sum(n int) [32]byte {
	return sha256.Sum256(append([]byte(e.ID), e.text[:e.starts[min(n, len(e.Records))]]...))
}

// end returns up to which record a request goes that begins with from. It has at least that one.
func (e encoded) end(from, limit int) int {
	to := min(from+1, len(e.Records))
	for to < len(e.Records) && e.starts[to+1]-e.starts[from] <= limit {
		to++
	}
	return to
}

func (e encoded) body(sink string, from, to int) []byte {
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
		to, begun := e.end(from, min(w.limit, w.receiver.limit())), time.Now()
		err := w.post(ctx, e.body(w.sink.Name, from, to))
		if ctx.Err() == nil {
			w.receiver.pace(err, time.Since(begun), e.starts[to]-e.starts[from], to < len(b.Records))
		}
		switch tooLarge := status(err) == http.StatusRequestEntityTooLarge; {
		case err == nil && to == len(b.Records):
			return nil
		case err == nil:
			from = to
		case tooLarge && to-from > 1:
			w.limit = (e.starts[to] - e.starts[from]) / 2
		case tooLarge && to > from:
			r := b.Records[from]
			err = fmt.Errorf("%w: let it take %s/%s, which has %d bytes", err, r.Table.Name, r.Key(), e.starts[to]-e.starts[from])
			fallthrough
		default:
			w.receiver.brokenOff(e, from)
			return w.explain(err)
		}
	}
}

func (r *receiver) limit() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maxBytes >> r.halvings
}

// pace halves requests after one of that size took too long, and doubles them after a full one was quick.
func (r *receiver) pace(err error, took time.Duration, size int, full bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case errors.Is(err, webhook.ErrTimeout), status(err) == http.StatusGatewayTimeout:
		for r.halvings < maxHalvings && maxBytes>>r.halvings > size/2 {
			r.halvings++
		}
	case err == nil && full && took < time.Second:
		r.halvings = max(0, r.halvings-1)
	}
}

// resume returns how many records of e the receiver has taken in an earlier try.
func (r *receiver) resume(e encoded) (taken int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if taken, r.taken = r.taken, 0; taken == 0 || r.sum != e.sum(taken) {
		return 0
	}
	return taken
}

func (r *receiver) brokenOff(e encoded, taken int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.taken, r.sum = taken, e.sum(taken)
}

// wait sits out a pause that the receiver has asked for, or returns that answer if ctx does not last.
func (r *receiver) wait(ctx context.Context) error {
	r.mu.Lock()
	until, asked := r.notBefore, r.asked
	r.mu.Unlock()
	if !time.Now().Before(until) {
		return nil
	}
	if end, ok := ctx.Deadline(); ok && end.Before(until) {
		return asked
	}
	select {
	case <-time.After(time.Until(until)):
		return nil
	case <-ctx.Done():
		return asked
	}
}

// post sends a body, and again as often as the receiver asks for that. Its id is its checksum, so a
// receiver that drops an id it knows loses nothing, however a batch is cut the second time.
func (w *writer) post(ctx context.Context, body []byte) error {
	sum := sha256.Sum256(body)
	for {
		if err := w.receiver.wait(ctx); err != nil {
			return err
		}
		once, cancel := context.WithTimeout(ctx, patience)
		err := w.hook.Post(once, fmt.Sprintf("msg_%x", sum[:16]), body)
		cancel()
		refused, ok := errors.AsType[*webhook.RefusedError](err)
		if !ok || refused.RetryAfter == 0 || refused.Status != http.StatusTooManyRequests && refused.Status != http.StatusServiceUnavailable {
			return err
		}
		w.receiver.mu.Lock()
		w.receiver.notBefore, w.receiver.asked = time.Now().Add(refused.RetryAfter), fmt.Errorf("%w, and asks for a pause of %s", err, refused.RetryAfter)
		w.receiver.mu.Unlock()
	}
}

// status is 0 unless err is an answer.
func status(err error) int {
	if refused, ok := errors.AsType[*webhook.RefusedError](err); ok {
		return refused.Status
	}
	return 0
}

func (w *writer) explain(err error) error {
	switch status(err) {
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%w: write what it wants into each host's file of keys, as %s to sign with, or as %s for that header",
			err, w.sink.KeyName("secret"), w.sink.KeyName("authorization"))
	case http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusGone:
		return fmt.Errorf("%w: name an address that takes a POST", err)
	case http.StatusBadRequest, http.StatusUnprocessableEntity:
		return fmt.Errorf("%w: it must take requests without records too; if it checks signatures, %s must be its secret", err, w.sink.KeyName("secret"))
	}
	return remote.Advise(err)
}

func (w *writer) Close() error {
	w.transport.CloseIdleConnections()
	return nil
}
