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

// Agent runs the PostgreSQL server of one node. It accepts orders, in which the cluster's controller describes the
// node's desired state, and delegates each order to one of several independent components.
//
// Its methods are safe for concurrent use at any time, but orders are executed only while Run is running.
type Agent struct {
	self         pgcluster.NodeID
	binaries     *binaries
	stopOnExit   bool
	paths        paths
	owner        userfs.Owner
	state        *stateFile // the durable state
	publisher    *publisher // holds the node's report
	orders       *orders    // holds the current order
	members      *memberList
	dialer       *dialer
	work         *workSession  // the connection on which orders are executed
	rules        *ruleSessions // verifies that synchronous_standby_names is in effect
	userSettings *pgconf.UserSettings
	conf         *configuration
	postmaster   *postmaster.Postmaster
	storage      *storage
	archive      *archive.Archive
	slotManager  *slotManager
	observer     *observer // probes the server's role and WAL positions
	server       *server
	leader       *leader           // makes the node the primary; unrelated to the Raft leader
	recruiter    *recruiter        // detaches the node from the old primary, or stops the server
	joiner       *joiner           // makes the node a standby
	adopter      *adopter          // takes over data that xpd did not create
	maintainer   *maintainer       // runs periodic checks of settings, roles and slots
	monitor      *monitor          // checks that connections, writes and WAL flushes succeed
	mover        *environmentMover // moves an adopted server's environment variables out of the data directory
	unblocker    *replayUnblocker  // terminates standby queries that block WAL replay
	diskGuard    *diskGuard        // restricts writes before the disks are full
	hosts        *hostResolver
	upgrader     *upgrader
	releases     chan pgcluster.NodeID // passes the argument of Release to Run
	log          *slog.Logger

	// The following fields are used only by the reconcile loop.
	lastError    string        // the error of the last attempt, so that a repeated error is logged once
	failures     failureStreak // consecutive failures of the order numbered failingOrder
	failingOrder uint64
	lastReview   string // the error of the last reviewOrder call
}

// New creates an agent. It reads the agent's saved state and changes nothing. Until Run has inspected the server, the
// report shows PostgreSQL as starting.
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
	if o, err = o.withBinaries(owner, p.data, state.get()); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if err := o.nodeConfig(p).Check(); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if o.limits == (limits{}) {
		o.limits = defaultLimits()
	}
	if o.lookup == nil {
		o.lookup = net.DefaultResolver.LookupNetIP
	}
	parts := &components{paths: p, owner: owner, state: state}
	return parts.assemble(o), nil
}

// Run attaches to a running PostgreSQL server or determines how the server exited, and then executes orders until ctx
// ends. It leaves PostgreSQL running unless StopOnExit is set, and returns after all of its goroutines have exited. If
// Run returns a [*VersionError], the caller must create a new agent.
func (a *Agent) Run(ctx context.Context) error {
	parent := ctx
	ctx, end := context.WithCancel(ctx)
	defer end()
	defer a.state.close()
	defer a.postmaster.Detach()
	if primary := a.state.get().Released; primary != "" {
		a.runRelease(ctx, primary)
		return nil
	}
	if err := a.startUp(ctx); err != nil {
		if ctx.Err() != nil {
			return nil // the error was caused by the shutdown
		}
		return err
	}
	var loops sync.WaitGroup
	loops.Go(func() { a.observer.probe(ctx) })
	loops.Go(func() { a.monitor.heartbeat(ctx) })
	loops.Go(func() { a.monitor.checkConnects(ctx) })
	loops.Go(func() { a.leader.commitBarriers(ctx) })
	loops.Go(func() { a.slotManager.run(ctx) })
	loops.Go(func() { a.reconcile(ctx) })
	loops.Go(func() { a.conf.run(ctx) })
	loops.Go(func() { a.conf.watchCerts(ctx) })
	loops.Go(func() { a.maintainer.run(ctx) })
	loops.Go(func() { a.storage.watchDisks(ctx) })
	loops.Go(func() { a.conf.watchWALSettings(ctx) })
	loops.Go(func() { a.diskGuard.run(ctx) })
	loops.Go(func() { a.publisher.health.reads.watch(ctx, a.owner, a.paths.data) })
	loops.Go(func() { a.monitor.checkWrites(ctx) })
	loops.Go(func() { a.archive.Run(ctx) })
	loops.Go(func() { a.joiner.precloner.run(ctx) })
	loops.Go(func() { a.mover.run(ctx) })
	loops.Go(func() { a.unblocker.run(ctx) })
	loops.Go(func() { a.hosts.run(ctx) })
	loops.Go(func() { a.server.binaryCopy.run(ctx) })
	loops.Go(func() { a.upgrader.rollback.run(ctx) })
	select {
	case <-ctx.Done():
	case other := <-a.joiner.otherVersion: // the node has no data, so there is no server to stop
		end()
		loops.Wait()
		return other
	case primary := <-a.releases:
		end()
		loops.Wait()
		a.runRelease(parent, primary)
		return nil
	}
	if !a.stopOnExit {
		loops.Wait()
		return nil
	}
	a.publisher.publish(func(r *pgcluster.Report) { r.Stopping = true })
	loops.Wait()
	return a.server.stop(context.WithoutCancel(ctx), fastStopTimeout)
}

// startUp creates the node's directories and takes control of any existing data and server.
func (a *Agent) startUp(ctx context.Context) error {
	if err := a.postmaster.CheckHost(); err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	for _, dir := range []string{a.paths.pg, string(a.paths.conf), a.paths.run, a.paths.log, a.paths.diverged} {
		if err := a.owner.MkdirAndChown(dir); err != nil {
			return fmt.Errorf("agent: create directory: %w", err)
		}
	}
	if dir := filepath.Dir(a.paths.pg); a.owner.Credential != nil && a.owner.MayWrite(dir) {
		a.log.WarnContext(ctx, "PostgreSQL's OS user can replace files that xpd writes as root: "+
			"make root the owner of this directory, or run xpd as PostgreSQL's OS user", "folder", dir)
	}
	if err := a.upgrader.switcher.finishSwitch(ctx); err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	if err := a.adopter.checkDataDir(ctx); err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	if err := a.userSettings.Validate(ctx); err != nil {
		a.log.WarnContext(ctx, "cannot validate the PostgreSQL settings, will retry", "error", err)
	}
	a.conf.retuneInitialSettings(ctx, a.paths.data)
	a.hosts.resolveAll(ctx, startupLookupTimeout)
	a.storage.reportDiverged()
	found, err := a.server.findServer(ctx)
	if err != nil {
		return fmt.Errorf("agent: check for a running PostgreSQL server: %w", err)
	}
	if s := a.postmaster.Server(); s != nil && s.Foreign {
		return a.adopter.handleForeignServer(ctx)
	}
	if !found {
		if a.adopter.isForeign() { // the agent must not kill processes on data that it has not adopted
			a.server.inspectStopped(ctx)
			return nil
		}
		if err := a.postmaster.KillOrphans(ctx); err != nil {
			return fmt.Errorf("agent: %w", err)
		}
		a.server.inspectStopped(ctx)
		return nil
	}
	return a.attachRunning(ctx)
}

// attachRunning takes control of a server that the previous xpd process started.
func (a *Agent) attachRunning(ctx context.Context) error {
	a.log.InfoContext(ctx, "attaching to the running PostgreSQL server", "pid", a.postmaster.Server().PID)
	damaged := a.storage.damage() != "" // damage is reported, and a clone repairs it
	if err := a.server.findMinimumSettings(ctx); err != nil && !damaged {
		return fmt.Errorf("agent: %w", err)
	}
	// The previous xpd process may have exited after saving settings but before writing the files.
	if err := a.conf.apply(func(*settings) {}); err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	c, err := wal.ReadControl(ctx, a.owner, a.binaries.dir(), a.paths.data)
	if err != nil && !damaged {
		return fmt.Errorf("agent: %w", err)
	}
	a.publisher.publish(func(r *pgcluster.Report) { r.SystemID = c.SystemID })
	return nil
}

// Submit accepts an order. It returns nil once the order's stamp (its fencing token: epoch, Raft term and Raft index) is
// durable and the order has replaced the previous order. Repeating an order has no effect, except that the agent
// retries if PostgreSQL has crashed in the meantime.
//
// Submit returns [pgcluster.ErrStaleOrder] if the stamp is below the highest accepted stamp, and
// [pgcluster.ErrWrongSystem] if the data directory belongs to another cluster.
func (a *Agent) Submit(ctx context.Context, o pgcluster.Order) error {
	if err := a.checkOrder(o); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if a.acceptRepeated(o) {
		return nil
	}
	a.storage.freeReserveFor(ctx, o)
	_, err := a.state.update(func(s *savedState) error {
		if o.Stamp.Before(s.Pledged) {
			return fmt.Errorf("%w: node %s received the command %+v, but has already accepted the newer command %+v",
				pgcluster.ErrStaleOrder, a.self, o.Stamp, s.Pledged)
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
		return fmt.Errorf("%w: node %s has already accepted a newer command from the Raft leader", pgcluster.ErrStaleOrder, a.self)
	}
	resume := a.orders.holdAfterCrash // the agent was waiting for an order before it restarts a crashed server
	a.orders.holdAfterCrash = false
	if sameGoal(o, a.orders.order) && (o.Kind != pgcluster.OrderCheckpoint || !a.publisher.report.Order.Done) {
		// Only the stamp has changed, so work such as a running clone need not start over.
		a.orders.order = o
		a.publisher.publishLocked(func(r *pgcluster.Report) {
			a.state.get().fillReport(r)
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
		a.state.get().fillReport(r)
		r.Order = pgcluster.OrderStatus{Kind: o.Kind, Stamp: o.Stamp, Step: "accepted", Upgrade: o.Upgrade, Replay: o.Replay}
		if o.Kind == pgcluster.OrderFollow {
			r.Order.Upstream, r.Order.Timeline, r.Order.Reclone, r.Order.Clone = o.Upstream, o.Lineage.Current(), o.Reclone, o.Clone
			r.Order.Sync = o.Sync.Names()
		}
	})
	a.orders.wakeUp()
	return nil
}

// acceptRepeated reports whether o is the current order. If so, it also allows the agent to restart a crashed server.
func (a *Agent) acceptRepeated(o pgcluster.Order) bool {
	a.publisher.mu.Lock()
	defer a.publisher.mu.Unlock()
	if !reflect.DeepEqual(o, a.orders.order) {
		return false
	}
	if a.orders.holdAfterCrash {
		a.orders.holdAfterCrash = false
		a.orders.wakeUp()
	}
	return true
}

// sameGoal reports whether two orders are equal except for the Raft term and index in their stamps.
func sameGoal(x, y pgcluster.Order) bool {
	x.Stamp = pgcluster.Stamp{Epoch: x.Stamp.Epoch}
	y.Stamp = pgcluster.Stamp{Epoch: y.Stamp.Epoch}
	return reflect.DeepEqual(x, y)
}

// checkOrder returns an error if o is for another node, has an unknown kind or an invalid upstream, or is for a different
// cluster than the data directory belongs to.
func (a *Agent) checkOrder(o pgcluster.Order) error {
	if o.Node != a.self {
		return fmt.Errorf("the Raft leader's command is for node %q, but this is node %q", o.Node, a.self)
	}
	switch o.Kind {
	case pgcluster.OrderInit, pgcluster.OrderRecruit, pgcluster.OrderLead, pgcluster.OrderCheckpoint, pgcluster.OrderStop,
		pgcluster.OrderRestart, pgcluster.OrderRest, pgcluster.OrderRestore, pgcluster.OrderUpgrade:
	case pgcluster.OrderFollow:
		if _, ok := a.members.member(o.Upstream); !ok || o.Upstream == a.self {
			return fmt.Errorf("cannot follow %q: the upstream must be another member of the cluster", o.Upstream)
		}
	default:
		return fmt.Errorf("unknown order kind %q", o.Kind)
	}
	own := a.publisher.Report().SystemID
	otherSystem := o.SystemID != "" && own != "" && own != o.SystemID
	if otherSystem && !a.state.get().awaitsReplacement(own, o.Generation) {
		return fmt.Errorf("%w: this node has system identifier %s, but the cluster has %s", pgcluster.ErrWrongSystem, own, o.SystemID)
	}
	return nil
}

const (
	retryInterval  = 200 * time.Millisecond // the delay after a failed attempt
	reviewInterval = time.Second            // the interval between checks that a completed order is still satisfied
)

// reconcile executes the current order until ctx ends. It retries after a failure, and whenever the node drifts from
// the ordered state.
func (a *Agent) reconcile(ctx context.Context) {
	defer a.work.disconnect(ctx)
	pause := reviewInterval
	for {
		next := time.After(pause)
		if pause == reviewInterval {
			next = poll.PaceOf(ctx).Tick(pause)
		}
		select {
		case <-ctx.Done():
			return
		case <-a.orders.wake:
		case <-next:
		}
		pause = a.attemptOrder(ctx)
	}
}

// attemptOrder makes one attempt to execute the current order, and returns the delay until the next attempt or review.
func (a *Agent) attemptOrder(ctx context.Context) time.Duration {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a.publisher.mu.Lock()
	o, number, held := a.orders.order, a.orders.accepted, a.orders.holdAfterCrash
	idle := number == 0 || held || (a.publisher.report.Order.Done && isSatisfied(o, a.publisher.report))
	a.orders.interrupt = cancel
	a.publisher.mu.Unlock()
	if idle {
		a.reviewOrder(ctx, o)
		return reviewInterval
	}
	err := a.checkOrder(o) // checked again, because the data directory may have appeared after the order
	if err == nil {
		err = a.server.resolveTransientState(ctx)
	}
	if err == nil && o.Kind != pgcluster.OrderRest { // a rest order tells the agent to leave the node as it is
		if err = a.upgrader.switcher.switchGeneration(ctx, o); err == nil {
			err = a.adopter.adoptIfNeeded(ctx, o)
		}
	}
	if err == nil {
		if o.Kind != pgcluster.OrderLead {
			a.rules.reserveFresh(ctx, nil) // close the session reserved for the barrier commit, which only a primary needs
		}
		err = a.executeOrder(ctx, o)
	}
	if ctx.Err() != nil {
		return 0 // interrupted by a new order or by shutdown
	}
	a.publisher.metrics.countAttempt(o.Kind, err)
	return a.finishAttempt(ctx, o.Kind, number, err)
}

// reviewOrder repairs drift from a completed order that the report would not show. On a primary, it repairs the replication
// slots. On a standby, it triggers a restart if settings such as max_connections are lower than on the primary. Otherwise it
// warms up the queries that a promotion would run.
func (a *Agent) reviewOrder(ctx context.Context, o pgcluster.Order) {
	r := a.publisher.Report()
	if !r.Order.Done || !r.Running() {
		return
	}
	var err error
	switch o.Kind {
	case pgcluster.OrderLead:
		err = a.leader.allowStreaming(ctx, o.Stamp.Epoch)
	case pgcluster.OrderFollow, pgcluster.OrderRestart:
		var stopped bool
		if stopped, err = a.server.stopIfSettingsTooLow(ctx); stopped {
			a.orders.wakeUp() // the next attempt restarts the server
		} else if err == nil {
			err = errors.Join(a.joiner.serveCascade(ctx), a.server.warmUp(ctx))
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
		// The error is empty once the problem is resolved.
		a.log.WarnContext(ctx, "the periodic check of the completed order has a new result", "order", string(o.Kind), "error", text)
	}
}

func (a *Agent) executeOrder(ctx context.Context, o pgcluster.Order) error {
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
		return a.recruiter.stopGracefully(ctx, o)
	case pgcluster.OrderRestart:
		return a.joiner.restart(ctx, o)
	case pgcluster.OrderRestore:
		return a.joiner.installRestored(ctx, o)
	case pgcluster.OrderUpgrade:
		return a.upgrader.executeOrder(ctx, o.Upgrade)
	case pgcluster.OrderRest:
		return nil
	default:
		return fmt.Errorf("unknown order kind %q", o.Kind)
	}
}

// isSatisfied reports whether r still shows the state that the completed order o requires. Only orders that describe a
// lasting state can become unsatisfied.
func isSatisfied(o pgcluster.Order, r pgcluster.Report) bool {
	switch o.Kind {
	case pgcluster.OrderLead:
		return r.Running() && r.Role == pgcluster.RolePrimary && r.SyncNames == o.Sync.Names()
	case pgcluster.OrderFollow:
		return r.Running() && r.Role == pgcluster.RoleStandby && (r.Receiver.Streaming || r.Delaying) && (!o.IsForRelay() || r.Site.Relays != 0)
	case pgcluster.OrderRecruit:
		return !r.Running() || r.Role != pgcluster.RolePrimary // a running primary means that the node was promoted manually
	case pgcluster.OrderInit, pgcluster.OrderCheckpoint, pgcluster.OrderStop, pgcluster.OrderRestart, pgcluster.OrderRest, pgcluster.OrderRestore,
		pgcluster.OrderUpgrade:
		return true
	default:
		return true
	}
}

// errNoData is returned for orders that need a data directory when the node has none.
var errNoData = errors.New("this node's data directory is missing or was left unusable by an interrupted rewind: xpd clones the data once a primary accepts writes")
