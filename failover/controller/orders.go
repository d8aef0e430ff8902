package controller

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	orderTimeout = time.Second
	// orderResendDelay is the delay before an accepted order is sent again while no report shows its effect. The agent needs
	// the repetition only if it has restarted.
	orderResendDelay = 250 * time.Millisecond
)

// dispatcher sends orders (commands to a node's agent) through one queue per node, so that a slow node delays no other node.
// Each queue keeps only the newest waiting order.
type dispatcher struct {
	ctx    context.Context //nolint:containedctx // The context ends with the dispatcher's Raft term.
	sender sender
	queues map[pgcluster.NodeID]chan pgcluster.Order
	wg     sync.WaitGroup
}

// newDispatcher returns a dispatcher that works until ctx ends.
func newDispatcher(ctx context.Context, o Options, m *metrics) *dispatcher {
	return &dispatcher{
		ctx: ctx, queues: map[pgcluster.NodeID]chan pgcluster.Order{},
		sender: sender{nodes: o.Nodes, logger: o.Logger, metrics: m},
	}
}

// send queues o and never blocks. It must not be called concurrently or after wait. A node's queue and goroutine are
// created on first use and last until the term ends.
func (d *dispatcher) send(o pgcluster.Order) {
	queue, known := d.queues[o.Node]
	if !known {
		queue = make(chan pgcluster.Order, 1)
		d.queues[o.Node] = queue
		s := d.sender
		d.wg.Go(func() { s.run(d.ctx, queue) })
	}
	select {
	case <-queue:
	default:
	}
	queue <- o
}

// wait blocks until the dispatcher's context has ended and all orders in flight have finished.
func (d *dispatcher) wait() { d.wg.Wait() }

// sender delivers the orders of one node.
type sender struct {
	nodes   Nodes
	logger  *slog.Logger
	metrics *metrics

	accepted   pgcluster.Order // The last order that the node accepted.
	acceptedAt time.Time
	lastError  string // The last error, kept so that it is logged only once.
}

func (s *sender) run(ctx context.Context, queue <-chan pgcluster.Order) {
	for {
		select {
		case <-ctx.Done():
			return
		case o := <-queue:
			if ctx.Err() == nil {
				s.deliver(ctx, o)
			}
		}
	}
}

// deliver sends o once, unless the node has just accepted the same order. The decision loop resends a failed order.
func (s *sender) deliver(ctx context.Context, o pgcluster.Order) {
	if time.Since(s.acceptedAt) < orderResendDelay && reflect.DeepEqual(o, s.accepted) {
		return
	}
	orderCtx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	err := s.nodes.Order(orderCtx, o)
	switch {
	case err == nil:
		s.metrics.orders.WithLabelValues(string(o.Kind), "accepted").Inc()
		s.accepted, s.acceptedAt, s.lastError = o, time.Now(), ""
		return
	case errors.Is(err, pgcluster.ErrStaleOrder):
		s.metrics.orders.WithLabelValues(string(o.Kind), "stale").Inc()
	default:
		s.metrics.orders.WithLabelValues(string(o.Kind), "failed").Inc()
	}
	if text := err.Error(); text != s.lastError && ctx.Err() == nil {
		s.lastError = text
		s.logger.WarnContext(ctx, "node did not accept a command from the Raft leader; retrying",
			"node", o.Node, "order", o.Kind, "epoch", o.Stamp.Epoch, "error", err)
	}
}
