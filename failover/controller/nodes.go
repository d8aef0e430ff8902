package controller

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Nodes is the client for the agents of all members. An agent manages its node's PostgreSQL and carries out commands, called orders.
type Nodes interface {
	// Report long-polls node id. It returns as soon as the report's sequence number (Seq) differs from after, or returns the
	// current report after wait.
	Report(ctx context.Context, id pgcluster.NodeID, after uint64, wait time.Duration) (pgcluster.Report, error)
	// Order returns nil once o.Node has accepted o, or pgcluster.ErrStaleOrder if the order is outdated.
	Order(ctx context.Context, o pgcluster.Order) error
	// Identity returns the identity of node id, including its applied Raft index.
	Identity(ctx context.Context, id pgcluster.NodeID) (pgcluster.Identity, error)
}

// Agent is this node's in-process agent.
type Agent interface {
	// Submit returns nil once the agent has accepted the order o.
	Submit(ctx context.Context, o pgcluster.Order) error
	// Changed returns the report as soon as its Seq exceeds after or ctx ends.
	Changed(ctx context.Context, after uint64) pgcluster.Report
}

// Reach implements Nodes and calls the local agent directly, so that a node's knowledge of itself does not depend on
// the network.
type Reach struct {
	self   pgcluster.NodeID
	local  Agent
	others Nodes
}

// ShortCut returns a Reach that calls the agent local for node self, and the network client others for all other nodes.
func ShortCut(self pgcluster.NodeID, local Agent, others Nodes) Reach {
	return Reach{self: self, local: local, others: others}
}

// Report implements Nodes.
func (r Reach) Report(ctx context.Context, id pgcluster.NodeID, after uint64, wait time.Duration) (pgcluster.Report, error) {
	if id != r.self {
		return r.others.Report(ctx, id, after, wait)
	}
	waitCtx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return r.local.Changed(waitCtx, after), ctx.Err()
}

// Order implements Nodes.
func (r Reach) Order(ctx context.Context, o pgcluster.Order) error {
	if o.Node != r.self {
		return r.others.Order(ctx, o)
	}
	return r.local.Submit(ctx, o)
}

// Identity implements Nodes. It is only called for other nodes.
func (r Reach) Identity(ctx context.Context, id pgcluster.NodeID) (pgcluster.Identity, error) {
	return r.others.Identity(ctx, id)
}
