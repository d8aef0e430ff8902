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

// The timeouts of a stop order, for which a switchover waits.
const (
	shortDrain       = 50 * time.Millisecond // for writing transactions to finish before new writes are forbidden
	stopOrderTimeout = 5 * time.Second       // for the shutdown
)

// stopGracefully stops the server so that the standbys, or at least the next primary, have all of its WAL. A former
// primary that stopped this way pledges: it saves the order's epoch as Recruited, which durably promises that it
// acknowledges no more commits.
func (rc *recruiter) stopGracefully(ctx context.Context, o pgcluster.Order) error {
	isPrimary := false
	if rc.postmaster.Server() != nil && rc.publisher.Report().Running() {
		recovering, err := rc.work.isInRecovery(ctx)
		if err != nil {
			return err
		}
		isPrimary = !recovering
	}
	if isPrimary {
		if err := rc.drain(ctx); err != nil {
			return err
		}
	}
	if err := rc.conf.files.RemovePassfile(); err != nil { // without the replication password, the node cannot reconnect to an upstream
		return err
	}
	if isPrimary { // terminate the consumers as late as possible, so that few of them reconnect before the shutdown
		if err := errors.Join(rc.server.terminateLogicalConsumers(ctx), rc.disconnectOtherSite(ctx, o)); err != nil {
			return err
		}
	}
	rc.publisher.setStep("stopping PostgreSQL")
	deadline := time.Now().Add(stopOrderTimeout)
	if isPrimary {
		if err := rc.shutDownPrimary(ctx, o); err != nil {
			return err
		}
	}
	if err := rc.server.stop(ctx, time.Until(deadline)); err != nil {
		return err
	}
	// Kill the remaining processes before pledging, because they could still acknowledge commits.
	if err := rc.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	role, err := rc.stoppedRole(ctx)
	if err != nil {
		return err
	}
	if role == pgcluster.RolePrimary && rc.state.get().Recruited != o.Stamp.Epoch {
		_, err = rc.state.save(func(s *savedState) { s.Recruited = o.Stamp.Epoch })
	}
	return err
}

// shutDownPrimary first tries a handover, which suspends the server as soon as the next primary has all WAL. If that fails, it
// requests a fast shutdown and pledges as soon as the shutdown checkpoint is written, by which time all sessions have ended. The
// walsenders, the postmaster and the backends that reject new clients take longer to exit, but need not delay a switchover. If
// this shortcut fails too, the caller waits for the server to exit.
func (rc *recruiter) shutDownPrimary(ctx context.Context, o pgcluster.Order) error {
	s := rc.postmaster.Server()
	if s == nil {
		return nil
	}
	if done, err := rc.handOver(ctx, s, o); done || err != nil {
		return err
	}
	down, err := wal.IsShutDown(rc.data.Owner, rc.paths.data)
	// The loop below detects the shutdown checkpoint when the control file changes to "shut down". If the file already shows
	// that state, the loop would prove nothing, so leave the shutdown to the caller.
	if err != nil || down {
		return err
	}
	s.MarkStopping()
	if err := s.Signal(syscall.SIGINT); err != nil {
		return nil // the server is already exiting
	}
	bounded, cancel := context.WithTimeout(ctx, stopOrderTimeout)
	defer cancel()
	err = pollUntil(bounded, 2*time.Millisecond, func(context.Context) (bool, error) {
		select {
		case <-s.Exited():
			return false, postmaster.ErrExited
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
	if _, err := rc.state.save(func(s *savedState) { s.Recruited = o.Stamp.Epoch }); err != nil {
		return err
	}
	rc.publishShutdown(s, d.position)
	return nil
}

// publishShutdown reports that s has written its last WAL, ending at end, although its processes may still be running.
func (rc *recruiter) publishShutdown(s *postmaster.Server, end pgcluster.Position) {
	rc.publisher.mu.Lock()
	defer rc.publisher.mu.Unlock()
	if rc.postmaster.Server() != s {
		return
	}
	rc.postmaster.InvalidateObservations() // discard running probes, which saw a live server
	rc.publisher.publishLocked(func(r *pgcluster.Report) {
		r.Process, r.Ending = pgcluster.ProcessStopped, true
		r.Position, r.PositionKnown = end, true
	})
}

// stoppedRole returns the role in which the stopped data would start. After a clean shutdown it uses the report instead
// of reading the files again, because a switchover is waiting.
func (rc *recruiter) stoppedRole(ctx context.Context) (pgcluster.Role, error) {
	if r := rc.publisher.Report(); r.Process == pgcluster.ProcessStopped && r.PositionKnown {
		return r.Role, nil
	}
	d, err := rc.storage.inspect(ctx)
	return d.role, err
}

// drain gives writing transactions a moment to finish. It forbids new writes only if the transactions take unusually
// long, because that requires a reload in every session.
func (rc *recruiter) drain(ctx context.Context) error {
	rc.publisher.setStep("waiting for writing transactions to finish")
	if ended, err := rc.awaitNoWriters(ctx, shortDrain); err != nil || ended {
		return err
	}
	if err := rc.conf.apply(func(s *settings) { s.Writable = false }); err != nil {
		return err
	}
	_, err := rc.awaitNoWriters(ctx, rc.limits.drain)
	return err
}

// awaitNoWriters waits up to d for a moment without any open transaction that has written, and reports whether that
// moment came.
func (rc *recruiter) awaitNoWriters(ctx context.Context, d time.Duration) (bool, error) {
	bounded, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	err := pollUntil(bounded, 5*time.Millisecond, func(context.Context) (bool, error) {
		var writers int
		err := rc.work.queryRow(ctx, `
SELECT count(*) FROM pg_stat_activity
WHERE backend_type = 'client backend' AND backend_xid IS NOT NULL AND pid <> pg_backend_pid()
  AND application_name <> 'xpd_agent'`, &writers)
		return writers == 0, err
	})
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return false, fmt.Errorf("failed while waiting for writing transactions to finish: %w", err)
	}
	return err == nil, ctx.Err()
}

// terminateLogicalConsumers terminates the consumers of logical slots. A shutdown would wait until they have confirmed
// all WAL, which some do late or never, and a shutdown that times out is not clean. The slots retain the unconfirmed
// WAL. A slot without a copy on a standby does not survive a change of primary anyway.
func (sv *server) terminateLogicalConsumers(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, sv.limits.drain)
	defer cancel()
	err := pollUntil(bounded, 5*time.Millisecond, func(ctx context.Context) (bool, error) {
		var readers int
		err := sv.work.queryRow(ctx, `
SELECT count(pg_terminate_backend(active_pid)) FROM pg_replication_slots
WHERE slot_type = 'logical' AND active_pid IS NOT NULL`, &readers)
		return readers == 0, err
	})
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("cannot terminate the consumers of logical replication slots: %w", err)
	}
	return ctx.Err()
}
