package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Log stores the replicated cluster state.
//
// Save returns failover.ErrStale unless the current state still has index base, failover.ErrNotLeader on a follower,
// and failover.ErrUncertain if the outcome is unknown. The channel from Changed is closed once this node has applied a
// state whose Raft log index is higher than after.
type Log interface {
	State() (s failover.State, index uint64)
	Save(ctx context.Context, base uint64, s failover.State) (index uint64, err error)
	Changed(after uint64) <-chan struct{}
}

// Leadership reports and transfers Raft leadership.
//
// LeaderCh delivers true when this node becomes the leader, and false when it stops being the leader. It can deliver true
// twice in a row if leadership was lost and regained in between. Barrier waits until this node has applied all committed
// entries, and returns the term in which it leads.
type Leadership interface {
	LeaderCh() <-chan bool
	Barrier(ctx context.Context) (term uint64, err error)
	Term() uint64
	TransferLeadership(ctx context.Context, to pgcluster.NodeID) error
}

// Group is the Raft configuration. ChangeGroup applies one single-server change.
type Group interface {
	Servers() []failover.Server
	ChangeGroup(ctx context.Context, c failover.GroupChange) error
}

// Options configures a Controller. All fields except Site are required.
type Options struct {
	Self       pgcluster.NodeID
	Members    []pgcluster.Member // The initial members, which are saved at the first start and observed until then.
	Policy     failover.Policy
	Log        Log
	Leadership Leadership
	Group      Group
	Nodes      Nodes
	Logger     *slog.Logger
	Registry   prometheus.Registerer

	// Site returns the observation of the other site, with times that count from origin.
	Site func(origin time.Time) failover.SiteView
}

const (
	decisionInterval = 100 * time.Millisecond // Time between decisions when no event wakes the loop.
	saveTimeout      = 2 * time.Second
	barrierTimeout   = 5 * time.Second
	moveInterval     = 5 * time.Second // Time between attempts to transfer leadership.
	moveTimeout      = 2 * time.Second // The timeout of one such attempt.
)

// Controller observes all nodes continuously, and makes decisions while this node is the Raft leader.
type Controller struct {
	o        Options
	observer *observer
	metrics  *metrics
	term     atomic.Uint64 // The Raft term in which this node decides, or 0.

	// Only the decision loop uses the following fields.
	movedAt time.Time // The last attempt to transfer leadership.
	moves   int       // The number of such attempts.
	group   groupReconciler
}

// New returns a Controller that does nothing until Run.
func New(o Options) *Controller {
	return &Controller{o: o, observer: newObserver(o), metrics: newMetrics(o.Registry, o.Log)}
}

// View returns this node's current observations of all members.
func (c *Controller) View() failover.View {
	v := c.observer.view()
	if c.o.Site != nil {
		v.Site = c.o.Site(c.observer.start)
	}
	return v
}

// Wake makes the Raft leader decide now, because the observation of the other site has changed.
func (c *Controller) Wake() { c.observer.wakeUp() }

// Run observes the nodes and follows leadership changes until ctx ends. It sends orders (commands to the agents that manage the
// nodes' PostgreSQL) only while this node is the leader, and waits for orders in flight before it returns.
func (c *Controller) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { c.observer.run(ctx) })
	for {
		select {
		case <-ctx.Done():
			return nil
		case isLeader := <-c.o.Leadership.LeaderCh():
			if isLeader {
				c.leadUntilLost(ctx)
			}
		}
	}
}

// leadUntilLost runs the decision loop until this node loses leadership or ctx ends.
func (c *Controller) leadUntilLost(ctx context.Context) {
	leadCtx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { c.runLeaderTerms(leadCtx) })
	defer wg.Wait()
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return
		case isLeader := <-c.o.Leadership.LeaderCh():
			if !isLeader {
				return
			}
		}
	}
}

// runLeaderTerms runs the decision loop once per Raft term. If leadership was lost and regained unnoticed, the new term
// needs a new Raft barrier, and its orders must carry the new term.
func (c *Controller) runLeaderTerms(ctx context.Context) {
	for ctx.Err() == nil {
		barrierCtx, cancel := context.WithTimeout(ctx, barrierTimeout)
		term, err := c.o.Leadership.Barrier(barrierCtx)
		cancel()
		if err == nil {
			c.runTerm(ctx, term)
			continue
		}
		if !errors.Is(err, failover.ErrNotLeader) && ctx.Err() == nil {
			c.o.Logger.WarnContext(ctx, "Raft barrier failed, so this node cannot act as leader yet; retrying", "error", err)
		}
		sleep(ctx, decisionInterval)
	}
}

// runTerm runs the decision loop until the term or ctx ends.
func (c *Controller) runTerm(ctx context.Context, term uint64) {
	ctx, stop := context.WithCancel(ctx)
	orders := newDispatcher(ctx, c.o, c.metrics)
	defer orders.wait()
	defer stop()
	c.o.Logger.InfoContext(ctx, "this node is now the Raft leader", "term", term)
	c.group = newGroupReconciler(c.o)
	c.term.Store(term)
	c.observer.isLeader.Store(true)
	c.metrics.leading.Set(1)
	defer func() {
		c.term.Store(0)
		c.observer.isLeader.Store(false)
		c.metrics.leading.Set(0)
		c.o.Logger.InfoContext(ctx, "this node is no longer the Raft leader", "term", term)
	}()
	for ctx.Err() == nil && c.o.Leadership.Term() == term {
		index, changed, err := c.runStep(ctx, term, orders)
		switch {
		case errors.Is(err, failover.ErrNotLeader):
			return
		case changed, errors.Is(err, failover.ErrStale):
			continue
		case err != nil && ctx.Err() == nil:
			c.o.Logger.WarnContext(ctx, "failed to save the cluster state in Raft; retrying with a new decision", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-c.nextTick():
		case <-c.observer.wake:
		case <-c.o.Log.Changed(index):
		}
	}
}

// nextTick returns a channel that fires when the next periodic decision is due.
func (c *Controller) nextTick() <-chan time.Time {
	if s, _ := c.o.Log.State(); c.observer.isIdle(s) {
		return poll.Tick(idleInterval)
	}
	return time.After(decisionInterval)
}

// runStep observes, decides, saves and then sends orders, in that order. It returns the index of the resulting state
// and whether the state changed.
func (c *Controller) runStep(ctx context.Context, term uint64, orders *dispatcher) (index uint64, changed bool, err error) {
	prev, index := c.o.Log.State()
	view := c.View()
	next, toSend := c.decide(prev, view)
	if !reflect.DeepEqual(prev, next) {
		if index, err = c.save(ctx, index, prev, next); err != nil {
			return index, false, err
		}
		changed = true
	}
	// If the term has ended during this step, the state may stem from a later term. An agent would then prefer that term's
	// delayed orders to these newer ones.
	if c.o.Leadership.Term() != term {
		return index, changed, failover.ErrNotLeader
	}
	for _, o := range toSend {
		o.Stamp.Term, o.Stamp.Index = term, index
		orders.send(o)
	}
	c.moveLeadership(ctx, next, view, orders)
	c.group.reconcile(ctx, next, index, view, &orders.wg)
	return index, changed, nil
}

// decide returns the next state and the orders to send. At the cluster's first start, it only records the initial
// members.
func (c *Controller) decide(prev failover.State, view failover.View) (failover.State, []pgcluster.Order) {
	if len(prev.Members) == 0 {
		prev.Members = c.o.Members
		prev.SingleNode = len(c.o.Members) == 1 // xpd run accepts one initial member only with --single-node.
		prev.Settings.Version = 1
		return prev, nil
	}
	if prev.SingleNode {
		for _, srv := range c.o.Group.Servers() {
			if srv.Voter {
				view.Voters = append(view.Voters, srv.ID)
			}
		}
	}
	next, orders := failover.Decide(prev, view, c.o.Policy)
	return failover.AdvanceBackups(failover.AdvanceTrial(next, view, c.o.Policy), view, c.o.Policy), orders
}

// save replaces prev, which has index base, with next. It then logs the change and updates the metrics.
func (c *Controller) save(ctx context.Context, base uint64, prev, next failover.State) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	index, err := c.o.Log.Save(ctx, base, next)
	if err != nil {
		return base, err
	}
	c.recordChange(ctx, prev, next)
	return index, nil
}

// moveLeadership transfers Raft leadership to a more suitable node, if there is one; see failover.MoveLeadership.
func (c *Controller) moveLeadership(ctx context.Context, s failover.State, v failover.View, orders *dispatcher) {
	if time.Since(c.movedAt) < moveInterval {
		return
	}
	candidates, reason := failover.MoveLeadership(s, v, c.o.Policy, c.o.Self)
	candidates = c.filterVoters(candidates)
	if len(candidates) == 0 {
		return
	}
	to := candidates[c.moves%len(candidates)] // Rotate through the candidates, in case the last transfer failed.
	c.moves++
	c.movedAt = time.Now()
	orders.wg.Go(func() {
		moveCtx, cancel := context.WithTimeout(ctx, moveTimeout)
		defer cancel()
		err := c.o.Leadership.TransferLeadership(moveCtx, to)
		if err == nil {
			c.observer.recordLeadershipMove()
			c.o.Logger.InfoContext(ctx, "transferred Raft leadership to another node", "to", to, "reason", reason)
		} else if ctx.Err() == nil {
			c.o.Logger.WarnContext(ctx, "failed to transfer Raft leadership; this node remains the leader", "to", to, "reason", reason, "error", err)
		}
	})
}

// filterVoters returns the nodes in ids that are Raft voters and can therefore lead.
func (c *Controller) filterVoters(ids []pgcluster.NodeID) []pgcluster.NodeID {
	if len(ids) == 0 {
		return nil
	}
	servers := c.o.Group.Servers()
	return slices.DeleteFunc(ids, func(id pgcluster.NodeID) bool {
		return !slices.ContainsFunc(servers, func(v failover.Server) bool { return v.ID == id && v.Voter })
	})
}

// Change replaces the cluster state with the result of f, and returns the new state once Raft has committed it. The
// function f may be called several times and must have no side effects. Change returns f's error, failover.ErrNotLeader
// on a follower, or failover.ErrUncertain if leadership or ctx ended before the commit.
func (c *Controller) Change(ctx context.Context, f func(failover.State, failover.View) (failover.State, error)) (failover.State, error) {
	for {
		if c.term.Load() == 0 {
			return failover.State{}, fmt.Errorf("change the cluster state: %w", failover.ErrNotLeader)
		}
		prev, base := c.o.Log.State()
		if len(prev.Members) == 0 {
			return failover.State{}, fmt.Errorf("change the cluster state: %w", failover.ErrNotLeader)
		}
		next, err := f(prev, c.View())
		if err != nil {
			return failover.State{}, err
		}
		if reflect.DeepEqual(prev, next) {
			return prev, nil
		}
		_, err = c.save(ctx, base, prev, next)
		switch {
		case err == nil:
			return next, nil
		case !errors.Is(err, failover.ErrStale):
			return failover.State{}, fmt.Errorf("change the cluster state: %w", err)
		}
	}
}
