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

// errLedBefore protects against a primary that crashed and comes back in the same
// epoch: commits that waited for a standby are visible after a crash.
var errLedBefore = errors.New("this node's primary has ended in this epoch: leading again takes a new one")

// leader makes the node the primary, and opens it to clients.
type leader struct {
	owner      userfs.Owner
	data       datadir.Dir
	state      *stateFile
	publisher  *publisher
	dialer     *dialer
	work       *work
	rules      *ruleSessions
	choices    *pgconf.Choices
	guard      *pgconf.Guard
	conf       *configuration
	roles      *roles
	postmaster *postmaster.Postmaster
	tools      *tools
	storage    *storage
	slots      *slots.Slots
	observer   *observer
	server     *server
	log        *slog.Logger

	barriers chan barrier // a commit that proves the sync rule
}

// lead makes the node the primary of the order's epoch, with the rule for
// synchronous commits in force before anybody can commit.
func (l *leader) lead(ctx context.Context, o pgcluster.Order) error {
	epoch := o.Stamp.Epoch
	defer l.rules.keepFresh(ctx, nil)
	if err := l.conf.files.TakeKeyAway(); err != nil {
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
		_, err = l.state.save(func(s *saved) { s.Promoting = false })
	}
	if err != nil {
		return err
	}
	// Clients wait for this. What the barrier proved holds until the order's rule is in
	// force, which may be another one by now; unless somebody overrode it, which keepSync
	// takes back first.
	if o.Open && o.Barrier && !overridden && l.state.get().Barrier == epoch {
		if err := l.gate(ctx, epoch, true); err != nil {
			return err
		}
	}
	// Before the barrier: nobody acknowledges it on the orders of an epoch before.
	if err := l.serve(ctx, epoch); err != nil {
		return err
	}
	if err := l.keepRoles(ctx); err != nil {
		return err
	}
	if err := l.keepSync(ctx, o.Sync.Names(), o.SyncSeq); err != nil {
		return err
	}
	if err := l.beforeClients(ctx, o); err != nil {
		return err
	}
	if o.Barrier {
		if err := l.awaitBarrier(ctx, epoch); err != nil {
			return err
		}
	}
	return l.gate(ctx, epoch, o.Open)
}

// leadFromStopped starts what is there: a former primary in place, closed; a
// standby detached, to be promoted.
func (l *leader) leadFromStopped(ctx context.Context, o pgcluster.Order) error {
	d, err := l.storage.inspect(ctx)
	if err != nil {
		return err
	}
	switch d.role {
	case pgcluster.RolePrimary:
		if l.state.get().Led == o.Stamp.Epoch {
			return errLedBefore
		}
		l.publisher.step("starting in place")
		_, err = l.state.save(func(s *saved) {
			s.Led, s.Recruited, s.Barrier, s.Open = o.Stamp.Epoch, 0, 0, 0
			// Nobody may read what a crash made visible before a barrier has proved it.
			s.Settings = settings{Sync: o.Sync.Names(), Locked: true}
		})
	case pgcluster.RoleStandby:
		l.publisher.step("starting the standby to be promoted")
		if _, err = l.state.save(func(s *saved) { s.Settings = pgconf.Detached() }); err == nil {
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

// enterEpoch closes a primary that goes on into another epoch.
func (l *leader) enterEpoch(epoch uint64) error {
	_, err := l.state.save(func(s *saved) {
		s.Led, s.Recruited, s.Barrier, s.Open, s.Promoting = epoch, 0, 0, 0, false
	})
	return err
}

// getReady does on a standby what would keep clients waiting during its promotion, now that
// it has been told the rule names: the session that proves the rule is there already.
func (sv *server) getReady(ctx context.Context, names string) error {
	sv.publisher.step("getting ready to lead")
	if err := sv.work.awaitRule(ctx, names); err != nil {
		return err
	}
	f, err := sv.rules.openFresh(ctx, names)
	if err != nil {
		return err
	}
	sv.rules.keepFresh(ctx, f)
	return sv.rehearse(ctx)
}

// isReady reports whether getReady was done for names, and nothing has changed since.
func (l *leader) isReady(names string) bool {
	s, f := l.state.get().Settings, l.rules.fresh
	return s.Sync == names && s.Serving && !l.conf.owed.Load() &&
		f != nil && f.server == l.postmaster.Server() && f.names == names && f.undone == l.guard.Undone()
}

// promote turns a running standby into the primary. Its sessions survive.
func (l *leader) promote(ctx context.Context, o pgcluster.Order) error {
	names := o.Sync.Names()
	l.publisher.step("making slots")
	// Not after the promotion: a checkpoint could recycle what a standby still needs.
	if err := l.prepareSlots(ctx, o.Stamp.Epoch); err != nil {
		return err
	}
	if err := l.keepGoodCopies(ctx); err != nil {
		return err
	}
	ready := l.isReady(names)
	if !ready {
		l.publisher.step("presetting synchronous_standby_names")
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
	_, err := l.state.save(func(s *saved) {
		s.Led, s.Recruited, s.Barrier, s.Open, s.Promoting = o.Stamp.Epoch, 0, 0, 0, true
		s.Settings.Upstream = ""
	})
	if err != nil {
		return err
	}
	l.publisher.step("promoting")
	if ready {
		l.conf.owed.Store(true) // the files name the upstream until it opens
	} else {
		opened := l.rules.openAhead(ctx, names)
		defer func() { l.rules.keepFresh(ctx, <-opened) }()
	}
	if err := l.endRecovery(ctx); err != nil {
		return fmt.Errorf("promote: %w", err)
	}
	l.log.InfoContext(ctx, "promoted", "epoch", o.Stamp.Epoch, "sync", names)
	if l.choices.Need(nil) { // it has more than others until its next start, and says so
		l.conf.renew()
	}
	if _, err := l.state.save(func(s *saved) { s.Promoting = false }); err != nil {
		return err
	}
	l.publisher.probeNow()
	return nil
}

// endRecovery makes a standby the primary. One that has just lost its upstream goes to sleep
// for wal_retrieve_retry_interval even if it knows of the promotion: only another request
// wakes it.
func (l *leader) endRecovery(ctx context.Context) error {
	var asked time.Time
	return until(ctx, 3*time.Millisecond, func(ctx context.Context) (bool, error) {
		recovering, err := l.work.recovering(ctx)
		if err != nil || !recovering || time.Since(asked) < 10*time.Millisecond {
			return !recovering, err
		}
		asked = time.Now()
		var ok bool
		err = l.work.queryRow(ctx, "SELECT pg_promote(false)", &ok)
		if pgErr, is := errors.AsType[*pgconn.PgError](err); is && pgErr.Code == pgerrcode.ObjectNotInPrerequisiteState {
			return true, nil // it has just ended
		}
		if err == nil && !ok {
			err = errors.New("PostgreSQL refused")
		}
		return false, err
	})
}

// keepSync brings the rule into force, as far as the postmaster is concerned: each
// walsender loads it in its own time.
func (l *leader) keepSync(ctx context.Context, names string, seq uint64) error {
	if l.state.get().Settings.Sync != names {
		l.publisher.step("changing synchronous_standby_names")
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
	err := until(ctx, 5*time.Millisecond, func(ctx context.Context) (bool, error) {
		now, err := l.observer.observeNow(ctx)
		return now.role == pgcluster.RolePrimary && now.syncNames == names, err
	})
	if err != nil {
		return err
	}
	// What is reported now was seen after the order: the names and who counts.
	l.publisher.publish(func(r *pgcluster.Report) { r.Order.SyncSeq = seq })
	return nil
}

// confirmSync returns once every process of the server has been told the rule. An
// old session shows it as soon as it has itself reloaded, which says nothing of the
// others; but the postmaster passes a reload on to all its children before it forks
// again, so a new backend that shows the rule proves it.
//
// After an empty rule that is not enough, see the package comment on the flag: the
// checkpointer has to act on it, which it does before a checkpoint that is asked for
// after it was told.
func (l *leader) confirmSync(ctx context.Context, names string) error {
	if l.rules.proves(names) && !l.state.get().Settings.Arming {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	f, err := l.rules.freshFor(bounded, names)
	if err != nil {
		return fmt.Errorf("confirm synchronous_standby_names: %w", err)
	}
	l.rules.keepFresh(ctx, f)
	var got string
	if err := f.conn.QueryRow(bounded, "SHOW synchronous_standby_names").Scan(&got); err != nil {
		return fmt.Errorf("confirm synchronous_standby_names: %w", err)
	}
	if got != names {
		return fmt.Errorf("confirm synchronous_standby_names: %q is in force instead of %q", got, names)
	}
	if !l.state.get().Settings.Arming {
		l.rules.setProof(proof{f.server, names, f.undone})
		return nil
	}
	// Twice: the first may have been asked for after the checkpointer last looked at
	// its settings and before it looked for requests.
	for range 2 {
		if _, err := f.conn.Exec(ctx, "CHECKPOINT"); err != nil {
			return fmt.Errorf("arm synchronous commit: %w", err)
		}
	}
	// Not if the rule was overridden, and that taken back, since then.
	_, err = l.state.save(func(s *saved) { s.Settings.Arming = l.guard.Undone() != f.undone })
	return err
}

// gate lets ordinary sessions write, or stops them.
func (l *leader) gate(ctx context.Context, epoch uint64, open bool) error {
	if !open {
		if l.state.get().Open == 0 && !l.state.get().Settings.Writable {
			return nil
		}
		if err := l.conf.apply(func(s *settings) { s.Writable = false }); err != nil {
			return err
		}
		_, err := l.state.save(func(s *saved) { s.Open = 0 })
		return err
	}
	if st := l.state.get(); st.Open == epoch && st.Settings.Writable {
		return nil
	}
	l.publisher.step("opening to clients")
	if err := l.conf.apply(func(s *settings) { s.Writable, s.Locked = true, false }); err != nil {
		return err
	}
	if err := l.work.awaitReload(ctx); err != nil {
		return err
	}
	_, err := l.state.save(func(s *saved) { s.Open = epoch })
	return err
}

// barrier asks for a commit on s that proves that synchronous_standby_names is in force.
type barrier struct {
	epoch   uint64
	server  *postmaster.Server
	session *freshSession // to commit it on; may be nil
}

// awaitBarrier waits until the epoch's barrier is acknowledged. The commit itself
// belongs to commitBarriers: an order that is replaced must not cancel it.
func (l *leader) awaitBarrier(ctx context.Context, epoch uint64) error {
	s := l.postmaster.Server()
	if s == nil {
		return postmaster.ErrGone
	}
	if l.state.get().Barrier == epoch {
		return nil
	}
	l.publisher.step("waiting for a standby to acknowledge the barrier")
	for {
		select {
		case l.barriers <- barrier{epoch: epoch, server: s, session: l.rules.fresh}:
			l.rules.fresh = nil
		default: // one is waiting already
		}
		bounded, cancel := context.WithTimeout(ctx, retryInterval)
		err := l.publisher.await(bounded, func(r pgcluster.Report) (bool, error) {
			if l.postmaster.Server() != s {
				return false, postmaster.ErrGone
			}
			return r.Barrier == epoch, nil
		})
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
	}
}

// commitBarriers runs one barrier commit after the other until ctx ends.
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
				l.log.WarnContext(ctx, "barrier not acknowledged, will retry", "epoch", b.epoch, "error", err)
			}
		}
	}
}

// commitBarrier commits with no time limit. Should the rule change meanwhile,
// PostgreSQL releases the commit by the new one.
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
	if len(l.state.get().good()) > 0 {
		if err := slots.OutrunReaders(ctx, conn); err != nil {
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
	if f.warned.Load() {
		return errors.New("commit the barrier: the wait was cancelled")
	}
	// First, so that the report that tells of the barrier also shows which standbys have
	// flushed it: the controller waits for both.
	if err := l.observer.probeOnce(ctx, b.server); err != nil {
		l.publisher.probeNow() // a moment later, then
	}
	if l.postmaster.Server() != b.server || l.state.get().Led != b.epoch {
		return errors.New("commit the barrier: the epoch has passed")
	}
	_, err = l.state.save(func(s *saved) {
		s.Barrier, s.BarrierAt = b.epoch, at
		s.Copies = nil // they are the originals now
	})
	return err
}
