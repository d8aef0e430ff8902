package pgstore

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/dbtrace"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/writehealth"
)

// maxFlush limits the number of units or events in one transaction.
const maxFlush = 1000

var errStopped = errors.New("the experiment store has stopped")

// group is an adaptive group commit for requests of type Q with results of type A. Requests wait in a queue. One goroutine
// takes all waiting requests, up to a total cost of maxFlush, and responds to each after flush has returned. The cost of
// a request is its number of units or events. A second flushing goroutine would be slower at every load, because the
// flushes get smaller but not faster.
type group[Q, A any] struct {
	// flush returns one result per request, in order. An error fails all requests.
	flush   func(ctx context.Context, qs []Q) ([]A, error)
	limit   int64 // the maximum total cost of queued requests
	now     func() time.Time
	metrics groupMetrics
	breaker *breaker

	queue   chan *queuedRequest[Q, A]
	pending atomic.Int64 // the total cost of queued requests
	stopped chan struct{}

	// These fields are for monitoring only.
	active   atomic.Int64 // requests that are queued or being flushed
	flushing atomic.Int64 // requests in the current flush
	span     dbtrace.Span // traces the database work of the current flush
	health   writehealth.Tracker
}

// queuedRequest is one request in the queue.
type queuedRequest[Q, A any] struct {
	request   Q
	cost      int64               // its number of units or events, at least 1
	queuedAt  time.Time           // when the request was queued
	canceled  <-chan struct{}     // closed when the caller stops waiting
	blocked   <-chan struct{}     // closed when the breaker trips, which also ends the caller's wait
	result    chan flushResult[A] // buffered, so that the flusher never blocks
	stopwatch *dbtrace.Stopwatch  // records the latency breakdown of the request; may be nil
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
		breaker: newBreaker(s.maxBlocked),
		queue:   make(chan *queuedRequest[Q, A], limit),
		stopped: make(chan struct{}),
		span:    dbtrace.Span{Name: "the " + name + " queue"},
	}
}

// submit queues a request and returns its result once that is durable. cost is the request's number of units or events.
// submit returns experiment.ErrOverloaded immediately if the queue is full, and a blockedError if the breaker is tripped.
func (g *group[Q, A]) submit(ctx context.Context, request Q, cost int) (A, error) {
	result, err := g.enqueueAndWait(ctx, request, cost)
	if err != nil {
		g.health.RecordFailure(g.now(), err)
	}
	return result, err
}

func (g *group[Q, A]) enqueueAndWait(ctx context.Context, request Q, cost int) (A, error) {
	var zero A
	w := &queuedRequest[Q, A]{
		request: request, cost: int64(cost), queuedAt: g.now(), canceled: ctx.Done(), result: make(chan flushResult[A], 1),
		blocked: g.breaker.signal(), stopwatch: dbtrace.StopwatchOf(ctx),
	}
	if isClosed(w.blocked) {
		return zero, blockedError{}
	}
	if g.pending.Add(w.cost) > g.limit {
		g.pending.Add(-w.cost)
		g.metrics.overloaded.Inc()
		return zero, experiment.ErrOverloaded
	}
	g.active.Add(1)
	defer g.active.Add(-1)
	g.queue <- w
	select {
	case a := <-w.result:
		return a.value, a.err
	case <-ctx.Done():
		return zero, ctx.Err()
	case <-w.blocked:
		return zero, blockedError{}
	case <-g.stopped:
		return zero, errStopped
	}
}

// run flushes until ctx ends.
func (g *group[Q, A]) run(ctx context.Context) error {
	defer close(g.stopped)
	ctx = dbtrace.WithSpan(ctx, &g.span)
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
	waiting, requests, size := batch[:0], make([]Q, 0, len(batch)), int64(0)
	for _, w := range batch {
		g.pending.Add(-w.cost)
		if isClosed(w.canceled) || isClosed(w.blocked) {
			continue
		}
		g.metrics.wait.Observe(start.Sub(w.queuedAt).Seconds())
		waiting = append(waiting, w)
		requests = append(requests, w.request)
		size += w.cost
	}
	if len(waiting) == 0 {
		return
	}
	g.flushing.Store(int64(len(waiting)))
	var results []A
	var err error
	g.breaker.watch(func() {
		err = panics.Catch(ctx, g.span.Name, func() (err error) {
			results, err = g.flush(ctx, requests)
			return err
		})
	})
	g.flushing.Store(0)
	if err == nil {
		g.health.RecordSuccess() // This also ends the streak after an outage that no caller has waited out.
	}
	g.metrics.size.Observe(float64(size))
	end := g.now()
	g.metrics.duration.Observe(end.Sub(start).Seconds())
	for i, w := range waiting {
		w.stopwatch.Add(dbtrace.Trip{Queued: w.queuedAt, Dequeued: start, Connected: g.span.ConnectedAt(start), Ended: end})
		if err != nil {
			w.result <- flushResult[A]{err: err}
			continue
		}
		w.result <- flushResult[A]{value: results[i]}
	}
}
