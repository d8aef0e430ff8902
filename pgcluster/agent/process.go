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

// server starts PostgreSQL with what is saved, learns of its end, and stops it.
type server struct {
	binDir     func() string
	limits     limits
	paths      paths
	owner      userfs.Owner
	state      *stateFile
	publisher  *publisher
	orders     *orders
	work       *work
	rules      *ruleSessions
	choices    *pgconf.Choices
	guard      *pgconf.Guard
	conf       *configuration
	roles      *roles
	postmaster *postmaster.Postmaster // its server changes only while publisher.mu is held
	storage    *storage
	slotKeeper *slotKeeper
	observer   *observer
	log        *slog.Logger

	finding    sync.Mutex // held while a server that runs already is looked for
	handedOver atomic.Pointer[handover]
	rehearsed  *pgx.Conn // the session of work that knows what a promotion asks; of the reconcile loop alone
}

// watch takes s as the node's server and reports its end.
func (sv *server) watch(ctx context.Context, s *postmaster.Server) {
	sv.publisher.mu.Lock()
	defer sv.publisher.mu.Unlock()
	sv.publisher.probed = time.Now()
	sv.orders.held = false // what was under way when a server died has started another
	sv.publisher.publishLocked(func(r *pgcluster.Report) {
		r.Process, r.PositionKnown = pgcluster.ProcessStarting, false
		if s.Foreign {
			r.Process = pgcluster.ProcessForeign
		}
		r.LastError, r.ByOthers = "", false
	})
	sv.postmaster.Watch(s, func() { sv.ended(context.WithoutCancel(ctx), s) })
}

// ended cleans up after a server that has ended and tells what happened.
func (sv *server) ended(ctx context.Context, s *postmaster.Server) {
	asked := s.Stopping()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if s.Foreign && !asked {
		sv.foreignEnded(ctx)
		return
	}
	if !asked {
		if sv.publisher.Report().Process == pgcluster.ProcessStarting {
			sv.choices.StartFailed()
		}
		sv.publishEnding(s) // clients wait for another primary already
	}
	if err := sv.postmaster.KillOrphans(ctx); err != nil {
		sv.log.ErrorContext(ctx, "orphaned backends remain", "error", err)
	}
	lastError := ""
	if !asked {
		lastError = s.LastError()
		if sv.publisher.Report().ByOthers {
			lastError = "somebody has shut it down, and not by xpd: pgctl restart and pgctl fence do that in order"
		}
		sv.log.WarnContext(ctx, "PostgreSQL died", "pid", s.PID, "last_error", lastError)
	}
	sv.publisher.metrics.exit(asked)

	sv.refreshStopped(ctx, !asked, lastError)
}

// publishEnding reports that s has died, before its backends have.
func (sv *server) publishEnding(s *postmaster.Server) {
	byOthers := s.ToldToEnd()
	sv.publisher.mu.Lock()
	defer sv.publisher.mu.Unlock()
	if sv.postmaster.Server() != s {
		return
	}
	sv.postmaster.Outdate() // a probe that is under way saw the living
	sv.orders.held = sv.orders.held || sv.publisher.report.Order.Done
	sv.publisher.publishLocked(func(r *pgcluster.Report) { r.Process, r.Ending, r.ByOthers = pgcluster.ProcessCrashed, true, byOthers })
}

// findServer looks for a server that runs on our data directory already, and watches it.
func (sv *server) findServer(ctx context.Context) (bool, error) {
	sv.finding.Lock()
	defer sv.finding.Unlock()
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

// start runs PostgreSQL with the saved settings and returns once it answers. The
// caller has decided what it starts as, by standby.signal.
func (sv *server) start(ctx context.Context) error {
	for {
		lastGood := sv.choices.LastGood()
		if err := sv.launchIfDown(ctx); err != nil {
			return err
		}
		err := sv.awaitRunning(ctx)
		if again := errors.Is(err, postmaster.ErrGone) && !lastGood && sv.choices.LastGood(); !again {
			return err
		}
	}
}

func (sv *server) launch(ctx context.Context) error {
	if found, err := sv.findServer(ctx); found || err != nil {
		if found && sv.isForeign() {
			return sv.expel(ctx)
		}
		return err
	}
	if err := sv.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if d, ok := dataDisk(sv.storage.disks()); ok && d.Scarce() {
		sv.storage.freeReserve(ctx) // recovery takes room, too, and may make some
	}
	if err := sv.postmaster.RemoveLocks(); err != nil {
		return err
	}
	if err := sv.prepareSettings(ctx); err != nil {
		return err
	}
	sv.slotKeeper.fetchCopies(ctx)
	// Whatever slots it starts with, nobody streams before they are in order.
	if _, err := sv.state.save(func(s *saved) { s.Settings.Serving = false }); err != nil {
		return err
	}
	// First: should newer settings come in between, what was never served with must not
	// count as proven.
	sv.choices.Launching()
	if err := sv.conf.write(); err != nil {
		return err
	}
	s, err := sv.postmaster.Start(sv.choices.Adopted().Variables(), sv.paths.conf.Arguments()...)
	if err != nil {
		return err
	}
	sv.watch(ctx, s)
	sv.log.InfoContext(ctx, "started PostgreSQL", "pid", s.PID)
	return nil
}

func (sv *server) awaitRunning(ctx context.Context) error {
	err := sv.publisher.await(ctx, func(r pgcluster.Report) (bool, error) {
		if r.Down() {
			return false, fmt.Errorf("%w while starting: %s", postmaster.ErrGone, r.LastError)
		}
		return r.Running(), nil
	})
	return err
}

// fastStop is how long a fast shutdown may take.
const fastStop = 10 * time.Second

// stop ends the server within bounds, and returns once nothing of it is left.
//
// One that was to be promoted gets little time. It has acknowledged nothing since, and if
// the promotion hangs, it obeys neither a fast shutdown nor an immediate one; the next primary
// may have nobody else to wait for.
func (sv *server) stop(ctx context.Context, fast time.Duration) error {
	if sv.state.get().Promoting {
		return sv.postmaster.Abandon(ctx)
	}
	return sv.postmaster.Stop(ctx, fast)
}

func (sv *server) beginStopped(ctx context.Context) {
	d, err := sv.storage.inspect(ctx)
	// Broken data is reported, not a reason to leave the cluster.
	sv.refreshStopped(ctx, err != nil || (d.role != pgcluster.RoleNone && !d.control.Clean()), "")
}

// settle waits for a server that somebody has asked to end, and looks again at data that could
// not be read, or whose rewind was broken off.
func (sv *server) settle(ctx context.Context) error {
	if s := sv.postmaster.Server(); s != nil && s.Stopping() {
		return sv.stop(ctx, fastStop)
	}
	if r := sv.publisher.Report(); r.Down() && r.Role != pgcluster.RoleNone && (r.SystemID == "" || r.Torn) && sv.postmaster.Server() == nil && sv.storage.damage() == "" {
		sv.beginStopped(ctx)
	}
	return nil
}

// refreshStopped reports the data directory of a server that is not running any
// more: only now may another be started.
func (sv *server) refreshStopped(ctx context.Context, crashed bool, lastError string) {
	d, err := sv.storage.inspect(ctx)
	if err != nil {
		sv.log.WarnContext(ctx, "data directory not readable", "error", err)
		lastError, d.role = err.Error(), sv.storage.lastRole()
	}
	sv.storage.reportDamage()
	// A server that is gone lets nobody write, and a new one starts closed. If this
	// cannot be saved, the next start does it.
	_, unsaved := sv.state.save(func(s *saved) {
		s.Barrier, s.Open, s.Promoting = 0, 0, false
		s.Settings.Writable, s.Settings.Arming, s.Settings.Serving = false, false, false
	})
	if unsaved != nil {
		sv.log.WarnContext(ctx, "end of PostgreSQL not saved", "error", unsaved)
	}
	sv.publisher.mu.Lock()
	defer sv.publisher.mu.Unlock()
	if h := sv.handedOver.Load(); h != nil && h.server == sv.postmaster.Server() {
		d.position, d.known = h.end, true // the control file does not say
	}
	sv.postmaster.Forget() // a probe that is under way saw the living
	sv.publisher.vitals.streamed.idle()
	// Only a node that reports a crash is told again.
	sv.orders.held = crashed && (sv.orders.held || sv.publisher.report.Order.Done)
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
		r.Senders = nil
		r.SyncNames, r.Crowd, r.Locks = "", nil, nil
		pgconf.Pending{}.Report(r)
		r.LastError = lastError
	})
}
