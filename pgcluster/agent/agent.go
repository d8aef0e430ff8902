package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/osuser"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/archive"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// Agent runs the PostgreSQL of one node. Its methods may be called at any time,
// from any goroutine; orders are carried out while Run runs.
//
// It takes the orders and looks after the server. What an order takes is done by parts that
// know nothing of each other.
type Agent struct {
	self       pgcluster.NodeID
	programs   *programs
	stopOnExit bool
	paths      paths
	owner      userfs.Owner
	state      *stateFile
	publisher  *publisher
	orders     *orders
	roster     *roster
	dialer     *dialer
	work       *work
	rules      *ruleSessions
	choices    *pgconf.Choices
	conf       *configuration
	postmaster *postmaster.Postmaster
	storage    *storage
	archive    *archive.Archive
	slotKeeper *slotKeeper
	observer   *observer
	server     *server
	leader     *leader
	recruiter  *recruiter
	joiner     *joiner
	takeover   *takeover
	caretaker  *caretaker
	monitor    *monitor
	mover      *environmentMover
	clearer    *wayClearer
	hosts      *hostFinder
	upgrader   *upgrader
	log        *slog.Logger

	// Of the reconcile loop alone.
	lastError  string
	failures   repeats // of the order whose number is failing
	failing    uint64
	lastReview string // error of the last review
}

// New prepares an agent. It reads the agent's saved state and touches nothing
// else; until Run has looked, the report says that PostgreSQL is starting.
func New(o Options) (*Agent, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	p, err := newPaths(o.Dir)
	if err != nil {
		return nil, err
	}
	cred, err := osuser.Credential(o.OSUser)
	if err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	state, err := loadState(p.state)
	if err != nil {
		return nil, err
	}
	if p.data, err = o.dataDir(p.data, state.get()); err != nil {
		return nil, err
	}
	owner := userfs.Owner{Credential: cred}
	if o, err = o.withPrograms(owner, p.data, state.get()); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if err := o.node(p).Check(); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if o.limits == (limits{}) {
		o.limits = usualLimits()
	}
	if o.lookup == nil {
		o.lookup = net.DefaultResolver.LookupNetIP
	}
	all := &parts{paths: p, owner: owner, state: state}
	return all.assemble(o), nil
}

// Run adopts a running PostgreSQL or finds out how it ended, then carries out
// orders until ctx ends. It leaves PostgreSQL running unless StopOnExit is set,
// and returns after every goroutine that it started has ended. It ends by itself with a
// [*VersionError] if it has to be made anew.
func (a *Agent) Run(ctx context.Context) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	defer a.state.close()
	defer a.postmaster.Leave()
	if err := a.begin(ctx); err != nil {
		if ctx.Err() != nil {
			return nil // we were asked to end
		}
		return err
	}
	var loops sync.WaitGroup
	loops.Go(func() { a.observer.probe(ctx) })
	loops.Go(func() { a.monitor.heartbeat(ctx) })
	loops.Go(func() { a.monitor.tryConnections(ctx) })
	loops.Go(func() { a.leader.commitBarriers(ctx) })
	loops.Go(func() { a.slotKeeper.retain(ctx) })
	loops.Go(func() { a.reconcile(ctx) })
	loops.Go(func() { a.conf.keep(ctx) })
	loops.Go(func() { a.conf.keepCerts(ctx) })
	loops.Go(func() { a.caretaker.lookAfter(ctx) })
	loops.Go(func() { a.storage.watchDisks(ctx) })
	loops.Go(func() { a.publisher.vitals.reads.watch(ctx, a.owner, a.paths.data) })
	loops.Go(func() { a.monitor.tryWrites(ctx) })
	loops.Go(func() { a.archive.Run(ctx) })
	loops.Go(func() { a.mover.run(ctx) })
	loops.Go(func() { a.clearer.run(ctx) })
	loops.Go(func() { a.hosts.run(ctx) })
	loops.Go(func() { a.upgrader.back.run(ctx) })
	select {
	case <-ctx.Done():
	case other := <-a.joiner.otherVersion: // there are no data, and so no server
		end()
		loops.Wait()
		return other
	}
	if !a.stopOnExit {
		loops.Wait()
		return nil
	}
	a.publisher.publish(func(r *pgcluster.Report) { r.Stopping = true })
	loops.Wait()
	return a.server.stop(context.WithoutCancel(ctx), fastStop)
}

// begin makes the folders and takes over what is there.
func (a *Agent) begin(ctx context.Context) error {
	if err := a.postmaster.CheckHost(); err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	for _, dir := range []string{a.paths.pg, string(a.paths.conf), a.paths.run, a.paths.log, a.paths.diverged} {
		if err := a.owner.Provide(dir); err != nil {
			return fmt.Errorf("agent: make folder: %w", err)
		}
	}
	if dir := filepath.Dir(a.paths.pg); a.owner.Credential != nil && a.owner.MayWrite(dir) {
		a.log.WarnContext(ctx, "PostgreSQL's user can replace the files that xpd writes as root: give the folder to root, or run xpd as that user", "folder", dir)
	}
	if err := a.upgrader.changer.goOn(ctx); err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	if err := a.takeover.checkDataDir(ctx); err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	if err := a.choices.Validate(ctx); err != nil {
		a.log.WarnContext(ctx, "settings not checked, will retry", "error", err)
	}
	a.hosts.find(ctx, lookupAtStart)
	a.storage.reportSetAside()
	found, err := a.server.findServer(ctx)
	if err != nil {
		return fmt.Errorf("agent: find PostgreSQL: %w", err)
	}
	if s := a.postmaster.Server(); s != nil && s.Foreign {
		return a.takeover.beginForeign(ctx)
	}
	if !found {
		if a.takeover.foreign() { // what runs there is not for us to kill
			a.server.beginStopped(ctx)
			return nil
		}
		if err := a.postmaster.KillOrphans(ctx); err != nil {
			return fmt.Errorf("agent: %w", err)
		}
		a.server.beginStopped(ctx)
		return nil
	}
	return a.beginRunning(ctx)
}

// beginRunning takes over a server that our predecessor has started.
func (a *Agent) beginRunning(ctx context.Context) error {
	a.log.InfoContext(ctx, "found PostgreSQL running", "pid", a.postmaster.Server().PID)
	damaged := a.storage.damage() != "" // which is reported, and mended by a clone
	if err := a.server.findNeeds(ctx); err != nil && !damaged {
		return fmt.Errorf("agent: %w", err)
	}
	// What was saved may not have been written when our predecessor ended.
	if err := a.conf.apply(func(*settings) {}); err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	c, err := wal.ReadControl(ctx, a.owner, a.programs.dir(), a.paths.data)
	if err != nil && !damaged {
		return fmt.Errorf("agent: %w", err)
	}
	a.publisher.publish(func(r *pgcluster.Report) { r.SystemID = c.SystemID })
	return nil
}

// Submit accepts an order: it returns nil once the order's stamp is durable and
// the order has replaced the one before. Repeating an order changes nothing, but
// makes the agent try again if PostgreSQL has died since. It returns
// [pgcluster.ErrStaleOrder] for a stamp below the highest accepted and
// [pgcluster.ErrWrongSystem] if the data directory belongs to another cluster.
func (a *Agent) Submit(ctx context.Context, o pgcluster.Order) error {
	if err := a.checkOrder(o); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if a.repeated(o) {
		return nil
	}
	a.storage.makeRoomFor(ctx, o)
	_, err := a.state.update(func(s *saved) error {
		if o.Stamp.Before(s.Pledged) {
			return fmt.Errorf("%w: %v, pledged %v", pgcluster.ErrStaleOrder, o.Stamp, s.Pledged)
		}
		s.Pledged = o.Stamp
		return nil
	})
	if err != nil {
		return err
	}
	a.publisher.mu.Lock()
	defer a.publisher.mu.Unlock()
	if o.Stamp.Before(a.orders.order.Stamp) {
		return fmt.Errorf("%w: overtaken", pgcluster.ErrStaleOrder)
	}
	resume := a.orders.held
	a.orders.held = false
	if sameGoal(o, a.orders.order) && (o.Kind != pgcluster.OrderCheckpoint || !a.publisher.report.Order.Done) {
		// A new reason for what is under way or done: a clone need not start over.
		a.orders.order = o
		a.publisher.publishLocked(func(r *pgcluster.Report) {
			a.state.get().report(r)
			r.Order.Stamp = o.Stamp
		})
		if resume {
			a.orders.wakeUp()
		}
		return nil
	}
	a.orders.order = o
	a.orders.accepted++
	if a.orders.interrupt != nil {
		a.orders.interrupt()
	}
	a.publisher.publishLocked(func(r *pgcluster.Report) {
		a.state.get().report(r)
		r.Order = pgcluster.OrderStatus{Kind: o.Kind, Stamp: o.Stamp, Step: "accepted", Upgrade: o.Upgrade}
		if o.Kind == pgcluster.OrderFollow {
			r.Order.Upstream, r.Order.Timeline, r.Order.Reclone, r.Order.Clone = o.Upstream, o.Lineage.Current(), o.Reclone, o.Clone
			r.Order.Sync = o.Sync.Names()
		}
	})
	a.orders.wakeUp()
	return nil
}

// repeated reports whether o is the current order, and takes back the agent's
// reluctance to restart a server that died.
func (a *Agent) repeated(o pgcluster.Order) bool {
	a.publisher.mu.Lock()
	defer a.publisher.mu.Unlock()
	if !reflect.DeepEqual(o, a.orders.order) {
		return false
	}
	if a.orders.held {
		a.orders.held = false
		a.orders.wakeUp()
	}
	return true
}

// sameGoal reports whether two orders differ in nothing but when the epoch's
// leader gave them.
func sameGoal(x, y pgcluster.Order) bool {
	x.Stamp = pgcluster.Stamp{Epoch: x.Stamp.Epoch}
	y.Stamp = pgcluster.Stamp{Epoch: y.Stamp.Epoch}
	return reflect.DeepEqual(x, y)
}

func (a *Agent) checkOrder(o pgcluster.Order) error {
	if o.Node != a.self {
		return fmt.Errorf("order is for node %q, this is %q", o.Node, a.self)
	}
	switch o.Kind {
	case pgcluster.OrderInit, pgcluster.OrderRecruit, pgcluster.OrderLead, pgcluster.OrderCheckpoint, pgcluster.OrderStop,
		pgcluster.OrderRestart, pgcluster.OrderRest, pgcluster.OrderRestore, pgcluster.OrderUpgrade:
	case pgcluster.OrderFollow:
		if _, ok := a.roster.member(o.Upstream); !ok || o.Upstream == a.self {
			return fmt.Errorf("order to follow %q: not another member", o.Upstream)
		}
	default:
		return fmt.Errorf("order kind %q is unknown", o.Kind)
	}
	if own := a.publisher.Report().SystemID; o.SystemID != "" && own != "" && own != o.SystemID && !a.state.get().replaced(own, o.Generation) {
		return fmt.Errorf("%w: system id %s, ordered %s", pgcluster.ErrWrongSystem, own, o.SystemID)
	}
	return nil
}

const (
	retryInterval  = 200 * time.Millisecond
	reviewInterval = time.Second
)

// reconcile carries out the current order until ctx ends, again after a failure,
// and again when the node has slipped from it.
func (a *Agent) reconcile(ctx context.Context) {
	defer a.work.closeWork(ctx)
	pause := reviewInterval
	for {
		next := time.After(pause)
		if pause == reviewInterval {
			next = poll.Tick(pause)
		}
		select {
		case <-ctx.Done():
			return
		case <-a.orders.wake:
		case <-next:
		}
		pause = a.attempt(ctx)
	}
}

// attempt tries once to carry out the current order and returns when to look again.
func (a *Agent) attempt(ctx context.Context) time.Duration {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a.publisher.mu.Lock()
	o, number, held := a.orders.order, a.orders.accepted, a.orders.held
	idle := number == 0 || held || (a.publisher.report.Order.Done && satisfied(o, a.publisher.report))
	a.orders.interrupt = cancel
	a.publisher.mu.Unlock()
	if idle {
		a.review(ctx, o)
		return reviewInterval
	}
	err := a.checkOrder(o) // again: the data may have come after the order
	if err == nil {
		err = a.server.settle(ctx)
	}
	if err == nil && o.Kind != pgcluster.OrderRest {
		if err = a.upgrader.changer.changeOver(ctx, o); err == nil {
			err = a.takeover.takeOver(ctx, o)
		}
	}
	if err == nil {
		if o.Kind != pgcluster.OrderLead {
			a.rules.keepFresh(ctx, nil)
		}
		err = a.carryOut(ctx, o)
	}
	if ctx.Err() != nil {
		return 0 // another order, or the end
	}
	a.publisher.metrics.attempt(o.Kind, err)
	return a.finish(ctx, o.Kind, number, err)
}

// review mends what can slip without a report that shows it.
func (a *Agent) review(ctx context.Context, o pgcluster.Order) {
	r := a.publisher.Report()
	if !r.Order.Done || !r.Running() {
		return
	}
	var err error
	switch o.Kind {
	case pgcluster.OrderLead:
		err = a.leader.serve(ctx, o.Stamp.Epoch)
	case pgcluster.OrderFollow, pgcluster.OrderRestart:
		var stopped bool
		if stopped, err = a.server.stopLacking(ctx); stopped {
			a.orders.wakeUp() // to start it again
		} else if err == nil {
			err = a.server.rehearse(ctx)
		}
	case pgcluster.OrderInit, pgcluster.OrderRecruit, pgcluster.OrderCheckpoint, pgcluster.OrderStop, pgcluster.OrderRest, pgcluster.OrderRestore,
		pgcluster.OrderUpgrade:
		return
	}
	text := ""
	if err != nil {
		text = err.Error()
	}
	if ctx.Err() == nil && text != a.lastReview {
		a.lastReview = text
		a.log.WarnContext(ctx, "reviewed", "order", string(o.Kind), "error", text) // empty once all is in order again
	}
}

func (a *Agent) carryOut(ctx context.Context, o pgcluster.Order) error {
	switch o.Kind {
	case pgcluster.OrderInit:
		return a.leader.initialize(ctx, o)
	case pgcluster.OrderRecruit:
		return a.recruiter.recruit(ctx, o)
	case pgcluster.OrderLead:
		return a.leader.lead(ctx, o)
	case pgcluster.OrderFollow:
		return a.joiner.follow(ctx, o)
	case pgcluster.OrderCheckpoint:
		return a.checkpoint(ctx)
	case pgcluster.OrderStop:
		return a.recruiter.stopInOrder(ctx, o)
	case pgcluster.OrderRestart:
		return a.joiner.restart(ctx, o)
	case pgcluster.OrderRestore:
		return a.joiner.takeRestored(ctx, o)
	case pgcluster.OrderUpgrade:
		return a.upgrader.carryOut(ctx, o.Upgrade)
	case pgcluster.OrderRest:
		return nil
	default:
		return fmt.Errorf("order kind %q is unknown", o.Kind)
	}
}

// satisfied reports whether r shows what o asks for, of an order that was carried
// out before. Only orders that describe a lasting state can slip.
func satisfied(o pgcluster.Order, r pgcluster.Report) bool {
	switch o.Kind {
	case pgcluster.OrderLead:
		return r.Running() && r.Role == pgcluster.RolePrimary && r.SyncNames == o.Sync.Names()
	case pgcluster.OrderFollow:
		return r.Running() && r.Role == pgcluster.RoleStandby && (r.Receiver.Streaming || r.Delaying)
	case pgcluster.OrderRecruit:
		return !r.Running() || r.Role != pgcluster.RolePrimary // promoted by hand
	case pgcluster.OrderInit, pgcluster.OrderCheckpoint, pgcluster.OrderStop, pgcluster.OrderRestart, pgcluster.OrderRest, pgcluster.OrderRestore,
		pgcluster.OrderUpgrade:
		return true
	default:
		return true
	}
}

// archiveWait is how long a switchover waits for the archiver, while clients are served.
const archiveWait = 5 * time.Second

// checkpoint makes a fast stop short.
func (a *Agent) checkpoint(ctx context.Context) error {
	a.publisher.step("checkpoint")
	began := time.Now()
	conn, err := a.work.admin(ctx)
	if err != nil {
		return err
	}
	if _, err := conn.Exec(ctx, "CHECKPOINT"); err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	if !a.archive.Behind() {
		return nil
	}
	a.publisher.step("letting the archiver finish")
	return a.archive.Await(ctx, began.Add(archiveWait))
}

// errNoData is the answer to orders that need a data directory.
var errNoData = errors.New("there are no data here, or those of a rewind that was broken off: they are copied once a primary is open")
