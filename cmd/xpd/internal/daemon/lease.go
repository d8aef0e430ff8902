package daemon

import (
	"context"
	"errors"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/lease"
	"github.com/xpd-platform/xpd/pgcluster"
)

// errNoLease means that the node lease, a time-limited permission to respond from the cache, has expired. Another node
// may therefore have become the primary without this node's knowledge.
var errNoLease = errors.New("this node has no lease, so its knowledge of the primary may be out of date")

// initLease creates the manager of the node lease. Its callbacks are not called before Raft is open.
func (d *daemon) initLease() {
	d.lease = lease.New(lease.Options{
		Self:    d.Node,
		State:   func() (failover.State, uint64) { return d.raft.State() },
		Changed: func(after uint64) <-chan struct{} { return d.raft.Changed(after) },
		Leader:  func() pgcluster.NodeID { return d.raft.Leader() },
		Verify:  func(ctx context.Context) error { return d.raft.Verify(ctx) },
		Report:  d.agent.Report,
		Nodes:   d.nodes,
		Logger:  d.Logger, Registry: d.Registry,
	})
}
