package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// errEpochAlreadyUsed prevents a crashed primary from restarting in the same epoch. An epoch is one term of a node as primary.
// A crash makes commits visible that were still waiting for a standby. Clients must not read those commits until the barrier
// commit of a new epoch has proved that they are replicated.
var errEpochAlreadyUsed = errors.New("this node's primary has already stopped in this epoch: the node can become primary again only in a new epoch")

// leader executes the controller's init and lead commands (orders): it makes the node the primary and opens it, that is, lets
// clients write. It is unrelated to the Raft leader.
type leader struct {
	owner        userfs.Owner
	data         datadir.Dir
	state        *stateFile
	publisher    *publisher
	dialer       *dialer
	work         *workSession
	rules        *ruleSessions
	userSettings *pgconf.UserSettings
	guard        *pgconf.Guard
	conf         *configuration
	roles        *roles
	postmaster   *postmaster.Postmaster
	tools        *tools
	storage      *storage
	slots        *slots.Slots
	observer     *observer
	server       *server
	log          *slog.Logger

	barriers chan barrier // requests to commitBarriers
}

// lead makes the node the primary of the order's epoch. The synchronous replication rule (synchronous_standby_names)
// takes effect before any client can commit. The barrier, a small commit that standbys must acknowledge, proves that.
func (l *leader) lead(ctx context.Context, o pgcluster.Order) error {
	epoch := o.Stamp.Epoch
	defer l.rules.reserveFresh(ctx, nil)
	if err := l.conf.files.RemovePassfile(); err != nil { // without the replication password, the node cannot reconnect to an upstream
		return err
	}
	if l.postmaster.Server() == nil {
		if err := l.leadFromStopped(ctx, o); err != nil {
			return err
		}
	}
	if err := l.server.awaitRunning(ctx); err != nil {
		return err
	}
	recovering, overridden, err := l.roleAndOverrides(ctx)
	switch {
	case err != nil:
		return err
	case recovering:
		err = l.promote(ctx, o)
	case l.state.get().Led != epoch:
		err = l.enterEpoch(epoch)
	case l.state.get().Promoting:
		_, err = l.state.save(func(s *savedState) { s.Promoting = false })
	}
	if err != nil {
		return err
	}
	// Open first, because clients are waiting. The rule that the barrier proved stays in effect until the order's rule,
	// which may differ, replaces it. If the rule was overridden, enforceSyncRule must revert the override before the
	// node opens.
	if o.Open && o.Barrier && !overridden && l.state.get().Barrier == epoch {
		if err := l.setWritable(ctx, epoch, true); err != nil {
			return err
		}
	}
	// Set up the slots before the barrier, so that no standby acknowledges it under an order from an earlier epoch.
	if err := l.allowStreaming(ctx, epoch); err != nil {
		return err
	}
	if err := l.prepareCatalogs(ctx); err != nil {
		return err
	}
	if err := l.enforceSyncRule(ctx, o.Sync.Names(), o.SyncSeq); err != nil {
		return err
	}
	if err := l.prepareGeneration(ctx, o); err != nil {
		return err
	}
	if o.Barrier {
		if err := l.awaitBarrier(ctx, epoch); err != nil {
			return err
		}
	}
	return l.setWritable(ctx, epoch, o.Open)
}

// prepareCatalogs makes the changes that the barrier must cover.
func (l *leader) prepareCatalogs(ctx context.Context) error {
	if err := l.ensureRoles(ctx); err != nil {
		return err
	}
	return l.disableHeldSubscriptions(ctx)
}

// leadFromStopped starts a stopped node. A former primary starts in place, closed to clients. A standby starts
// detached (without an upstream), ready for promotion.
func (l *leader) leadFromStopped(ctx context.Context, o pgcluster.Order) error {
	d, err := l.storage.inspect(ctx)
	if err != nil {
		return err
	}
	switch d.role {
	case pgcluster.RolePrimary:
		if l.state.get().Led == o.Stamp.Epoch {
			return errEpochAlreadyUsed
		}
		l.publisher.setStep("restarting as the primary")
		_, err = l.state.save(func(s *savedState) {
			s.Led, s.Recruited, s.Barrier, s.Open = o.Stamp.Epoch, 0, 0, 0
			// Clients must not read commits that a crash made visible until the barrier proves that they are
			// replicated.
			s.Settings = settings{Sync: o.Sync.Names(), Locked: true, HoldSubscriptions: o.Lossy || s.Settings.HoldSubscriptions}
		})
	case pgcluster.RoleStandby:
		l.publisher.setStep("starting the standby for promotion")
		if _, err = l.state.save(func(s *savedState) { s.Settings = pgconf.Detached() }); err == nil {
			err = l.data.MarkStandby()
		}
	case pgcluster.RoleNone:
		err = errNoData
	}
	if err != nil {
		return err
	}
	return l.server.start(ctx)
}

// enterEpoch moves a running primary into a new epoch, and records it as not yet open.
func (l *leader) enterEpoch(epoch uint64) error {
	_, err := l.state.save(func(s *savedState) {
		s.Led, s.Recruited, s.Barrier, s.Open, s.Promoting = epoch, 0, 0, 0, false
	})
	return err
}

// prepareForPromotion does work on a standby that would otherwise delay clients during its promotion. The parameter
// names is the value of synchronous_standby_names. Once the standby has loaded that value, the function opens the new
// session with which confirmSync verifies the value, and warms up the promotion's queries.
func (sv *server) prepareForPromotion(ctx context.Context, names string) error {
	sv.publisher.setStep("preparing for promotion")
	if err := sv.work.awaitRule(ctx, names); err != nil {
		return err
	}
	f, err := sv.rules.openFresh(ctx, names)
	if err != nil {
		return err
	}
	sv.rules.reserveFresh(ctx, f)
	return sv.warmUp(ctx)
}

// isPrepared reports whether prepareForPromotion was run with the same names, and nothing has changed since.
func (l *leader) isPrepared(names string) bool {
	s, f := l.state.get().Settings, l.rules.fresh
	configured := s.Sync == names && s.Serving && !l.conf.dirty.Load()
	return configured && f != nil && f.matches(l.postmaster.Server(), names, l.guard.RevertCount())
}

// promote turns a running standby into the primary. Its sessions survive.
func (l *leader) promote(ctx context.Context, o pgcluster.Order) error {
	names := o.Sync.Names()
	l.publisher.setStep("creating replication slots")
	// Create the slots before the promotion, whose checkpoint could recycle WAL that a standby still needs.
	if err := l.prepareSlots(ctx, o.Stamp.Epoch); err != nil {
		return err
	}
	if err := l.dropInvalidCopies(ctx); err != nil {
		return err
	}
	if err := l.storage.wal.ReserveTimelines(max(1, l.publisher.Report().Position.Timeline), o.Site.MinTimeline); err != nil {
		return err
	}
	if o.Lossy {
		if err := l.holdSubscriptions(ctx); err != nil {
			return err
		}
	}
	ready := l.isPrepared(names)
	if !ready {
		l.publisher.setStep("presetting synchronous_standby_names")
		err := l.conf.apply(func(s *settings) {
			s.Sync, s.Upstream, s.Writable, s.Locked, s.Serving = names, "", false, false, true
		})
		if err != nil {
			return err
		}
	}
	if err := l.server.dropOverrides(ctx); err != nil {
		return err
	}
	if err := l.work.awaitRule(ctx, names); err != nil {
		return err
	}
	_, err := l.state.save(func(s *savedState) {
		s.Led, s.Recruited, s.Barrier, s.Open, s.Promoting = o.Stamp.Epoch, 0, 0, 0, true
		s.Settings.Upstream, s.Settings.Source = "", ""
	})
	if err != nil {
		return err
	}
	l.publisher.setStep("promoting")
	if ready {
		l.conf.dirty.Store(true) // the files still name the upstream until the node opens
	} else {
		opened := l.rules.openInBackground(ctx, names)
		defer func() { l.rules.reserveFresh(ctx, <-opened) }()
	}
	if err := l.endRecovery(ctx); err != nil {
		return fmt.Errorf("promote the standby: %w", err)
	}
	l.log.InfoContext(ctx, "promoted this node to primary", "epoch", o.Stamp.Epoch, "sync", names)
	// A standby's settings may have been raised to its primary's values. The raised values stay in effect until the next
	// start, so rewrite the files, which makes the report list those settings as waiting for a restart.
	if l.userSettings.SetMinimums(nil) {
		l.conf.requestRewrite()
	}
	if _, err := l.state.save(func(s *savedState) { s.Promoting = false }); err != nil {
		return err
	}
	l.publisher.probeNow()
	return nil
}

// endRecovery promotes a standby and waits until recovery has ended. It repeats the request, because a standby that has
// just lost its upstream sleeps for wal_retrieve_retry_interval even if it has seen the first request.
func (l *leader) endRecovery(ctx context.Context) error {
	var lastRequest time.Time
	return pollUntil(ctx, 3*time.Millisecond, func(ctx context.Context) (bool, error) {
		recovering, err := l.work.isInRecovery(ctx)
		if err != nil || !recovering || time.Since(lastRequest) < 10*time.Millisecond {
			return !recovering, err
		}
		lastRequest = time.Now()
		var ok bool
		err = l.work.queryRow(ctx, "SELECT pg_promote(false)", &ok)
		if pgErr, isPgErr := errors.AsType[*pgconn.PgError](err); isPgErr && pgErr.Code == pgerrcode.ObjectNotInPrerequisiteState {
			return true, nil // recovery has just ended
		}
		if err == nil && !ok {
			err = errors.New("pg_promote returned false")
		}
		return false, err
	})
}

// enforceSyncRule sets synchronous_standby_names to names, and waits until the postmaster has loaded the value. Each
// walsender may load the value later. It then reports seq, the controller's sequence number for this change of the rule.
func (l *leader) enforceSyncRule(ctx context.Context, names string, seq uint64) error {
	if l.state.get().Settings.Sync != names {
		l.publisher.setStep("changing synchronous_standby_names")
		// Arming means that synchronous replication was just enabled, so some sessions may not wait for standbys yet.
		err := l.conf.apply(func(s *settings) {
			s.Arming = names != "" && (s.Arming || s.Sync == "")
			s.Sync = names
		})
		if err != nil {
			return err
		}
	}
	if err := l.server.dropOverrides(ctx); err != nil {
		return err
	}
	if err := l.work.awaitRule(ctx, names); err != nil {
		return err
	}
	if err := l.confirmSync(ctx, names); err != nil {
		return err
	}
	err := pollUntil(ctx, 5*time.Millisecond, func(ctx context.Context) (bool, error) {
		now, err := l.observer.observeNow(ctx)
		return now.role == pgcluster.RolePrimary && now.syncNames == names, err
	})
	if err != nil {
		return err
	}
	// The reported rule and senders were observed after the order arrived, so they can be attributed to seq.
	l.publisher.publish(func(r *pgcluster.Report) { r.Order.SyncSeq = seq })
	return nil
}

// confirmSync returns once every server process has been signaled to load the rule. An existing session that shows the
// rule proves nothing about other processes. A new backend that shows the rule does, because the postmaster forwards a
// reload to all of its children before it forks again.
//
// If the previous rule was empty, the checkpointer must also update the flag in shared memory that the package comment
// describes; Settings.Arming is true until then. The checkpointer does so before any checkpoint requested after the signal.
func (l *leader) confirmSync(ctx context.Context, names string) error {
	if l.rules.isProven(names) && !l.state.get().Settings.Arming {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	f, err := l.rules.takeFresh(bounded, names)
	if err != nil {
		return fmt.Errorf("confirm synchronous_standby_names: %w", err)
	}
	l.rules.reserveFresh(ctx, f)
	var got string
	if err := f.conn.QueryRow(bounded, "SHOW synchronous_standby_names").Scan(&got); err != nil {
		return fmt.Errorf("confirm synchronous_standby_names: %w", err)
	}
	if got != names {
		return fmt.Errorf("confirm synchronous_standby_names: the value in effect is %q, expected %q", got, names)
	}
	if !l.state.get().Settings.Arming {
		l.rules.setProof(ruleProof{f.server, names, f.revertCount})
		return nil
	}
	// Request two checkpoints, because the first request may arrive after the checkpointer has checked for a reload and
	// before it checks for requests.
	for range 2 {
		if _, err := f.conn.Exec(ctx, "CHECKPOINT"); err != nil {
			return fmt.Errorf("cannot run a checkpoint to activate synchronous replication: %w", err)
		}
	}
	// The rule remains unconfirmed if an override was reverted since the session was opened.
	_, err = l.state.save(func(s *savedState) { s.Settings.Arming = l.guard.RevertCount() != f.revertCount })
	return err
}

// setWritable allows writes by ordinary sessions if open is true, and forbids them otherwise.
func (l *leader) setWritable(ctx context.Context, epoch uint64, open bool) error {
	if !open {
		if l.state.get().Open == 0 && !l.state.get().Settings.Writable {
			return nil
		}
		if err := l.conf.apply(func(s *settings) { s.Writable = false }); err != nil {
			return err
		}
		_, err := l.state.save(func(s *savedState) { s.Open = 0 })
		return err
	}
	if st := l.state.get(); st.Open == epoch && st.Settings.Writable {
		return nil
	}
	l.publisher.setStep("opening to clients")
	if err := l.conf.apply(func(s *settings) { s.Writable, s.Locked = true, false }); err != nil {
		return err
	}
	if err := l.work.awaitReload(ctx); err != nil {
		return err
	}
	_, err := l.state.save(func(s *savedState) { s.Open = epoch })
	return err
}

// barrier is a request for a barrier commit, which proves that synchronous_standby_names is in effect on server.
type barrier struct {
	epoch   uint64
	server  *postmaster.Server
	session *freshSession // the session to commit on; may be nil
}

// awaitBarrier waits until the epoch's barrier is acknowledged. The commit itself runs in commitBarriers, so that
// replacing the order does not cancel it.
func (l *leader) awaitBarrier(ctx context.Context, epoch uint64) error {
	s := l.postmaster.Server()
	if s == nil {
		return postmaster.ErrExited
	}
	if l.state.get().Barrier == epoch {
		return nil
	}
	l.publisher.setStep("waiting for a standby to acknowledge the barrier commit")
	for {
		select {
		case l.barriers <- barrier{epoch: epoch, server: s, session: l.rules.fresh}:
			l.rules.fresh = nil
		default: // a request is already queued
		}
		bounded, cancel := context.WithTimeout(ctx, retryInterval)
		err := l.publisher.await(bounded, func(r pgcluster.Report) (bool, error) {
			if l.postmaster.Server() != s {
				return false, postmaster.ErrExited
			}
			return r.Barrier == epoch, nil
		})
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
	}
}

// commitBarriers runs the requested barrier commits one at a time, until ctx ends.
func (l *leader) commitBarriers(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case b := <-l.barriers:
			if l.postmaster.Server() != b.server || l.state.get().Barrier == b.epoch {
				if b.session != nil {
					closeConn(ctx, b.session.conn)
				}
				continue
			}
			if err := l.commitBarrier(ctx, b); err != nil && ctx.Err() == nil {
				l.log.WarnContext(ctx, "the new primary's barrier commit was not acknowledged, will retry", "epoch", b.epoch, "error", err)
			}
		}
	}
}

// commitBarrier runs the barrier commit without a timeout, and saves the epoch as Barrier once the commit is acknowledged. If
// the rule changes during the wait, PostgreSQL releases the commit according to the new rule.
func (l *leader) commitBarrier(ctx context.Context, b barrier) error {
	f := b.session
	if f == nil {
		var err error
		if f, err = l.rules.openFresh(ctx, ""); err != nil {
			return fmt.Errorf("commit the barrier: %w", err)
		}
	}
	conn := f.conn
	defer closeConn(ctx, conn)
	if len(l.state.get().validCopies()) > 0 {
		if err := slots.AdvancePastConsumers(ctx, conn); err != nil { // advances the WAL past any position that logical consumers have seen
			return err
		}
	}
	sql := strings.Join([]string{"BEGIN", "SELECT pg_logical_emit_message(true, 'xpd.barrier', '')", "COMMIT"}, "; ")
	results, err := conn.PgConn().Exec(ctx, sql).ReadAll()
	if err != nil {
		return fmt.Errorf("commit the barrier: %w", err)
	}
	at, err := pgcluster.ParseLSN(string(results[1].Rows[0][0]))
	if err != nil {
		return fmt.Errorf("commit the barrier: %w", err)
	}
	if f.waitCancelled.Load() {
		return errors.New("commit the barrier: the wait for synchronous replication was cancelled")
	}
	// Probe first, so that the report that announces the barrier also shows which standbys have flushed it. The
	// controller waits for both.
	if err := l.observer.probeOnce(ctx, b.server); err != nil {
		l.publisher.probeNow() // fall back to the background probe
	}
	if l.postmaster.Server() != b.server || l.state.get().Led != b.epoch {
		return errors.New("commit the barrier: the server was stopped or the epoch changed during the commit")
	}
	_, err = l.state.save(func(s *savedState) {
		s.Barrier, s.BarrierAt = b.epoch, at
		s.Copies = nil // the copied slots are now the primary's own
	})
	return err
}
