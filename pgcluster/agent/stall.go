package agent

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

const (
	connectPollInterval = 250 * time.Millisecond
	connectInterval     = 2 * time.Second // the longest interval between connection attempts, even if the postmaster looks healthy
	connectCheckTimeout = 2 * time.Second
	// stallAfter is the threshold for a stall. Shorter delays are normal on a busy machine.
	stallAfter = time.Second
)

// stallTimer measures how long a repeated operation has not succeeded. The zero value is ready to use. It is safe for
// concurrent use, so that a report never waits for the operation.
type stallTimer struct {
	mu          sync.Mutex
	lastSuccess time.Time // the time of the last success, or of the first attempt after a reset
	since       time.Time // the start of the current attempt; zero if there is none
	failed      bool      // the last completed attempt failed
}

// begin records the start of an attempt, unless an attempt is already running.
func (s *stallTimer) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since.IsZero() {
		s.since = time.Now()
	}
	if s.lastSuccess.IsZero() {
		s.lastSuccess = s.since
	}
}

// end records the result of the current attempt.
func (s *stallTimer) end(ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ok {
		s.lastSuccess = time.Now()
	}
	s.since, s.failed = time.Time{}, !ok
}

// reset clears the timer when there is no operation to measure.
func (s *stallTimer) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastSuccess, s.since, s.failed = time.Time{}, time.Time{}, false
}

// stalledFor returns the time since the last success if the following attempt failed or is taking too long, and zero
// otherwise.
func (s *stallTimer) stalledFor() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	slow := !s.since.IsZero() && time.Since(s.since) > stallAfter
	sinceSuccess := time.Since(s.lastSuccess)
	if !slow && (!s.failed || sinceSuccess <= stallAfter) {
		return 0
	}
	return sinceSuccess
}

// checkConnects checks periodically whether the server accepts new connections, until ctx ends. Existing sessions prove
// nothing, because they keep working while the postmaster is stopped by a signal. Each attempt costs the server a
// process, so a postmaster that looks healthy is tested rarely. A postmaster that is stopped or stuck in the kernel is
// tested immediately.
func (m *monitor) checkConnects(ctx context.Context) {
	var lastServer *postmaster.Server
	var connectedAt time.Time // the time of the last successful connection
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.PaceOf(ctx).Tick(connectPollInterval):
		}
		s := m.postmaster.Server()
		if s != lastServer {
			m.publisher.health.connects.reset()
			lastServer, connectedAt = s, time.Time{}
		}
		if s == nil || s.Foreign || s.Stopping() {
			continue
		}
		responsive := !connectedAt.IsZero() && s.Responsive()
		ok := responsive && time.Since(connectedAt) < m.publisher.checkInterval(connectInterval)-connectPollInterval
		if !ok {
			connectedAt = m.timeConnect(ctx, responsive)
			ok = !connectedAt.IsZero()
		}
		if ctx.Err() == nil && m.postmaster.Server() == s {
			m.publisher.health.connects.end(ok)
		}
	}
}

// timeConnect makes a connection attempt under the stall timer. If wasResponsive is true, the postmaster looked healthy
// until now, so a stall is measured from now. It returns the time of success, or the zero time after a failure.
func (m *monitor) timeConnect(ctx context.Context, wasResponsive bool) time.Time {
	if wasResponsive {
		m.publisher.health.connects.end(true)
	}
	if m.publisher.health.connects.begin(); m.tryConnection(ctx) {
		return time.Now()
	}
	return time.Time{}
}

// tryConnection reports whether the server responded to a connection attempt. A rejection counts as a response, because
// a server that is full or still starting is not stalled.
func (m *monitor) tryConnection(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, connectCheckTimeout)
	defer cancel()
	conn, err := m.dialer.connect(ctx)
	if err != nil {
		var pgErr *pgconn.PgError
		return errors.As(err, &pgErr) && pgErr.Code != ""
	}
	closeConn(ctx, conn)
	return true
}

// flushTracker detects stalled WAL flushes on the node's own disk, independently of the standbys. On a primary, each
// heartbeat should be flushed before the next one is written.
type flushTracker struct {
	stallTimer

	written pgcluster.LSN // the oldest written position that has not been seen flushed
}

// recordHeartbeat records a heartbeat whose WAL ends at the LSN written. The parameter flushed is the server's flush position
// at the time of the heartbeat.
func (f *flushTracker) recordHeartbeat(written, flushed pgcluster.LSN) {
	if f.written != 0 && flushed < f.written {
		return // keep waiting for the earlier heartbeat
	}
	if f.written != 0 {
		f.end(true)
	}
	f.written = written
	f.begin()
}

// stopTracking resets the tracker when there is no WAL to wait for.
func (f *flushTracker) stopTracking() {
	f.written = 0
	f.reset()
}

// recordReceived records the written and flushed positions of a standby's walreceiver. A standby without a walreceiver
// has no WAL to flush.
func (f *flushTracker) recordReceived(streaming bool, written, flushed pgcluster.LSN) {
	switch {
	case !streaming || written <= flushed:
		f.stopTracking()
	case f.written == 0 || flushed >= f.written:
		f.written = written
		f.reset()
		f.begin()
	}
}
