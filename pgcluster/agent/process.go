package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// server starts PostgreSQL with the saved settings, handles its exit, and stops it.
type server struct {
	binDir       func() string
	limits       limits
	paths        paths
	owner        userfs.Owner
	state        *stateFile
	publisher    *publisher
	orders       *orders
	work         *workSession
	rules        *ruleSessions
	userSettings *pgconf.UserSettings
	guard        *pgconf.Guard
	conf         *configuration
	roles        *roles
	postmaster   *postmaster.Postmaster // its current server changes only while publisher.mu is held
	storage      *storage
	slotManager  *slotManager
	observer     *observer
	binaryCopy   *binaryCopy
	log          *slog.Logger

	findMu     sync.Mutex               // serializes findServer
	handedOver atomic.Pointer[handover] // the final WAL position of a primary that was suspended for a switchover
	warmedUp   *pgx.Conn                // the work session on which warmUp has run; used only by the reconcile loop
}

// watch registers s as the node's server, and arranges for its exit to be reported. A server is foreign (s.Foreign) if xpd did
// not start it.
func (sv *server) watch(ctx context.Context, s *postmaster.Server) {
	sv.publisher.mu.Lock()
	defer sv.publisher.mu.Unlock()
	sv.publisher.lastResponse = time.Now()
	sv.orders.holdAfterCrash = false // the attempt that was running during a crash has started a new server
	sv.publisher.publishLocked(func(r *pgcluster.Report) {
		r.Process, r.PositionKnown = pgcluster.ProcessStarting, false
		if s.Foreign {
			r.Process = pgcluster.ProcessForeign
		}
		r.LastError, r.ByOthers = "", false
	})
	sv.postmaster.Watch(s, func() { sv.handleExit(context.WithoutCancel(ctx), s) })
}

// handleExit cleans up after a server that has exited, and reports the exit.
func (sv *server) handleExit(ctx context.Context, s *postmaster.Server) {
	requested := s.Stopping()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if s.Foreign && !requested { // xpd neither started nor stopped this server
		sv.handleForeignExit(ctx)
		return
	}
	if !requested {
		if sv.publisher.Report().Process == pgcluster.ProcessStarting {
			sv.userSettings.StartFailed()
		}
		sv.publishCrash(s) // report before the cleanup, because clients are waiting for a failover
	}
	if err := sv.postmaster.KillOrphans(ctx); err != nil {
		sv.log.ErrorContext(ctx, "cannot kill the backends that survived the postmaster", "error", err)
	}
	lastError := ""
	if !requested {
		lastError = s.LastError()
		if sv.publisher.Report().ByOthers {
			lastError = "PostgreSQL was shut down outside xpd: use pgctl restart or pgctl fence to restart or stop PostgreSQL safely"
		}
		sv.log.WarnContext(ctx, "PostgreSQL exited unexpectedly", "pid", s.PID, "last_error", lastError)
	}
	sv.publisher.metrics.countExit(requested)

	sv.refreshStopped(ctx, !requested, lastError)
}

// publishCrash reports that the postmaster of s has died, while its backends may still be running. Report.ByOthers is true if
// something other than xpd requested the shutdown.
func (sv *server) publishCrash(s *postmaster.Server) {
	byOthers := s.WasShutDownOnRequest()
	sv.publisher.mu.Lock()
	defer sv.publisher.mu.Unlock()
	if sv.postmaster.Server() != s {
		return
	}
	sv.postmaster.InvalidateObservations() // discard running probes, which saw a live server
	sv.orders.holdAfterCrash = sv.orders.holdAfterCrash || sv.publisher.report.Order.Done
	sv.publisher.publishLocked(func(r *pgcluster.Report) { r.Process, r.Ending, r.ByOthers = pgcluster.ProcessCrashed, true, byOthers })
}

// findServer looks for a server that is already running on the data directory, watches it, and reports whether it exists.
func (sv *server) findServer(ctx context.Context) (bool, error) {
	sv.findMu.Lock()
	defer sv.findMu.Unlock()
	if sv.postmaster.Server() != nil {
		return true, nil
	}
	s, err := sv.postmaster.Find()
	if s == nil || err != nil {
		return false, err
	}
	sv.watch(ctx, s)
	return true, nil
}

// start starts PostgreSQL with the saved settings and returns once it responds. If the start fails, it may try once
// more with the last known good settings. The caller selects the role by creating or omitting standby.signal.
func (sv *server) start(ctx context.Context) error {
	for {
		lastGood := sv.userSettings.UsesLastGood()
		if err := sv.launchIfDown(ctx); err != nil {
			return err
		}
		err := sv.awaitRunning(ctx)
		if retry := errors.Is(err, postmaster.ErrExited) && !lastGood && sv.userSettings.UsesLastGood(); !retry {
			return err
		}
	}
}

// launch starts the postmaster, unless one is already running, and does not wait for it to accept connections.
func (sv *server) launch(ctx context.Context) error {
	if found, err := sv.findServer(ctx); found || err != nil {
		if found && sv.isForeign() {
			return sv.stopForeign(ctx)
		}
		return err
	}
	if err := sv.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	sv.postmaster.UseBinaries(sv.binaryCopy.prepare(ctx, sv.binDir()))
	if d, ok := dataDisk(sv.storage.disks()); ok && d.Scarce() {
		sv.storage.freeReserve(ctx) // recovery needs disk space, and may then free some
	}
	if err := errors.Join(sv.postmaster.RemoveLocks(), sv.storage.wal.DropUnusedPlaceholders()); err != nil {
		return err
	}
	if err := sv.prepareSettings(ctx); err != nil {
		return err
	}
	sv.slotManager.fetchCopies(ctx)
	// Block replication logins until the slots are set up, because the server may start with outdated slots.
	if _, err := sv.state.save(func(s *savedState) { s.Settings.Serving = false }); err != nil {
		return err
	}
	// Record the settings before writing them. If newer settings arrive in between, they must not be marked as known to
	// work.
	sv.userSettings.RecordLaunch()
	if err := sv.conf.write(); err != nil {
		return err
	}
	s, err := sv.postmaster.Start(sv.userSettings.Adopted().Variables(), sv.paths.conf.Arguments()...)
	if err != nil {
		return err
	}
	sv.watch(ctx, s)
	sv.log.InfoContext(ctx, "started PostgreSQL", "pid", s.PID)
	return nil
}

// awaitRunning waits until the server responds to queries. The error wraps postmaster.ErrExited if the server is down.
func (sv *server) awaitRunning(ctx context.Context) error {
	err := sv.publisher.await(ctx, func(r pgcluster.Report) (bool, error) {
		if r.Down() {
			return false, fmt.Errorf("%w while starting: %s", postmaster.ErrExited, r.LastError)
		}
		return r.Running(), nil
	})
	return err
}

// fastStopTimeout is how long a fast shutdown may take.
const fastStopTimeout = 10 * time.Second

// stop shuts the server down, allowing fastTimeout for a fast shutdown. It returns once all server processes have exited.
//
// A server in the middle of a promotion gets very little time. It has not acknowledged anything since the promotion
// began, and a hanging promotion ignores both fast and immediate shutdowns. The next primary may need this node as its
// only standby.
func (sv *server) stop(ctx context.Context, fastTimeout time.Duration) error {
	if sv.state.get().Promoting {
		return sv.postmaster.ForceStop(ctx)
	}
	return sv.postmaster.Stop(ctx, fastTimeout)
}

// inspectStopped publishes the state of a stopped server, and uses the control file to decide whether it crashed.
func (sv *server) inspectStopped(ctx context.Context) {
	d, err := sv.storage.inspect(ctx)
	// Damaged data is reported, but is no reason to leave the cluster.
	sv.refreshStopped(ctx, err != nil || (d.role != pgcluster.RoleNone && !d.control.Clean()), "")
}

// resolveTransientState completes a shutdown that is in progress. It also inspects the data again if the data was
// unreadable or a rewind was interrupted.
func (sv *server) resolveTransientState(ctx context.Context) error {
	if s := sv.postmaster.Server(); s != nil && s.Stopping() {
		return sv.stop(ctx, fastStopTimeout)
	}
	r := sv.publisher.Report()
	wasUnusable := r.Role != pgcluster.RoleNone && (r.SystemID == "" || r.Torn)
	if r.Down() && wasUnusable && sv.postmaster.Server() == nil && sv.storage.damage() == "" {
		sv.inspectStopped(ctx)
	}
	return nil
}

// refreshStopped publishes the state of the data directory after the server has exited. The report shows the server as
// crashed if crashed is true, and as stopped otherwise. A new server may be started only after this call.
func (sv *server) refreshStopped(ctx context.Context, crashed bool, lastError string) {
	d, err := sv.storage.inspect(ctx)
	if err != nil {
		sv.log.WarnContext(ctx, "cannot read the data directory", "error", err)
		lastError, d.role = err.Error(), sv.storage.lastRole()
	}
	sv.storage.reportDamage()
	// A stopped server accepts no client writes, and the next server must start read-only. If saving fails, the next start
	// saves this state.
	_, saveErr := sv.state.save(func(s *savedState) {
		s.Barrier, s.Open, s.Promoting = 0, 0, false
		s.Settings.Writable, s.Settings.Arming, s.Settings.Serving = false, false, false
	})
	if saveErr != nil {
		sv.log.WarnContext(ctx, "cannot save the agent's state after PostgreSQL exited", "error", saveErr)
	}
	sv.publisher.mu.Lock()
	defer sv.publisher.mu.Unlock()
	if h := sv.handedOver.Load(); h != nil && h.server == sv.postmaster.Server() {
		d.position, d.known = h.end, true // the control file does not have this position
	}
	sv.postmaster.ClearServer() // discard running probes, which saw a live server
	sv.publisher.health.streamed.stopTracking()
	// Wait for another order only after a crash, because only then does the controller repeat its order.
	sv.orders.holdAfterCrash = crashed && (sv.orders.holdAfterCrash || sv.publisher.report.Order.Done)
	sv.publisher.publishLocked(func(r *pgcluster.Report) {
		r.Order.Done = r.Order.Done && !crashed
		r.Process, r.Ending = pgcluster.ProcessStopped, false
		if crashed {
			r.Process = pgcluster.ProcessCrashed
		}
		if err == nil {
			r.Role, r.Lineage = d.role, d.lineage
			r.Position, r.PositionKnown = d.position, d.known
			if d.role == pgcluster.RoleNone {
				r.SystemID = ""
			} else {
				r.SystemID = d.control.SystemID
			}
		} else {
			r.PositionKnown = false
			if r.Role == pgcluster.RoleNone {
				r.Role = d.role
			}
		}
		r.Replayed, r.Delaying = 0, false
		r.Receiver.Streaming, r.Receiver.HeardAgo = false, 0
		r.Senders, r.Site.Sender = nil, nil
		r.SyncNames, r.Crowd, r.Locks = "", nil, nil
		pgconf.Pending{}.Report(r)
		r.LastError = lastError
	})
}
