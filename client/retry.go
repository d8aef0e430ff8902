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

	"github.com/xpd-platform/xpd/internal/backoff"
)

const (
	minBackoff = 20 * time.Millisecond // backoff after the first round in which every node failed
	maxBackoff = time.Second           // also caps Retry-After

	defaultHedgeDelay = 100 * time.Millisecond // wait before hedging: also sending the call to a second node
	laterHedgeDelay   = time.Second            // delay before a third or later node is tried
	hedgeRetry        = 20 * time.Millisecond  // wait before trying to hedge again while maxHedges hedged attempts are in flight
	maxHedges         = 64                     // per Client; limits the extra load on a slow cluster
	hedgePerKiB       = time.Millisecond       // extra hedge delay per KiB of the request body, because large requests take longer

	virtualNodes      = 3           // concurrent attempts of a hedgeable call if there is only one URL
	maxRepeats        = 2           // how often the only URL gets a failed hedgeable call again without a backoff
	closeIdleInterval = time.Second // minimum time between closing idle connections

	attemptTimeout     = 20 * time.Second // per attempt; above the service's --timeout of 15 s
	slowAttemptTimeout = 45 * time.Second // for reports and imports, which the service limits to 40 s

	probeInterval = time.Second     // between health checks of a node that has not responded
	probeTimeout  = 2 * time.Second // timeout of a health check
)

// retrier tracks the attempts of one call. It tries the nodes in rounds, with a backoff between rounds.
//
// A hung node looks the same as a node that is waiting for a new primary, so a slow attempt is not canceled before its
// timeout. If the call can be hedged, it is also sent to another node, and the first response wins. Otherwise, health
// checks detect whether the node is still alive.
//
// A single URL may belong to a load balancer, where another connection can reach another node. Such a URL therefore
// counts as several virtual nodes. Node n uses URL number n modulo the number of URLs. For the same reason, that URL gets
// a failed call again at once, whatever Retry-After says.
type retrier struct {
	c          *Client
	q          call
	body       []byte
	hedgeDelay time.Duration // delay before a second node is tried
	nodeCount  int           // number of nodes, including virtual nodes

	round   []int             // the nodes that this round has not tried yet
	pending map[int]time.Time // the start time of each attempt in flight, by node
	results chan attemptResult
	next    *time.Timer // fires when the next node should be tried
	tries   int         // the number of attempts started so far
	repeats int         // the number of attempts that followed a failure at the only URL without a backoff

	delay               time.Duration // delay after a round in which every node failed
	retryAfter          time.Duration // the longest Retry-After of this round
	misconfiguredInARow int           // consecutive attempts that ended in a *BarredError (a TLS or URL misconfiguration)
	lastErr             error
}

// attemptResult is the response body or the error of one attempt.
type attemptResult struct {
	node int
	body []byte
	err  error
}

// sendWithRetries sends the call to the nodes until a node completes it or refuses it permanently. It backs off after each round in
// which every node failed.
func (c *Client) sendWithRetries(ctx context.Context, q call, body []byte) ([]byte, error) {
	attemptCtx, cancel := context.WithCancel(ctx)
	defer cancel() // cancels the attempts that are still in flight
	nodeCount := len(c.urls)
	if nodeCount == 1 && q.hedgeable && c.canHedge(q) {
		nodeCount = virtualNodes
	}
	f := &retrier{
		c: c, q: q, body: body, nodeCount: nodeCount, hedgeDelay: c.hedgeDelay(ctx, len(body)),
		pending: make(map[int]time.Time, 2), results: make(chan attemptResult, nodeCount), next: time.NewTimer(0),
	}
	defer f.next.Stop()
	f.startAttempt(attemptCtx)
	for {
		select {
		case <-f.next.C:
			f.startAttempt(attemptCtx)
		case o := <-f.results:
			if ctx.Err() != nil {
				f.results <- o
				return f.finishCanceled(ctx)
			}
			notifyComputing(ctx, o.err)
			if f.handleResult(o) {
				return o.body, o.err
			}
			notifyWaiting(ctx, o.err)
			f.retry(attemptCtx)
		case <-ctx.Done():
			return f.finishCanceled(ctx)
		}
	}
}

// hedgeDelay returns how long to wait for a node before a second node is tried. The delay grows with the request's size
// and shrinks if the deadline of ctx is near.
func (c *Client) hedgeDelay(ctx context.Context, size int) time.Duration {
	d := c.hedgeAfter + time.Duration(size>>10)*hedgePerKiB
	if end, bounded := ctx.Deadline(); bounded {
		d = min(d, time.Until(end)/3)
	}
	return d
}

// startAttempt sends the call to the next node that has no attempt in flight, and schedules the next hedged attempt.
func (f *retrier) startAttempt(ctx context.Context) {
	if len(f.round) == 0 {
		f.round = f.nextRound()
	}
	f.round = slices.DeleteFunc(f.round, func(node int) bool { return !f.pending[node].IsZero() })
	if len(f.round) == 0 {
		return
	}
	hedge := len(f.pending) > 0
	if hedge && !f.c.hedges.tryAcquire() {
		f.next.Reset(jitter(hedgeRetry))
		return
	}
	node := f.round[0]
	f.round = f.round[1:]
	url := f.url(node)
	for other := range f.pending {
		if f.url(other) == url {
			f.c.closeIdleConns()
		}
	}
	f.pending[node] = time.Now()
	if f.tries++; f.tries > 1 {
		f.c.retries.Add(1)
	}
	go func() {
		respBody, err := f.c.attempt(ctx, url, f.q, f.body)
		if hedge {
			f.c.hedges.release()
		}
		f.results <- attemptResult{node, respBody, err} // never blocks: the buffer has a slot per node
	}()
	switch {
	case !f.c.canHedge(f.q) || len(f.pending) == f.nodeCount:
		f.next.Stop()
	case hedge:
		f.next.Reset(max(f.hedgeDelay, laterHedgeDelay))
	default:
		f.next.Reset(f.hedgeDelay)
	}
}

// nextRound returns the nodes of a new round, in the order in which to try them. With virtual nodes, a round consists of
// one node that has no attempt in flight.
func (f *retrier) nextRound() []int {
	if f.nodeCount == len(f.c.urls) {
		return f.c.nodes.order(time.Now())
	}
	for node := range f.nodeCount {
		if f.pending[node].IsZero() {
			return []int{node}
		}
	}
	return nil
}

func (f *retrier) url(node int) string { return f.c.urls[node%len(f.c.urls)] }

// closeIdleConns makes the next request open a new connection. When one connection hangs, the other pooled connections
// probably lead to the same host. closeIdleConns acts at most once per closeIdleInterval.
func (c *Client) closeIdleConns() {
	now, last := time.Now().UnixNano(), c.idleClosedAt.Load()
	if time.Duration(now-last).Abs() >= closeIdleInterval && c.idleClosedAt.CompareAndSwap(last, now) {
		c.http.CloseIdleConnections()
	}
}

// handleResult updates the nodes' health from the result of an attempt, and reports whether the call is finished.
func (f *retrier) handleResult(o attemptResult) (finished bool) {
	now := time.Now()
	delete(f.pending, o.node)
	if f.q.isFinal(o.err) {
		f.markSlow(now)
		f.c.nodes.markResponded(o.node%len(f.c.urls), now, !f.q.bypassesBreaker)
		return true
	}
	if _, computing := asComputing(o.err); !computing { // a node that is computing is healthy
		f.c.nodes.markFailed(o.node%len(f.c.urls), now)
	}
	f.lastErr = o.err
	if p, refused := errors.AsType[*Problem](o.err); refused {
		f.retryAfter = max(f.retryAfter, p.retryAfter)
	}
	if f.misconfiguredInARow++; !isMisconfigured(o.err) {
		f.misconfiguredInARow = 0
	}
	if f.misconfiguredInARow < len(f.c.urls) {
		return false
	}
	f.c.failed.Add(1)
	return true
}

// isFinal reports whether an attempt succeeded, or failed in a way that would be the same on every node.
func (q call) isFinal(err error) bool {
	p, refused := errors.AsType[*Problem](err)
	switch {
	case !refused:
		return err == nil
	case p.Type == ProblemComputing:
		return q.endsAtComputing
	case q.background: // even a rejected token may work on another node, or a moment later
		return isBodyError(p.Status) || p.Type == ProblemForbidden || p.Type == ProblemNotJoined
	case q.hedgeable && p.Type == "": // the response came from a load balancer, not from xpd
		return p.Status < http.StatusInternalServerError && p.Status != http.StatusRequestTimeout && p.Status != http.StatusTooManyRequests
	}
	return p.Status != http.StatusBadGateway && p.Status != http.StatusServiceUnavailable
}

// isBodyError reports whether an HTTP status can be caused by the request's body.
func isBodyError(status int) bool {
	return status == http.StatusBadRequest || status == http.StatusRequestEntityTooLarge || status == http.StatusUnprocessableEntity
}

// retry continues after a failed attempt. It tries the round's next node or the only URL immediately, or schedules a new
// round after a backoff.
func (f *retrier) retry(ctx context.Context) {
	if len(f.round) > 0 {
		f.startAttempt(ctx)
		return
	}
	if f.canRepeat() {
		f.repeats++
		f.retryAfter = 0
		f.c.closeIdleConns()
		f.startAttempt(ctx)
		return
	}
	f.delay = backoff.Next(f.delay, minBackoff, maxBackoff)
	f.next.Reset(jitter(min(maxBackoff, max(f.retryAfter, f.delay))))
	f.retryAfter = 0
}

// canRepeat reports whether the latest failure may be due to only one of the servers behind a load balancer.
func (f *retrier) canRepeat() bool {
	if p, refused := errors.AsType[*Problem](f.lastErr); refused && (p.Status < http.StatusInternalServerError || p.Type == ProblemComputing) {
		return false
	}
	return len(f.c.urls) == 1 && f.q.hedgeable && !f.q.background && f.repeats < maxRepeats
}

// markSlow deprioritizes the nodes whose attempts have been pending for at least the hedge delay.
func (f *retrier) markSlow(now time.Time) {
	for node, since := range f.pending {
		if now.Sub(since) >= f.hedgeDelay {
			f.c.nodes.markFailed(node%len(f.c.urls), now)
		}
	}
}

// finishCanceled collects the pending attempts after ctx has ended. It returns the result of an attempt that still
// completed, or else an error that wraps ctx.Err().
func (f *retrier) finishCanceled(ctx context.Context) ([]byte, error) {
	f.markSlow(time.Now())
	var unresponsiveURLs []string
	for range len(f.pending) {
		o := <-f.results
		if f.q.isFinal(o.err) {
			return o.body, o.err
		}
		if errors.Is(o.err, ctx.Err()) {
			unresponsiveURLs = append(unresponsiveURLs, f.url(o.node))
		} else {
			f.lastErr = o.err
		}
	}
	f.c.failed.Add(1)
	slices.Sort(unresponsiveURLs)
	err := fmt.Errorf("%w while waiting for a response from %s", ctx.Err(), strings.Join(slices.Compact(unresponsiveURLs), ", "))
	if f.lastErr != nil {
		err = fmt.Errorf("%w; last error: %w", ctx.Err(), f.lastErr)
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = unavailableError{err}
	}
	return nil, err
}

// canHedge reports whether q may be in flight at two nodes at once.
func (c *Client) canHedge(q call) bool {
	return c.hedgeAfter > 0 && !q.slow && (q.method == http.MethodGet || q.hedgeable)
}

// attempt sends the call to one node, with a timeout that exceeds the service's own timeout. If the client uses hedging
// but this call cannot be hedged, the attempt also ends when the node fails a health check.
func (c *Client) attempt(ctx context.Context, base string, q call, body []byte) ([]byte, error) {
	timeout := attemptTimeout
	if q.slow {
		timeout = slowAttemptTimeout
	}
	if q.long {
		timeout += time.Hour
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, &unresponsiveError{base, nil})
	defer cancel()
	// Only the few calls that cannot be hedged are watched. A health check per second for every call would overload a
	// node on which thousands of requests are waiting.
	if c.hedgeAfter > 0 && !c.canHedge(q) {
		go c.watchNode(ctx, base, abort)
	}
	respBody, err := c.send(ctx, base, q, body)
	if unresponsive, ok := errors.AsType[*unresponsiveError](context.Cause(ctx)); ok && err != nil {
		if len(c.urls) == 1 {
			c.closeIdleConns()
		}
		return nil, unresponsive
	}
	return respBody, err
}

// watchNode checks a node's health periodically, and calls abort when the node stops responding.
func (c *Client) watchNode(ctx context.Context, base string, abort context.CancelCauseFunc) {
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if err := c.probe(ctx, base); err != nil {
				abort(err)
				return
			}
		}
	}
}

// probe returns nil if the node sends any HTTP response, even an error status.
func (c *Client) probe(ctx context.Context, base string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err := c.send(ctx, base, call{method: http.MethodGet, path: "/healthz"}, nil)
	if _, responded := errors.AsType[*Problem](err); err == nil || responded {
		return nil
	}
	if isMisconfigured(err) {
		return err
	}
	if ctx.Err() != nil {
		err = nil
	}
	return &unresponsiveError{base, err}
}

// unresponsiveError reports that a node failed a health check or let an attempt time out.
type unresponsiveError struct {
	url string
	err error // nil after a timeout
}

func (e *unresponsiveError) Error() string {
	if e.err != nil {
		return e.err.Error()
	}
	return e.url + " does not respond"
}

func (e *unresponsiveError) Unwrap() error { return e.err }

// jitter returns d plus or minus up to an eighth, so that clients do not retry in lockstep.
func jitter(d time.Duration) time.Duration {
	width := d/4 + 1
	return d - width/2 + rand.N(width) //nolint:gosec // jitter needs no cryptographic randomness
}

// sleep waits for d with jitter, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(jitter(d))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// semaphore limits the number of concurrent operations to its capacity.
type semaphore chan struct{}

func (p semaphore) tryAcquire() bool {
	select {
	case p <- struct{}{}:
		return true
	default:
		return false
	}
}

func (p semaphore) release() { <-p }
