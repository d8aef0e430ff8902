package lease

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Nodes sends lease requests to other nodes.
type Nodes interface {
	// Lease requests a grant from node id.
	Lease(ctx context.Context, id pgcluster.NodeID) (pgcluster.Grant, error)
	// Confirm returns pgcluster.ErrStaleOrder if node id has pledged to an epoch above epoch, which means that the node
	// has promised to reject older epochs. Confirm returns nil if the node has made no such pledge.
	Confirm(ctx context.Context, id pgcluster.NodeID, epoch uint64) error
}

// Options configures a Keeper. All fields except Now are required.
type Options struct {
	Self    pgcluster.NodeID
	State   func() (s failover.State, index uint64) // Returns the state that this node has applied.
	Changed func(after uint64) <-chan struct{}      // The channel is closed once a newer state is applied.
	Leader  func() pgcluster.NodeID                 // Returns the Raft leader, or "" if it is unknown.
	// Verify returns nil if this node is the Raft leader at some moment after the call and has applied all earlier
	// entries.
	Verify   func(ctx context.Context) error
	Report   func() pgcluster.Report // Returns the local agent's report.
	Nodes    Nodes
	Now      func() time.Duration // Defaults to Boottime.
	Logger   *slog.Logger
	Registry prometheus.Registerer
}

// Timeouts of one renewal attempt.
const (
	leaderTimeout = 300 * time.Millisecond // The wait for the leader before all nodes are asked.
	renewTimeout  = time.Second
)

// errNoGrant means that this node cannot grant a lease.
var errNoGrant = errors.New("this node is not a primary that can grant a lease")

// Keeper holds and renews the lease of one node. It is safe for concurrent use.
type Keeper struct {
	o       Options
	metrics *metrics

	mu      sync.Mutex
	lease   Lease
	renewed chan struct{} // Closed and replaced whenever waiters should check again.
}

// New returns a Keeper that holds no lease until Run is called.
func New(o Options) *Keeper {
	if o.Now == nil {
		o.Now = Boottime
	}
	k := &Keeper{o: o, renewed: make(chan struct{})}
	k.metrics = newMetrics(o.Registry, func() float64 { return k.Left().Seconds() })
	return k
}

// Run renews the lease every Interval, and whenever the cluster state changes, until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	held := true // Start as held, so that the first failure is logged.
	for ctx.Err() == nil {
		_, index := k.o.State()
		changed, next := k.o.Changed(index), poll.Tick(Interval)
		err := k.renew(ctx)
		if hasLease := k.Left() > 0; hasLease != held && ctx.Err() == nil {
			held = hasLease
			k.logStatus(ctx, held, err)
		}
		select {
		case <-ctx.Done():
		case <-next:
		case <-changed:
			k.wake() // The new state may change whether writes need the lease.
		}
	}
	return nil
}

func (k *Keeper) logStatus(ctx context.Context, held bool, err error) {
	l := k.current()
	if held {
		k.o.Logger.InfoContext(ctx, "node lease acquired", "epoch", l.Epoch, "source", string(l.Source))
		return
	}
	k.o.Logger.WarnContext(ctx, "this node has no lease, so its knowledge of the primary may be out of date", "epoch", l.Epoch, "error", err)
}

// current returns a copy of the lease.
func (k *Keeper) current() Lease {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.lease
}

// Left returns the remaining time of the lease for the current epoch, as this node knows it.
func (k *Keeper) Left() time.Duration {
	s, _ := k.o.State()
	return k.current().Left(k.o.Now(), s.Primary.Epoch)
}

// Until returns the expiry of the current epoch's lease on the Boottime clock. The time is in the past if the lease has
// expired, and 0 if the lease belongs to another epoch.
func (k *Keeper) Until() time.Duration {
	s, _ := k.o.State()
	l := k.current()
	if l.Epoch != s.Primary.Epoch {
		return 0
	}
	return l.Until
}

// Awaits returns nil if the node may now respond with the result of work on the primary of epoch. The argument writes is
// true for a write and false for a read. Reads require the lease of that epoch. Writes require it only while the primary
// has no synchronous standby. If the required lease is missing, Awaits returns a channel that is closed when the caller
// should check again.
func (k *Keeper) Awaits(epoch uint64, writes bool) <-chan struct{} {
	s, _ := k.o.State()
	now := k.o.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	protectedByStandbys := writes && !commitsAreAsync(s) && !k.lease.Alone
	if protectedByStandbys || k.lease.Left(now, epoch) > 0 {
		return nil
	}
	return k.renewed
}

// commitsAreAsync reports whether the primary in s accepts clients and its commits wait for no standby (k = 0), now or
// after a pending change.
func commitsAreAsync(s failover.State) bool {
	if s.Primary.Access != failover.AccessOpen {
		return false
	}
	return s.Sync.Durable.K == 0 || s.Sync.Pending != nil && s.Sync.Pending.K == 0
}

// applyGrant renews the lease with a grant that was requested at requestedAt, and reports whether the lease was
// extended.
func (k *Keeper) applyGrant(requestedAt time.Duration, g pgcluster.Grant) (extended bool) {
	k.mu.Lock()
	next := k.lease.Renewed(requestedAt, g)
	extended = next.Until > k.lease.Until || next.Epoch != k.lease.Epoch
	k.lease = next
	k.mu.Unlock()
	if extended {
		k.metrics.countRenewal(g.Source)
		k.wake()
	}
	return extended
}

// wake closes the channel that Awaits has returned, so that its callers check the lease again.
func (k *Keeper) wake() {
	k.mu.Lock()
	defer k.mu.Unlock()
	close(k.renewed)
	k.renewed = make(chan struct{})
}

// Grant handles another node's lease request. The Raft leader grants a full lease, and the primary grants the remainder
// of its own lease. On any other node, the error wraps failover.ErrNotLeader.
func (k *Keeper) Grant(ctx context.Context) (pgcluster.Grant, error) {
	err := k.o.Verify(ctx)
	if err == nil {
		s, _ := k.o.State()
		return pgcluster.Grant{Epoch: s.Primary.Epoch, For: Length, Alone: commitsAreAsync(s), Source: pgcluster.GrantLeader}, nil
	}
	r, l := k.o.Report(), k.current()
	left := l.Left(k.o.Now(), r.Led)
	if left > 0 && isOpenPrimary(r) {
		return pgcluster.Grant{Epoch: l.Epoch, For: left, Alone: l.Alone, Source: pgcluster.GrantPrimary}, nil
	}
	return pgcluster.Grant{}, fmt.Errorf("%w: %w", failover.ErrNotLeader, errNoGrant)
}

// isOpenPrimary reports whether r shows a primary that accepts clients in the latest epoch that it has pledged to. In a
// report, Led is the last epoch in which the node became primary, and Open is the epoch in which it admits clients.
func isOpenPrimary(r pgcluster.Report) bool {
	return r.Running() && r.Role == pgcluster.RolePrimary && r.Led > 0 && r.Open == r.Led && r.Pledged.Epoch == r.Led
}

// Confirm returns nil if this node has pledged to no epoch above epoch, and
// pgcluster.ErrStaleOrder if it has.
func (k *Keeper) Confirm(epoch uint64) error {
	if p := k.o.Report().Pledged.Epoch; p > epoch {
		return fmt.Errorf("%w: cannot confirm epoch %d, because this node has accepted the later epoch %d", pgcluster.ErrStaleOrder, epoch, p)
	}
	return nil
}
