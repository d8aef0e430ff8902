package pool

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/internal/dbtrace"
	"github.com/xpd-platform/xpd/internal/panics"
)

const (
	firstBackoff = 20 * time.Millisecond
	maxBackoff   = 200 * time.Millisecond
)

// Func is a function that runs on a connection to the open primary: the primary while it accepts clients. It may run
// several times, so it must be idempotent and must not rely on state from an earlier run. It must not retain the
// connection or leave a transaction open.
type Func = func(ctx context.Context, c *pgx.Conn) error

// Do runs fn on the open primary until the outcome is certain. It retries after a change of primary, a lost connection,
// an unconfirmed commit or a conflict. It returns nil, a non-retryable error from fn or from connecting, ErrOverloaded,
// ErrClosed, or an error that wraps ctx.Err(). If an attempt may have written something, the error also wraps
// ErrUnknown.
//
// The context passed to fn does not end with ctx, because a statement that could be a commit must never be cancelled.
// After ErrUnknown, fn may still be running, so the caller must not access variables that fn writes.
func (p *Pools) Do(ctx context.Context, fn Func) error {
	return p.runWithRetries(ctx, true, func(a attempt) outcome {
		done := make(chan outcome, 1)
		p.active.Go(func() { done <- a.run(context.WithoutCancel(ctx), fn) })
		select {
		case o := <-done:
			return o
		case <-ctx.Done():
			return outcome{err: ctx.Err(), ambiguous: true}
		}
	})
}

// Read is like Do for a function that only reads. The function runs in the caller's goroutine with a context that ends
// with ctx, and has finished when Read returns. When ctx ends during a statement, Read closes the connection instead of
// cancelling the statement on the server. Read waits while this node has no lease for the epoch, because the primary
// may have been replaced unnoticed.
func (p *Pools) Read(ctx context.Context, fn Func) error {
	return p.runWithRetries(ctx, false, func(a attempt) outcome {
		o := a.run(ctx, fn)
		if o.err != nil && ctx.Err() != nil {
			return outcome{err: ctx.Err()}
		}
		return o
	})
}

// outcome is the result of one attempt.
type outcome struct {
	err       error
	retry     reason // set if err is retryable
	ambiguous bool   // the attempt may have written something
}

// runWithRetries calls try until its outcome is final. The argument writes is true if try may write.
func (p *Pools) runWithRetries(ctx context.Context, writes bool, try func(attempt) outcome) error {
	if !p.registerCaller() {
		return ErrClosed
	}
	defer p.active.Done()
	span := dbtrace.SpanOf(ctx)
	defer span.SetStep(dbtrace.StepLocal)
	var last outcome
	for tries := 1; ; tries++ {
		a, err := p.acquire(ctx, span, writes, last.retry != reasonNone)
		if err != nil {
			return last.finalError(err)
		}
		o := p.runAttempt(ctx, a, try)
		if o.err == nil {
			return nil
		}
		o.ambiguous = o.ambiguous || last.ambiguous
		switch {
		case errors.Is(o.err, ErrClosed), ctx.Err() != nil && errors.Is(o.err, ctx.Err()):
			return outcome{err: last.err, ambiguous: o.ambiguous}.finalError(o.err)
		case o.retry == reasonNone:
			return outcome{ambiguous: o.ambiguous}.finalError(o.err)
		}
		p.metrics.retries.WithLabelValues(string(o.retry)).Inc()
		last = o
		span.SetStep(o.retry.waitStep())
		if err := p.awaitRetry(ctx, a.state, backoff.Delay(tries, firstBackoff, maxBackoff)); err != nil {
			return last.finalError(err)
		}
	}
}

// finalError returns the error for a caller that gives up with err, where o is the outcome of the last attempt.
func (o outcome) finalError(err error) error {
	if o.err != nil {
		err = fmt.Errorf("%w: last attempt: %w", err, o.err)
	}
	if o.ambiguous {
		err = fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return err
}

// attempt holds the resources for one run of a Func: the current primary (the target, in state), its node's pool, a slot in
// that pool's connection limit, and a session.
type attempt struct {
	pools   *Pools
	state   *state
	node    *node
	session *session
	writes  bool
	span    *dbtrace.Span // the caller's trace span, which records what the caller is waiting for
}

// acquire waits for an open target and, if required, a lease, and then takes a slot on the target's node. While too
// many callers are waiting, it rejects first attempts but not retries.
func (p *Pools) acquire(ctx context.Context, span *dbtrace.Span, writes, isRetry bool) (attempt, error) {
	if err := ctx.Err(); err != nil {
		return attempt{}, err
	}
	st := p.state.Load()
	n, leased := p.openNode(st), p.leaseWait(st, writes) == nil
	ready := n != nil && leased
	if ready && (isRetry || p.waiting.Load() <= p.maxWaiting) && n.tryAcquireSlot() {
		return attempt{pools: p, state: st, node: n, writes: writes, span: span}, nil
	}
	if waiting := p.waiting.Add(1); waiting > p.maxWaiting && !isRetry {
		p.waiting.Add(-1)
		return attempt{}, ErrOverloaded
	}
	defer p.waiting.Add(-1)
	for {
		st := p.state.Load()
		n, renewed := p.openNode(st), p.leaseWait(st, writes)
		var slots chan<- struct{} // a nil channel blocks
		if n != nil && renewed == nil {
			slots = n.slots
			span.SetStep(dbtrace.StepAwaitConnection)
		} else {
			span.SetStep(dbtrace.StepAwaitPrimary)
		}
		select {
		case slots <- struct{}{}:
			return attempt{pools: p, state: st, node: n, writes: writes, span: span}, nil
		case <-st.changed:
		case <-renewed:
		case <-p.closed:
			return attempt{}, ErrClosed
		case <-ctx.Done():
			return attempt{}, ctx.Err()
		}
	}
}

// leaseWait returns nil if the lease allows work on st to start or to return its result. Otherwise it returns a channel
// that is closed when the lease should be checked again.
func (p *Pools) leaseWait(st *state, writes bool) <-chan struct{} {
	if p.o.Lease == nil {
		return nil
	}
	return p.o.Lease.Awaits(st.Epoch, writes)
}

// openNode returns the target's node, or nil if the target is not open or not a member.
func (p *Pools) openNode(st *state) *node {
	if !st.Open {
		return nil
	}
	return p.node(st.Node)
}

// runAttempt gets a session for the attempt's slot, and calls try.
func (p *Pools) runAttempt(ctx context.Context, a attempt, try func(attempt) outcome) outcome {
	a.span.SetStep(dbtrace.StepAwaitConnection)
	s, err := a.node.acquireSession(ctx, a.state.changed)
	if err != nil {
		a.node.releaseSlot()
		if ctx.Err() != nil {
			return outcome{err: ctx.Err()}
		}
		return outcome{err: err, retry: retryReason(err, !errors.Is(err, ErrClosed))}
	}
	if err := a.checkSession(ctx, s); err != nil {
		a.node.releaseSession(s)
		a.node.releaseSlot()
		if ctx.Err() != nil {
			return outcome{err: ctx.Err()}
		}
		return outcome{err: err, retry: retryReason(err, s.lost())}
	}
	// Retarget closes only the sessions that the node already knows. Check the target again, because a change may have
	// happened while this session was being opened.
	if !p.state.Load().samePrimary(a.state) {
		a.node.releaseSession(s)
		a.node.releaseSlot()
		return outcome{err: errRetargeted, retry: reasonRetargeted}
	}
	a.session = s
	a.span.SetStep(dbtrace.StepDatabase)
	return try(a)
}

// checkSession returns an error unless s is connected to the primary of the attempt's epoch.
func (a attempt) checkSession(ctx context.Context, s *session) error {
	serves, err := s.servesTarget(ctx, a.state.Target)
	if err == nil && !serves {
		err = errOtherEpoch
	}
	return err
}

// run runs fn once, and releases the session and its slot. If a failed attempt may have written something, run records that on
// the node, so that later results wait for a barrier commit.
func (a attempt) run(ctx context.Context, fn Func) outcome {
	defer a.node.releaseSlot()
	defer a.node.releaseSession(a.session)
	a.session.currentUse.Store(&sessionUse{a.span, time.Now()})
	defer a.session.currentUse.Store(nil)
	err := panics.Catch(ctx, "a database operation", func() error { return a.callAndConfirm(ctx, fn) })
	if err == nil {
		return outcome{}
	}
	o, panicked := outcome{err: err, retry: retryReason(err, a.session.lost())}, panics.Is(err)
	if panicked {
		a.session.closeSocket() // The state of the session is unknown.
		o.retry = reasonNone
	}
	if a.writes && (panicked || !o.retry.wroteNothing()) {
		o.ambiguous = true
		a.node.markAmbiguous()
	}
	return o
}

// callAndConfirm calls fn. It returns nil only if fn succeeded and everything that fn wrote or read will survive a
// failover.
func (a attempt) callAndConfirm(ctx context.Context, fn Func) error {
	a.session.unconfirmed.Store(false)
	err := fn(ctx, a.session.conn)
	switch {
	case a.session.unconfirmed.Load():
		return errUnconfirmed
	case err != nil:
		return err
	}
	if err := a.node.confirmReplicated(ctx, a.session); err != nil {
		return err
	}
	if !a.pools.state.Load().samePrimary(a.state) {
		return errRetargeted
	}
	if a.pools.leaseWait(a.state, a.writes) != nil {
		return errNoLease // this process or its host may have been paused since the lease was checked
	}
	return nil
}

// awaitRetry waits for d or until the target changes. The caller counts as waiting during that time.
func (p *Pools) awaitRetry(ctx context.Context, st *state, d time.Duration) error {
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-st.changed:
	case <-timer.C:
	case <-p.closed:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}
