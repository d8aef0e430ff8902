package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// recruiter executes recruit and stop orders. Both make the node pledge, that is, durably promise to acknowledge nothing
// more in the old epoch. An epoch is one term of a node as primary.
type recruiter struct {
	limits     limits
	paths      paths
	data       datadir.Dir
	wal        wal.Dir
	state      *stateFile
	publisher  *publisher
	work       *workSession
	conf       *configuration
	postmaster *postmaster.Postmaster
	storage    *storage
	observer   *observer
	server     *server
	backups    Backups
	log        *slog.Logger

	tampered atomic.Pointer[postmaster.Server] // a server whose upstream was changed manually at some point
}

// recruit takes the node out of the previous epoch. When it returns, the node is not a primary and acknowledges nothing
// to an old primary, because its walreceiver has been terminated and it has no password with which to reconnect.
func (rc *recruiter) recruit(ctx context.Context, o pgcluster.Order) error {
	if err := rc.conf.files.RemovePassfile(); err != nil { // without the replication password, the node cannot reconnect to its upstream
		return err
	}
	rc.publisher.setStep("detaching from the old primary")
	if err := rc.server.fence(ctx); err != nil {
		return err
	}
	if err := rc.stopTampered(ctx); err != nil {
		return err
	}
	if rc.postmaster.Server() == nil {
		started, err := rc.recruitStopped(ctx, o)
		if !started {
			return err
		}
	}
	if err := rc.server.awaitRunning(ctx); err != nil {
		return err
	}
	if err := rc.terminateReceivers(ctx); err != nil {
		return err
	}
	if stopped, err := rc.server.stopIfSettingsTooLow(ctx); err != nil || stopped {
		return cmp.Or(err, errSettingsTooLow)
	}
	if err := rc.awaitEndOfWAL(ctx); err != nil {
		return err
	}
	if o.Replay {
		if err := rc.replayArchive(ctx, o.Lineage); err != nil {
			return err
		}
	}
	if err := rc.publishFinalPosition(ctx); err != nil {
		return err
	}
	if _, err := rc.state.save(func(s *savedState) { s.Recruited, s.Barrier, s.Open = o.Stamp.Epoch, 0, 0 }); err != nil {
		return err
	}
	// The pledge does not depend on this step, which only stops the walreceiver's login attempts.
	return rc.conf.apply(func(s *settings) { *s = pgconf.Detached() })
}

// fence stops the server if it is a primary or if a promotion has been requested.
func (sv *server) fence(ctx context.Context) error {
	if sv.postmaster.Server() == nil {
		return nil
	}
	isPrimary, err := sv.mayBePrimary(ctx)
	if err != nil || !isPrimary {
		return err
	}
	if sv.state.get().Promoting {
		sv.publisher.setStep("aborting the promotion")
		return sv.stop(ctx, fastStopTimeout)
	}
	sv.publisher.setStep("stopping the primary")
	if err := sv.terminateLogicalConsumers(ctx); err != nil { // the server may be hanging, and must be stopped anyway
		sv.log.WarnContext(ctx, "cannot terminate the consumers of logical slots, so the shutdown may not be clean", "error", err)
	}
	return sv.stop(ctx, fastStopTimeout)
}

// stopTampered stops a standby whose upstream was set manually. Such a standby may log in with its own password until
// its startup process notices that the change was reverted.
func (rc *recruiter) stopTampered(ctx context.Context) error {
	if rc.postmaster.Server() == nil || !rc.publisher.Report().Running() {
		return nil
	}
	if err := rc.server.dropOverrides(ctx); err != nil {
		return err
	}
	s := rc.postmaster.Server()
	if s == nil || rc.tampered.Load() != s {
		return nil
	}
	rc.publisher.setStep("stopping a standby whose upstream was changed manually")
	return rc.server.stop(ctx, fastStopTimeout)
}

// mayBePrimary reports whether the server is a primary, is being promoted, or has damaged data and an unknown role.
func (sv *server) mayBePrimary(ctx context.Context) (bool, error) {
	if sv.state.get().Promoting {
		return true, nil
	}
	if sv.publisher.Report().Running() {
		if recovering, err := sv.work.isInRecovery(ctx); err == nil {
			return !recovering, nil
		}
	}
	// The server is starting or hanging, so read its role from the files.
	d, err := sv.storage.inspect(ctx)
	if err != nil && sv.storage.damage() != "" {
		return true, nil // the role is unknown, and a damaged server is useless anyway
	}
	return d.role == pgcluster.RolePrimary, err
}

// recruitStopped recruits a stopped node. A former primary is recruited without a start. A standby is started detached
// (without an upstream), so that it finds the end of its WAL. The result reports whether a standby was started.
func (rc *recruiter) recruitStopped(ctx context.Context, o pgcluster.Order) (bool, error) {
	if err := rc.postmaster.KillOrphans(ctx); err != nil {
		return false, err
	}
	d, err := rc.storage.inspect(ctx)
	if err != nil {
		return false, err
	}
	if o.Site.Demote && d.role == pgcluster.RolePrimary {
		d.role = pgcluster.RoleStandby
		if _, err := rc.state.save(func(s *savedState) { s.Recruited = 0 }); err != nil { // until the end of the WAL is known
			return false, err
		}
	}
	switch d.role {
	case pgcluster.RolePrimary:
		_, err = rc.state.save(func(s *savedState) { s.Recruited = o.Stamp.Epoch })
		return false, err
	case pgcluster.RoleStandby:
		rc.publisher.setStep("starting as a standby without an upstream")
		if _, err := rc.state.save(func(s *savedState) { s.Settings = pgconf.Detached() }); err != nil {
			return false, err
		}
		if err := rc.data.MarkStandby(); err != nil {
			return false, err
		}
		return true, rc.server.start(ctx)
	case pgcluster.RoleNone:
	}
	return false, errNoData
}

// terminateReceivers returns once no walreceiver is left. It uses a signal, because no SQL function can terminate a
// process that is not a client backend. It also terminates the slot synchronization worker, which may be waiting for a
// hanging primary and would block a promotion.
func (rc *recruiter) terminateReceivers(ctx context.Context) error {
	return pollUntil(ctx, 2*time.Millisecond, func(ctx context.Context) (bool, error) {
		var pid int
		err := rc.work.queryRow(ctx, "SELECT coalesce(max(pid), 0) FROM pg_stat_activity WHERE backend_type IN ('walreceiver', 'slotsync worker')", &pid)
		if err != nil {
			return false, fmt.Errorf("check for a running walreceiver: %w", err)
		}
		if pid == 0 {
			return true, nil
		}
		if !rc.postmaster.Owns(pid) {
			return false, nil // the process is exiting
		}
		if err := syscall.Kill(pid, syscall.SIGTERM); err != nil && !errors.Is(err, syscall.ESRCH) {
			return false, fmt.Errorf("terminate the walreceiver: %w", err)
		}
		return false, nil
	})
}

// errSettingsTooLow means that a standby was stopped, and must restart with higher settings.
var errSettingsTooLow = errors.New("the standby was stopped because some settings are lower than on the primary, and will restart with higher values")

// stepEndOfWAL is the step that awaitEndOfWAL reports. replayUnblocker recognizes the step by this text.
const stepEndOfWAL = "replaying its local WAL to the end"

// awaitEndOfWAL waits until a standby has replayed all of its local WAL, including segments from the backup repository. A
// standby that has streamed its latest WAL already knows its receive position.
func (rc *recruiter) awaitEndOfWAL(ctx context.Context) error {
	return pollUntil(ctx, 2*time.Millisecond, func(ctx context.Context) (bool, error) {
		var atEnd bool
		err := rc.work.queryRow(ctx, `
SELECT (pg_last_wal_receive_lsn() >= pg_last_wal_replay_lsn()) IS TRUE OR EXISTS (
	SELECT FROM pg_stat_activity
	WHERE backend_type = 'startup' AND wait_event IN ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream'))`, &atEnd)
		if err != nil {
			return false, fmt.Errorf("cannot check whether the standby has replayed all local WAL: %w", err)
		}
		if atEnd {
			return true, nil
		}
		rc.publisher.setStep(stepEndOfWAL)
		stopped, err := rc.server.stopIfSettingsTooLow(ctx)
		if err == nil && stopped {
			err = errSettingsTooLow
		}
		return false, err
	})
}

// publishFinalPosition reports where the WAL of a detached standby ends, and whether the WAL ends within a record.
func (rc *recruiter) publishFinalPosition(ctx context.Context) error {
	o, err := rc.observer.observeNow(ctx)
	if err != nil {
		return err
	}
	if o.role != pgcluster.RoleStandby {
		return errors.New("expected a standby, but the local PostgreSQL server is a primary")
	}
	var partial pgcluster.PartialRecord
	if o.replayed < o.position.LSN { // a replayed record is complete
		partial = rc.wal.FindPartialRecord(o.position)
	}
	rc.publisher.publish(func(r *pgcluster.Report) { r.Partial = partial })
	return nil
}

// observeNow probes the server and publishes the result. It invalidates probes that began earlier, which may have seen
// older positions.
func (ob *observer) observeNow(ctx context.Context) (observation, error) {
	conn, err := ob.work.connection(ctx)
	if err != nil {
		return observation{}, err
	}
	ob.publisher.mu.Lock()
	generation := ob.postmaster.InvalidateObservations()
	ob.publisher.mu.Unlock()
	o, err := ob.observePosition(ctx, conn)
	if err != nil {
		return o, err
	}
	ob.publishObservation(o, generation)
	return o, nil
}

// observePosition is like observe, but has a timeout and fails if the WAL position is unknown. Use it when a decision
// depends on the position.
func (ob *observer) observePosition(ctx context.Context, conn *pgx.Conn) (observation, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	o, err := ob.observe(ctx, conn)
	if err == nil && !o.known {
		err = fmt.Errorf("cannot determine the standby's timeline: no WAL file contains LSN %v", o.position.LSN)
	}
	return o, err
}
