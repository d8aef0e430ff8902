package httpapi

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Lease manages this node's lease, which is a time-limited permission to respond from cached state.
type Lease interface {
	// Grant returns a lease for another node, or failover.ErrNotLeader if this node cannot grant one.
	Grant(ctx context.Context) (pgcluster.Grant, error)
	// Confirm returns pgcluster.ErrStaleOrder if this node has pledged to an epoch above epoch, which means that it has
	// promised to reject older epochs. Otherwise Confirm returns nil.
	Confirm(epoch uint64) error
	// Left returns the remaining time of the current epoch's lease.
	Left() time.Duration
}

func (s *server) grantLease(r *route.Request, in wire.LeaseRequest) (pgcluster.Grant, error) {
	if err := s.checkReceiver(in.Node); err != nil {
		return pgcluster.Grant{}, err
	}
	return s.Lease.Grant(r.Context())
}

func (s *server) confirmEpoch(_ *route.Request, in wire.LeaseRequest) (route.None, error) {
	if err := s.checkReceiver(in.Node); err != nil {
		return route.None{}, err
	}
	return route.None{}, s.Lease.Confirm(in.Epoch)
}
