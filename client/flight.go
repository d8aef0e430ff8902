package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"
)

const (
	minWait = 20 * time.Millisecond // after the first round in which every node failed
	maxWait = time.Second           // also the most that a Retry-After is given

	hedgeAfter  = 100 * time.Millisecond // an answer takes a few
	hedgeMore   = time.Second            // before a third node is asked too
	hedgeRetry  = 20 * time.Millisecond  // where maxHedges are under way
	maxHedges   = 64                     // of a Client: what a cluster that is slow as a whole gets on top
	hedgePerKiB = time.Millisecond       // of a request: large ones take longer

	lanes     = 3           // attempts that a page's call may have under way at the only address
	dropEvery = time.Second // at most, idle connections are closed

	usualTime = 20 * time.Second // of an attempt: the service answers within its --timeout, of 15 s
	slowTime  = 45 * time.Second // of a report or an import, to which the service gives 40 s

	watchEvery = time.Second     // how often a node that has not answered is asked if it is there
	watchTime  = 2 * time.Second // that it has to say so
)

// flight is a call under way.
//
// A node that hangs looks like one that waits for a new primary. So no attempt is given up
// because it takes long: another node is asked besides, if the call may be under way twice.
// If not, the node is asked whether it is there at all.
//
// A single address may be a load balancer's, with another node behind another connection. So it
// stands for several nodes: node n has the URL n modulo their number.
type flight struct {
	c          *Client
	q          call
	body       []byte
	hedgeDelay time.Duration // before a second node is asked
	width      int           // how many nodes there are

	round    []int             // the nodes that this round has yet to ask
	asked    map[int]time.Time // those that have not answered yet, and since when
	outcomes chan outcome
	next     *time.Timer // when another node is asked
	tries    int

	wait              time.Duration // after a round in which every node failed
	held              time.Duration // the longest Retry-After of this round
	unreachableInARow int           // how many nodes in a row cannot be talked to at all
	last              error
}

type outcome struct {
	node   int
	answer []byte
	err    error
}

// try sends the call to nodes until one has carried it out or refused it for good, and
// waits after each round in which all of them failed.
func (c *Client) try(ctx context.Context, q call, body []byte) ([]byte, error) {
	attempts, cancel := context.WithCancel(ctx)
	defer cancel() // those that are still under way
	width := len(c.urls)
	if width == 1 && q.races && c.races(q) {
		width = lanes
	}
	f := &flight{
		c: c, q: q, body: body, width: width, hedgeDelay: c.hedgeDelay(ctx, len(body)), wait: minWait,
		asked: make(map[int]time.Time, 2), outcomes: make(chan outcome, width), next: time.NewTimer(0),
	}
	defer f.next.Stop()
	f.ask(attempts)
	for {
		select {
		case <-f.next.C:
			f.ask(attempts)
		case o := <-f.outcomes:
			if ctx.Err() != nil {
				f.outcomes <- o
				return f.end(ctx)
			}
			if f.over(o) {
				return o.answer, o.err
			}
			tellWaiting(ctx, o.err)
			f.retry(attempts)
		case <-ctx.Done():
			return f.end(ctx)
		}
	}
}

// hedgeDelay returns how long one node may take before a second one is asked: less where
// the caller has little time.
func (c *Client) hedgeDelay(ctx context.Context, size int) time.Duration {
	d := c.hedgeAfter + time.Duration(size>>10)*hedgePerKiB
	if end, bounded := ctx.Deadline(); bounded {
		d = min(d, time.Until(end)/3)
	}
	return d
}

// ask sends the call to the next node that does not have it, and sets when the one after is asked.
func (f *flight) ask(ctx context.Context) {
	if len(f.round) == 0 {
		f.round = f.order()
	}
	f.round = slices.DeleteFunc(f.round, func(node int) bool { return !f.asked[node].IsZero() })
	if len(f.round) == 0 {
		return
	}
	hedge := len(f.asked) > 0
	if hedge && !f.c.hedges.take() {
		f.next.Reset(spread(hedgeRetry))
		return
	}
	node := f.round[0]
	f.round = f.round[1:]
	url := f.url(node)
	for other := range f.asked {
		if f.url(other) == url {
			f.c.dropIdle()
		}
	}
	f.asked[node] = time.Now()
	if f.tries++; f.tries > 1 {
		f.c.retries.Add(1)
	}
	go func() {
		answer, err := f.c.attempt(ctx, url, f.q, f.body)
		if hedge {
			f.c.hedges.release()
		}
		f.outcomes <- outcome{node, answer, err} // has room for every node
	}()
	switch {
	case !f.c.races(f.q) || len(f.asked) == f.width:
		f.next.Stop()
	case hedge:
		f.next.Reset(max(f.hedgeDelay, hedgeMore))
	default:
		f.next.Reset(f.hedgeDelay)
	}
}

// order returns the nodes of a new round.
func (f *flight) order() []int {
	if f.width == len(f.c.urls) {
		return f.c.nodes.order(time.Now())
	}
	for node := range f.width {
		if f.asked[node].IsZero() {
			return []int{node}
		}
	}
	return nil
}

func (f *flight) url(node int) string { return f.c.urls[node%len(f.c.urls)] }

// dropIdle has the next request take a new connection: where one hangs, those beside it in the
// pool are likely to lead to the same host.
func (c *Client) dropIdle() {
	now, last := time.Now().UnixNano(), c.dropped.Load()
	if time.Duration(now-last).Abs() >= dropEvery && c.dropped.CompareAndSwap(last, now) {
		c.http.CloseIdleConnections()
	}
}

// over reports whether the call ends with o. It remembers how the nodes did.
func (f *flight) over(o outcome) bool {
	now := time.Now()
	delete(f.asked, o.node)
	if f.q.settled(o.err) {
		f.markSlow(now)
		f.c.nodes.answered(o.node%len(f.c.urls), now)
		return true
	}
	f.c.nodes.markFailed(o.node%len(f.c.urls), now)
	f.last = o.err
	if p, refused := errors.AsType[*Problem](o.err); refused {
		f.held = max(f.held, p.retryAfter)
	}
	if f.unreachableInARow++; !isBarred(o.err) {
		f.unreachableInARow = 0
	}
	if f.unreachableInARow < len(f.c.urls) {
		return false
	}
	f.c.failed.Add(1)
	return true
}

// settled reports whether a call was carried out, or refused as every node would.
func (q call) settled(err error) bool {
	p, refused := errors.AsType[*Problem](err)
	switch {
	case !refused:
		return err == nil
	case q.patient: // even a token may be known to the next node, or in a moment
		return aboutTheBody(p.Status) || p.Type == ProblemForbidden
	case q.races && p.Type == "": // a load balancer speaks of one of its hosts
		return p.Status < http.StatusInternalServerError && p.Status != http.StatusRequestTimeout && p.Status != http.StatusTooManyRequests
	}
	return p.Status != http.StatusBadGateway && p.Status != http.StatusServiceUnavailable
}

// aboutTheBody reports whether a request with another body might not get this status.
func aboutTheBody(status int) bool {
	return status == http.StatusBadRequest || status == http.StatusRequestEntityTooLarge || status == http.StatusUnprocessableEntity
}

// retry follows a failure: with the next node at once, or with all after a pause.
func (f *flight) retry(ctx context.Context) {
	if len(f.round) > 0 {
		f.ask(ctx)
		return
	}
	f.next.Reset(spread(min(maxWait, max(f.held, f.wait))))
	f.wait, f.held = min(maxWait, 2*f.wait), 0
}

// markSlow makes calls begin with other nodes than those that have not answered.
func (f *flight) markSlow(now time.Time) {
	for node, since := range f.asked {
		if now.Sub(since) >= f.hedgeDelay {
			f.c.nodes.markFailed(node%len(f.c.urls), now)
		}
	}
}

// end is that of a call whose context has ended, and every attempt with it.
func (f *flight) end(ctx context.Context) ([]byte, error) {
	f.markSlow(time.Now())
	var silent []string
	for range len(f.asked) {
		o := <-f.outcomes
		if f.q.settled(o.err) {
			return o.answer, o.err
		}
		if errors.Is(o.err, ctx.Err()) {
			silent = append(silent, f.url(o.node))
		} else {
			f.last = o.err
		}
	}
	f.c.failed.Add(1)
	slices.Sort(silent)
	err := fmt.Errorf("%w before an answer of %s", ctx.Err(), strings.Join(slices.Compact(silent), ", "))
	if f.last != nil {
		err = fmt.Errorf("%w; last: %w", ctx.Err(), f.last)
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = lateError{err}
	}
	return nil, err
}

// races reports whether q may be under way at two nodes.
func (c *Client) races(q call) bool {
	return c.hedgeAfter > 0 && !q.slow && (q.method == http.MethodGet || q.races)
}

// attempt asks one node, for as long as the service may take. If no other is asked
// meanwhile, it ends when the node does not even say that it is there.
func (c *Client) attempt(ctx context.Context, base string, q call, body []byte) ([]byte, error) {
	limit := usualTime
	if q.slow {
		limit = slowTime
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, &silentError{base, nil})
	defer cancel()
	// A service whose calls race has few that do not. From all of them, a question each second
	// would be too much for nodes that let thousands wait.
	if c.hedgeAfter > 0 && !c.races(q) {
		go c.watch(ctx, base, end)
	}
	answer, err := c.send(ctx, base, q, body)
	if silent, ok := errors.AsType[*silentError](context.Cause(ctx)); ok && err != nil {
		if len(c.urls) == 1 {
			c.dropIdle()
		}
		return nil, silent
	}
	return answer, err
}

// watch ends an attempt whose node has stopped to answer anything.
func (c *Client) watch(ctx context.Context, base string, end context.CancelCauseFunc) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if err := c.probe(ctx, base); err != nil {
				end(err)
				return
			}
		}
	}
}

// probe returns nil if a node answers at all, whatever it says.
func (c *Client) probe(ctx context.Context, base string) error {
	ctx, cancel := context.WithTimeout(ctx, watchTime)
	defer cancel()
	_, err := c.send(ctx, base, call{method: http.MethodGet, path: "/healthz"}, nil)
	if _, answered := errors.AsType[*Problem](err); err == nil || answered {
		return nil
	}
	if isBarred(err) {
		return err
	}
	if ctx.Err() != nil {
		err = nil
	}
	return &silentError{base, err}
}

// silentError says that a node does not answer anything.
type silentError struct {
	url string
	err error // nil: it lets callers wait
}

func (e *silentError) Error() string {
	if e.err != nil {
		return e.err.Error()
	}
	return e.url + " does not answer"
}

func (e *silentError) Unwrap() error { return e.err }

// spread returns d, give or take an eighth so that clients spread.
func spread(d time.Duration) time.Duration {
	width := d/4 + 1
	return d - width/2 + rand.N(width) //nolint:gosec // spreading needs no secrecy
}

// pause waits for about d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(spread(d))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// places bounds what is under way.
type places chan struct{}

func (p places) take() bool {
	select {
	case p <- struct{}{}:
		return true
	default:
		return false
	}
}

func (p places) release() { <-p }
