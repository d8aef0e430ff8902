package pgstore

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/dbtrace"
)

// maxFlush limits the units or events in one transaction.
const maxFlush = 1000

var errStopped = errors.New("the store has stopped")

// group is an adaptive group commit. Requests wait in a queue. One goroutine takes all waiting requests, up to
// maxFlush, and responds to each after flush has returned. Two flushing goroutines were slower at every load, because
// the flushes got smaller but not faster.
type group[Q, A any] struct {
	// flush returns one result per request, in order. An error fails all requests.
	flush   func(ctx context.Context, qs []Q) ([]A, error)
	limit   int64 // the maximum total cost of queued requests
	now     func() time.Time
	metrics groupMetrics

	queue   chan *queuedRequest[Q, A]
	pending atomic.Int64 // the total cost of queued requests
	stopped chan struct{}

	// These fields are for monitoring only.
	active   atomic.Int64 // requests that are queued or being flushed
	flushing atomic.Int64 // requests in the current flush
	errand   dbtrace.Errand
}

// queuedRequest is one request in the queue.
type queuedRequest[Q, A any] struct {
	request  Q
	cost     int64 // its number of units or events, at least 1
	since    time.Time
	canceled <-chan struct{}     // closed when the caller stops waiting
	answer   chan flushResult[A] // buffered, so that the flusher never blocks
	watch    *dbtrace.Stopwatch
}

type flushResult[A any] struct {
	value A
	err   error
}

// newGroup returns a group commit with the given name. Every request costs at least 1, so a queue with limit entries
// never blocks a sender that is within the limit.
func newGroup[Q, A any](s *Store, name string, limit int64, flush func(context.Context, []Q) ([]A, error)) *group[Q, A] {
	return &group[Q, A]{
		flush:   flush,
		limit:   limit,
		now:     s.now,
		metrics: s.metrics.group(name),
		queue:   make(chan *queuedRequest[Q, A], limit),
		stopped: make(chan struct{}),
		errand:  dbtrace.Errand{Name: "the " + name + " queue"},
	}
}

// submit queues a request and returns its result once that is durable. It returns experiment.ErrOverloaded immediately
// if the queue is full.
func (g *group[Q, A]) submit(ctx context.Context, request Q, cost int) (A, error) {
	var none A
	w := &queuedRequest[Q, A]{
		request: request, cost: int64(cost), since: g.now(), canceled: ctx.Done(), answer: make(chan flushResult[A], 1),
		watch: dbtrace.StopwatchOf(ctx),
	}
	if g.pending.Add(w.cost) > g.limit {
		g.pending.Add(-w.cost)
		g.metrics.overloaded.Inc()
		return none, experiment.ErrOverloaded
	}
	g.active.Add(1)
	defer g.active.Add(-1)
	g.queue <- w
	select {
	case a := <-w.answer:
		return a.value, a.err
	case <-ctx.Done():
		return none, ctx.Err()
	case <-g.stopped:
		return none, errStopped
	}
}

// run flushes until ctx ends.
func (g *group[Q, A]) run(ctx context.Context) error {
	defer close(g.stopped)
	ctx = dbtrace.With(ctx, &g.errand)
	for {
		select {
		case <-ctx.Done():
			return nil
		case first := <-g.queue:
			g.flushBatch(ctx, g.collectBatch(first))
		}
	}
}

// collectBatch returns first and the requests queued behind it, up to maxFlush. The last request may exceed maxFlush,
// because it cannot be put back into the queue.
func (g *group[Q, A]) collectBatch(first *queuedRequest[Q, A]) []*queuedRequest[Q, A] {
	batch := []*queuedRequest[Q, A]{first}
	size := first.cost
	for size < maxFlush {
		select {
		case w := <-g.queue:
			batch = append(batch, w)
			size += w.cost
		default:
			return batch
		}
	}
	return batch
}

// flushBatch flushes the requests whose callers are still waiting.
func (g *group[Q, A]) flushBatch(ctx context.Context, batch []*queuedRequest[Q, A]) {
	start := g.now()
	live, requests, size := batch[:0], make([]Q, 0, len(batch)), int64(0)
	for _, w := range batch {
		g.pending.Add(-w.cost)
		select {
		case <-w.canceled:
			continue
		default:
		}
		g.metrics.wait.Observe(start.Sub(w.since).Seconds())
		live = append(live, w)
		requests = append(requests, w.request)
		size += w.cost
	}
	if len(live) == 0 {
		return
	}
	g.flushing.Store(int64(len(live)))
	answers, err := g.flush(ctx, requests)
	g.flushing.Store(0)
	g.metrics.size.Observe(float64(size))
	end := g.now()
	g.metrics.duration.Observe(end.Sub(start).Seconds())
	for i, w := range live {
		w.watch.Add(dbtrace.Trip{Queued: w.since, Taken: start, Connected: g.errand.Connected(start), Ended: end})
		if err != nil {
			w.answer <- flushResult[A]{err: err}
			continue
		}
		w.answer <- flushResult[A]{value: answers[i]}
	}
}
