package daemon

import (
	"context"
	"errors"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/lease"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/pool"
)

// errNoLease is returned while another primary may have been opened that this node
// has not heard of.
var errNoLease = errors.New("this node has no lease: what it knows of the primary may be out of date")

// keepLease makes the keeper of this node's lease. It is asked for nothing before Raft
// is open.
func (d *daemon) keepLease() {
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

// leased is the agent, with what is left of the node's lease in its reports, and how long
// it has heard a Raft leader.
type leased struct {
	nodeAgent

	lease   *lease.Keeper
	touch   func() (leader, before time.Duration)
	folder  func() string
	certs   *certs.Store // nil: nothing is encrypted
	served  *requests
	backups *backups
	peers   func() []failover.Peer
	untold  func() []string
	sinks   func() []string
	feeds   func() []string
	pools   *pool.Pools
}

// reporting returns the agent as others see it. Raft is open by then.
func (d *daemon) reporting() leased {
	peers := func() []failover.Peer {
		s, _ := d.raft.State()
		return failover.Peers(d.Node, s, d.controller.View(), d.pools.Lost())
	}
	return leased{d.agent, d.lease, d.raft.Touch, d.folderName, d.certs, &d.served, &d.backups, peers, d.courier.Failing, d.sinks.Troubles, d.feeds.Troubles, d.pools}
}

// Changed is the agent's.
func (a leased) Changed(ctx context.Context, after uint64) pgcluster.Report {
	r := a.nodeAgent.Changed(ctx, after)
	r.LeaseLeft = a.lease.Left()
	r.LeaderFor, r.Leaderless = a.touch()
	r.Folder, r.AnyName, r.Roster = a.folder(), true, true
	r.Tries, r.Upgrades, r.Requests = true, true, a.served.recent(time.Now())
	r.Backups, r.Untold, r.Sinks, r.Feeds = a.backups.status(), a.untold(), a.sinks(), a.feeds()
	if a.pools.Exhausted() {
		r.Pool = new(a.pools.Use())
	}
	if a.certs != nil {
		r.UnusedTLS, r.CertificateEnds = a.certs.Unused(), a.certs.NotAfter()
	}
	for _, p := range a.peers() {
		if !p.Hears() && p.Heard >= 0 { // one that was never heard may not have been asked yet
			r.Unheard = append(r.Unheard, p.Node)
		}
		if !p.Reaches() {
			r.Unreached = append(r.Unreached, p.Node)
		}
	}
	return r
}
