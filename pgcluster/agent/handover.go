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

// limits bound what the end of a primary waits for, before it goes on in another way.
type limits struct {
	drain    time.Duration // for transactions to end, once nobody may begin another
	handOver time.Duration // until the successor has all WAL, and the server stands still
	freeze   time.Duration // until the last process of the server stands still
}

func usualLimits() limits {
	return limits{drain: 500 * time.Millisecond, handOver: 250 * time.Millisecond, freeze: 50 * time.Millisecond}
}

// stillTime is how long a frozen server stands still before it is killed, unless the agent is
// ordered something else. A client that loses its connection asks for another one: by then the
// successor is open, and has served those that waited for it.
const stillTime = 500 * time.Millisecond

// handover is where the WAL of a server ends that can write no more.
type handover struct {
	server *postmaster.Server
	end    pgcluster.Position
}

// handOver pledges a running primary as soon as the order's upstream has all of its WAL. Every
// process of the server is frozen where it is, so that it can neither write nor acknowledge
// anything more, and is killed then: a switchover waits neither for the end of its sessions nor
// for a last checkpoint, which take many times as long. It reports false if the server goes on,
// because this did not succeed in time or no node takes over.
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
			rc.log.InfoContext(ctx, "the primary is shut down in the ordinary way", "error", err)
		}
		return false, ctx.Err()
	}
	select {
	case <-ctx.Done():
	case <-time.After(stillTime):
	}
	return true, ctx.Err()
}

// tryHandOver returns false if something was written between the last look at the successor and
// the moment when the last process stood still.
func (rc *recruiter) tryHandOver(ctx context.Context, s *postmaster.Server, o pgcluster.Order) (bool, error) {
	start, end, err := rc.passWAL(ctx, o.Upstream)
	if err != nil {
		return false, err
	}
	err = rc.freeze(ctx, s)
	if err == nil && rc.wal.EndsAt(start, end) {
		if _, err = rc.state.save(func(s *saved) { s.Recruited = o.Stamp.Epoch }); err == nil {
			rc.server.handedOver.Store(&handover{server: s, end: end})
			s.WillEnd()
			rc.publishShut(s, end)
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

// passWAL has the server write all WAL that there is, and waits until the successor has it. It
// returns where the last record begins and where it ends.
func (rc *recruiter) passWAL(ctx context.Context, successor pgcluster.NodeID) (start pgcluster.LSN, end pgcluster.Position, err error) {
	conn, err := rc.work.admin(ctx)
	if err != nil {
		return 0, end, err
	}
	sql := strings.Join([]string{"BEGIN", "SELECT pg_logical_emit_message(true, 'xpd.end', '')", "COMMIT"}, "; ")
	results, err := conn.PgConn().Exec(ctx, sql).ReadAll()
	if err != nil {
		return 0, end, fmt.Errorf("write the last commit: %w", err)
	}
	if start, err = pgcluster.ParseLSN(string(results[1].Rows[0][0])); err != nil {
		return 0, end, fmt.Errorf("write the last commit: %w", err)
	}
	err = until(ctx, time.Millisecond, func(ctx context.Context) (bool, error) {
		o, err := rc.observer.observe(ctx, conn)
		end = o.position
		return slices.ContainsFunc(o.senders, func(s pgcluster.Sender) bool {
			return s.Node == successor && s.Streaming && s.Flushed >= end.LSN
		}), err
	})
	if err != nil {
		err = fmt.Errorf("wait until %s has all WAL: %w", successor, err)
	}
	return start, end, err
}
