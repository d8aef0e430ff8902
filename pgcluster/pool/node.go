package pool

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	maintainInterval    = 250 * time.Millisecond
	maxMaintainInterval = time.Second

	// maxOpening limits how many sessions callers may be opening to one node at a time. After a failover, the existing
	// sessions serve the waiting callers faster than many new sessions would, because each new session costs the server
	// a process.
	maxOpening = 2
)

// barrierSQL is a barrier: a commit that writes WAL, so that it waits for the standbys. Only assigning a transaction ID
// would not make a commit wait.
const barrierSQL = "SELECT pg_logical_emit_message(true, 'xpd', '')"

// node is the connection pool for one PostgreSQL server. A slot is a permit to use one session; there are MaxConns slots.
type node struct {
	id      pgcluster.NodeID
	addr    string
	config  *pgx.ConnConfig
	tls     func() *tls.Config // may be nil
	prepare func(ctx context.Context, c *pgx.Conn) error
	min     int           // the number of sessions to keep open
	slots   chan struct{} // holds one element for each session that is in use or being opened
	opening chan struct{} // holds one element for each session that a caller is opening
	idled   chan struct{} // wakes waiting callers when a session may have become idle
	gauge   prometheus.Gauge
	logger  *slog.Logger
	stop    context.CancelFunc // stops maintain; nil until maintain is started
	reach   reachability

	mu        sync.Mutex
	idle      []*session // most recently used last
	open      map[*session]struct{}
	closed    bool
	removed   bool   // closed because the node was removed from the members
	ambiguous uint64 // counts attempts that may have left rows that no standby has
	confirmed uint64 // the value of ambiguous that the last acknowledged barrier covers
}

// tryAcquireSlot takes a slot if one is free.
func (n *node) tryAcquireSlot() bool {
	select {
	case n.slots <- struct{}{}:
		return true
	default:
		return false
	}
}

// releaseSlot releases a slot.
func (n *node) releaseSlot() { <-n.slots }

// acquireSession returns an idle or new session for a slot that the caller holds. The caller must return the session
// with releaseSession. It stops waiting when changed is closed, which signals that the pools' primary has changed.
func (n *node) acquireSession(ctx context.Context, changed <-chan struct{}) (*session, error) {
	for {
		s := n.popIdle()
		if s == nil {
			select {
			case <-n.idled:
				continue
			case n.opening <- struct{}{}:
			case <-changed:
				return nil, errRetargeted
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			s, err := n.connect(ctx)
			<-n.opening
			return s, err
		}
		if s.isDead() {
			n.discard(s)
			continue
		}
		if !s.prepared {
			if err := n.warmUp(ctx, s); err != nil {
				n.discard(s)
				return nil, err
			}
		}
		return s, nil
	}
}

func (n *node) popIdle() *session {
	n.mu.Lock()
	defer n.mu.Unlock()
	last := len(n.idle) - 1
	if last < 0 {
		return nil
	}
	s := n.idle[last]
	n.idle[last] = nil
	n.idle = n.idle[:last]
	return s
}

// releaseSession returns s to the idle list, or closes s if it is not reusable.
func (n *node) releaseSession(s *session) {
	if s.reusable() {
		n.mu.Lock()
		if !n.closed {
			n.idle = append(n.idle, s)
			n.mu.Unlock()
			select {
			case n.idled <- struct{}{}:
			default: // all possible waiters have already been notified
			}
			return
		}
		n.mu.Unlock()
	}
	n.discard(s)
}

// discard closes a session that is not in use, and removes it from the pool.
func (n *node) discard(s *session) {
	s.close()
	n.mu.Lock()
	delete(n.open, s)
	n.gauge.Set(float64(len(n.open)))
	n.mu.Unlock()
}

// connect opens a session for a slot that the caller holds.
func (n *node) connect(ctx context.Context) (*session, error) {
	s, err := openSession(ctx, n.config, n.tls)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	closed, removed := n.closed, n.removed
	n.open[s] = struct{}{}
	n.gauge.Set(float64(len(n.open)))
	n.mu.Unlock()
	if closed {
		n.discard(s)
		if removed {
			return nil, errRetargeted
		}
		return nil, ErrClosed
	}
	if err := n.warmUp(ctx, s); err != nil {
		n.discard(s)
		return nil, err
	}
	return s, nil
}

// warmUp prepares the statements and queries the timeline, so that later work need not wait for either. It returns an
// error only if the session has become unusable.
func (n *node) warmUp(ctx context.Context, s *session) error {
	ctx, cancel := context.WithTimeout(ctx, 2*n.config.ConnectTimeout)
	defer cancel()
	err := s.loadTimeline(ctx)
	if err == nil && n.prepare != nil {
		err = n.prepare(ctx, s.conn)
	}
	switch {
	case err == nil:
		s.prepared = true
	case !s.reusable():
		return fmt.Errorf("prepare statements: %w", err)
	default:
		n.logger.DebugContext(ctx, "statements are not prepared yet", "error", err)
	}
	return nil
}

// closeSockets closes every connection immediately, including those in use.
func (n *node) closeSockets() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for s := range n.open {
		s.closeSocket()
	}
}

// close closes idle sessions gracefully, and sessions in use immediately. If removed is true, only this node is
// closing, and interrupted work is retried instead of failing with ErrClosed.
func (n *node) close(removed bool) {
	n.mu.Lock()
	n.closed, n.removed = true, removed
	idle := n.idle
	n.idle = nil
	n.mu.Unlock()
	for _, s := range idle {
		n.discard(s)
	}
	n.closeSockets()
}

// maintain keeps the minimum number of live, prepared sessions until ctx ends. It reconnects slowly, because a server
// that has closed all sessions is probably shutting down, and each connection attempt costs it a process.
func (n *node) maintain(ctx context.Context) {
	wait, reachable := maintainInterval, true
	for {
		err := n.refresh(ctx)
		if ctx.Err() != nil {
			return
		}
		n.reach.record(err == nil)
		if (err == nil) != reachable {
			reachable = err == nil
			n.logger.InfoContext(ctx, "reachability of PostgreSQL changed", "reachable", reachable, "error", err)
		}
		if err == nil {
			wait = maintainInterval
		} else {
			wait = backoff.Next(wait, maintainInterval, maxMaintainInterval)
		}
		next := time.After(wait)
		if err == nil && n.size() >= n.min {
			next = poll.PaceOf(ctx).Tick(maintainInterval)
		}
		select {
		case <-ctx.Done():
		case <-next:
		}
	}
}

// refresh repairs or discards the dead and unprepared idle sessions, and then opens the missing sessions. If it has
// just found dead sessions, it leaves the opening to the next call.
func (n *node) refresh(ctx context.Context) error {
	foundDead := false
	for _, s := range n.takeUnready() {
		if !s.isDead() && n.warmUp(ctx, s) == nil {
			n.releaseSession(s)
		} else {
			foundDead = true
			n.discard(s)
		}
		n.releaseSlot()
	}
	if foundDead {
		return nil
	}
	for n.size() < n.min && n.tryAcquireSlot() {
		s, err := n.connect(ctx)
		if err == nil {
			n.releaseSession(s)
		}
		n.releaseSlot()
		if err != nil {
			return err
		}
	}
	return nil
}

// takeUnready removes the dead and unprepared sessions from the idle list, and takes a slot for each.
func (n *node) takeUnready() []*session {
	n.mu.Lock()
	defer n.mu.Unlock()
	var unready []*session
	ready := n.idle[:0]
	for _, s := range n.idle {
		if (s.isDead() || !s.prepared) && n.tryAcquireSlot() {
			unready = append(unready, s)
		} else {
			ready = append(ready, s)
		}
	}
	clear(n.idle[len(ready):])
	n.idle = ready
	return unready
}

func (n *node) size() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.open)
}

// markAmbiguous records that this node may have visible rows that no standby has.
func (n *node) markAmbiguous() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ambiguous++
}

// confirmReplicated returns nil once everything that was visible on s is known to be on the standbys. It runs a barrier
// commit only after an ambiguous attempt.
func (n *node) confirmReplicated(ctx context.Context, s *session) error {
	n.mu.Lock()
	ambiguous, confirmed := n.ambiguous, n.confirmed
	n.mu.Unlock()
	if ambiguous == confirmed {
		return nil
	}
	if _, err := s.conn.Exec(ctx, barrierSQL); err != nil {
		return fmt.Errorf("confirm earlier commits: %w", err)
	}
	if s.unconfirmed.Load() {
		return errUnconfirmed
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.confirmed = max(n.confirmed, ambiguous)
	return nil
}
