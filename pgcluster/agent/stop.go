package agent

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// Bounds of a stop by order, which a switchover waits for.
const (
	shortDrain  = 50 * time.Millisecond
	orderedStop = 5 * time.Second
)

// stopInOrder ends the server so that the standbys, or at least the one that takes over,
// have every byte. A former primary that ended this way counts as recruited.
func (rc *recruiter) stopInOrder(ctx context.Context, o pgcluster.Order) error {
	leads := false
	if rc.postmaster.Server() != nil && rc.publisher.Report().Running() {
		recovering, err := rc.work.recovering(ctx)
		if err != nil {
			return err
		}
		leads = !recovering
	}
	if leads {
		if err := rc.drain(ctx); err != nil {
			return err
		}
	}
	if err := rc.conf.files.TakeKeyAway(); err != nil {
		return err
	}
	if leads { // last, so that few come back in between
		if err := rc.server.endDecoding(ctx); err != nil {
			return err
		}
	}
	rc.publisher.step("stopping")
	deadline := time.Now().Add(orderedStop)
	if leads {
		if err := rc.shut(ctx, o); err != nil {
			return err
		}
	}
	if err := rc.server.stop(ctx, time.Until(deadline)); err != nil {
		return err
	}
	// Before the pledge: nobody may be left who could acknowledge anything.
	if err := rc.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	role, err := rc.roleStopped(ctx)
	if err != nil {
		return err
	}
	if role == pgcluster.RolePrimary && rc.state.get().Recruited != o.Stamp.Epoch {
		_, err = rc.state.save(func(s *saved) { s.Recruited = o.Stamp.Epoch })
	}
	return err
}

// shut hands a primary's role over or, if that cannot be, asks it for a fast shutdown and pledges as soon
// as the last checkpoint is written: all sessions have ended by then. The walsenders and the
// postmaster take a while longer, and so do clients that are refused a connection meanwhile, which
// need not delay a switchover. Whatever keeps this from succeeding is left to the caller, which
// waits for the end.
func (rc *recruiter) shut(ctx context.Context, o pgcluster.Order) error {
	s := rc.postmaster.Server()
	if s == nil {
		return nil
	}
	if done, err := rc.handOver(ctx, s, o); done || err != nil {
		return err
	}
	down, err := wal.IsShutDown(rc.data.Owner, rc.paths.data)
	if err != nil || down { // it has not written yet that it is in production
		return err
	}
	s.WillEnd()
	if err := s.Signal(syscall.SIGINT); err != nil {
		return nil // it ends already
	}
	bounded, cancel := context.WithTimeout(ctx, orderedStop)
	defer cancel()
	err = until(bounded, 2*time.Millisecond, func(context.Context) (bool, error) {
		select {
		case <-s.Gone():
			return false, postmaster.ErrGone
		default:
		}
		return wal.IsShutDown(rc.data.Owner, rc.paths.data)
	})
	if err != nil {
		return ctx.Err()
	}
	d, err := rc.storage.inspect(ctx)
	if err != nil || d.role != pgcluster.RolePrimary || !d.known {
		return ctx.Err()
	}
	if _, err := rc.state.save(func(s *saved) { s.Recruited = o.Stamp.Epoch }); err != nil {
		return err
	}
	rc.publishShut(s, d.position)
	return nil
}

// publishShut reports that s has written its last, at end, before its processes are gone.
func (rc *recruiter) publishShut(s *postmaster.Server, end pgcluster.Position) {
	rc.publisher.mu.Lock()
	defer rc.publisher.mu.Unlock()
	if rc.postmaster.Server() != s {
		return
	}
	rc.postmaster.Outdate() // a probe that is under way saw the living
	rc.publisher.publishLocked(func(r *pgcluster.Report) {
		r.Process, r.Ending = pgcluster.ProcessStopped, true
		r.Position, r.PositionKnown = end, true
	})
}

// roleStopped returns what the data would start as. An agent that has just seen the server's clean
// end need not read it all again: a switchover waits for this.
func (rc *recruiter) roleStopped(ctx context.Context) (pgcluster.Role, error) {
	if r := rc.publisher.Report(); r.Process == pgcluster.ProcessStopped && r.PositionKnown {
		return r.Role, nil
	}
	d, err := rc.storage.inspect(ctx)
	return d.role, err
}

// drain gives transactions that have written a moment to end. It closes the gate to others
// only if that takes longer than most do: every session has to hear of that.
func (rc *recruiter) drain(ctx context.Context) error {
	rc.publisher.step("letting transactions end")
	if ended, err := rc.writersEnd(ctx, shortDrain); err != nil || ended {
		return err
	}
	if err := rc.conf.apply(func(s *settings) { s.Writable = false }); err != nil {
		return err
	}
	_, err := rc.writersEnd(ctx, rc.limits.drain)
	return err
}

// writersEnd waits, but no longer than d, until there is a moment without a transaction that
// has written.
func (rc *recruiter) writersEnd(ctx context.Context, d time.Duration) (bool, error) {
	bounded, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	err := until(bounded, 5*time.Millisecond, func(context.Context) (bool, error) {
		var writers int
		err := rc.work.queryRow(ctx, `
SELECT count(*) FROM pg_stat_activity
WHERE backend_type = 'client backend' AND backend_xid IS NOT NULL AND pid <> pg_backend_pid()
  AND application_name <> 'xpd_agent'`, &writers)
		return writers == 0, err
	})
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return false, fmt.Errorf("drain: %w", err)
	}
	return err == nil, ctx.Err()
}

// endDecoding ends readers of logical slots. The server would not end before they have
// confirmed all of its WAL, which some do seconds later or never, and a stop that takes too
// long is no clean one. What they have not confirmed is kept, and their slot does
// not outlive a change of primary anyway.
func (sv *server) endDecoding(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, sv.limits.drain)
	defer cancel()
	err := until(bounded, 5*time.Millisecond, func(ctx context.Context) (bool, error) {
		var readers int
		err := sv.work.queryRow(ctx, `
SELECT count(pg_terminate_backend(active_pid)) FROM pg_replication_slots
WHERE slot_type = 'logical' AND active_pid IS NOT NULL`, &readers)
		return readers == 0, err
	})
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("end readers of logical slots: %w", err)
	}
	return ctx.Err()
}
