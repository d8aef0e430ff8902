package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

// limits holds the timeouts for stopping a primary in a switchover. After each timeout, the stop continues by another method.
type limits struct {
	drain    time.Duration // for open transactions to finish once new writes are refused
	handOver time.Duration // for the next primary (the successor) to receive all WAL and the server to freeze
	freeze   time.Duration // for all server processes to freeze, that is, to be suspended by a signal
}

func defaultLimits() limits {
	return limits{drain: 500 * time.Millisecond, handOver: 250 * time.Millisecond, freeze: 50 * time.Millisecond}
}

// frozenTime is how long a frozen server stays frozen before it is killed, unless a new order arrives. Killing the
// server makes all of its clients reconnect. The delay keeps those clients from looking for the next primary before that
// node accepts writes and has served the requests that waited during the switchover.
const frozenTime = 500 * time.Millisecond

// handover records the final WAL position of a server that can no longer write.
type handover struct {
	server *postmaster.Server
	end    pgcluster.Position
}

// handOver makes a running primary pledge (durably promise to acknowledge no more commits) as soon as its successor, the
// order's upstream, has all of its WAL. It freezes all server processes, so that they can neither write nor acknowledge
// anything, and the caller then kills them. A switchover thus avoids the much longer wait for sessions to exit and for
// a shutdown checkpoint.
//
// It returns false, and the server keeps running, if the handover timed out or the order names no successor.
func (rc *recruiter) handOver(ctx context.Context, s *postmaster.Server, o pgcluster.Order) (bool, error) {
	if o.Upstream == "" {
		return false, nil
	}
	bounded, cancel := context.WithTimeout(ctx, rc.limits.handOver)
	defer cancel()
	done, err := false, error(nil)
	for !done && err == nil && bounded.Err() == nil {
		done, err = rc.tryHandOver(bounded, s, o)
	}
	if !done {
		if err != nil && ctx.Err() == nil {
			rc.log.InfoContext(ctx, "fast handover to the next primary failed, using a normal shutdown instead", "error", err)
		}
		return false, ctx.Err()
	}
	select {
	case <-ctx.Done():
	case <-time.After(frozenTime):
	}
	return true, ctx.Err()
}

// tryHandOver makes one attempt at a handover. On success, it saves the pledge, reports the server as shut down and leaves
// the processes frozen. It returns false and unfreezes the processes if WAL was written between the last check of the
// successor and the moment when all processes were frozen.
func (rc *recruiter) tryHandOver(ctx context.Context, s *postmaster.Server, o pgcluster.Order) (bool, error) {
	start, end, err := rc.flushToSuccessor(ctx, o.Upstream)
	if err != nil {
		return false, err
	}
	err = rc.freeze(ctx, s)
	if err == nil && rc.wal.EndsAt(start, end) {
		if _, err = rc.state.save(func(s *savedState) { s.Recruited = o.Stamp.Epoch }); err == nil {
			rc.server.handedOver.Store(&handover{server: s, end: end})
			s.MarkStopping()
			rc.publishShutdown(s, end)
			return true, nil
		}
	}
	return false, errors.Join(err, rc.postmaster.Unfreeze())
}

func (rc *recruiter) freeze(ctx context.Context, s *postmaster.Server) error {
	ctx, cancel := context.WithTimeout(ctx, rc.limits.freeze)
	defer cancel()
	return rc.postmaster.Freeze(ctx, s)
}

// flushToSuccessor flushes all WAL with a final commit, and waits until the successor has flushed that WAL too. It
// returns the position of the final transaction's record and the end of the WAL.
func (rc *recruiter) flushToSuccessor(ctx context.Context, successor pgcluster.NodeID) (start pgcluster.LSN, end pgcluster.Position, err error) {
	conn, err := rc.work.connection(ctx)
	if err != nil {
		return 0, end, err
	}
	sql := strings.Join([]string{"BEGIN", "SELECT pg_logical_emit_message(true, 'xpd.end', '')", "COMMIT"}, "; ")
	results, err := conn.PgConn().Exec(ctx, sql).ReadAll()
	if err != nil {
		return 0, end, fmt.Errorf("cannot write the final commit before the handover: %w", err)
	}
	if start, err = pgcluster.ParseLSN(string(results[1].Rows[0][0])); err != nil {
		return 0, end, fmt.Errorf("cannot write the final commit before the handover: %w", err)
	}
	err = pollUntil(ctx, time.Millisecond, func(ctx context.Context) (bool, error) {
		o, err := rc.observer.observe(ctx, conn)
		end = o.position
		return slices.ContainsFunc(o.senders, func(s pgcluster.Sender) bool {
			return s.Node == successor && s.Streaming && s.Flushed >= end.LSN
		}), err
	})
	if err != nil {
		err = fmt.Errorf("failed while waiting until %s has flushed all WAL: %w", successor, err)
	}
	return start, end, err
}
