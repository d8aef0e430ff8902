package httpapi

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Lease manages this node's lease.
type Lease interface {
	// Grant returns a lease for another node, or failover.ErrNotLeader if this node cannot grant one.
	Grant(ctx context.Context) (pgcluster.Grant, error)
	// Confirm returns nil if this node has pledged to no epoch above epoch, and
	// pgcluster.ErrStaleOrder if it has.
	Confirm(epoch uint64) error
	// Left returns the remaining time of the current epoch's lease.
	Left() time.Duration
}

func (s *server) lease(r *route.Request, in wire.LeaseRequest) (pgcluster.Grant, error) {
	if err := s.checkReceiver(in.Node); err != nil {
		return pgcluster.Grant{}, err
	}
	return s.Lease.Grant(r.Context())
}

func (s *server) confirm(_ *route.Request, in wire.LeaseRequest) (route.None, error) {
	if err := s.checkReceiver(in.Node); err != nil {
		return route.None{}, err
	}
	return route.None{}, s.Lease.Confirm(in.Epoch)
}
