package httpapi

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

// identifyTimeout limits an identity request to an address that may not respond.
const identifyTimeout = 1500 * time.Millisecond

// updateAddresses records the new addresses that a member reports. The request is not forwarded, because this node's address of
// the leader may be outdated too. The member tries each node in turn.
func (s *server) updateAddresses(r *route.Request, in wire.AddressRequest) (route.None, error) {
	to, err := pgcluster.ParseMember(in.Member)
	if err != nil {
		return route.None{}, invalid("member", err.Error())
	}
	if caller, _ := certs.NodeOf(r.TLS); r.TLS != nil && caller != to.ID {
		return route.None{}, &failover.RefusedError{Reason: fmt.Sprintf("the addresses of %s can be changed only by that node itself", to.ID)}
	}
	if s.Leader() != s.Self {
		return route.None{}, failover.ErrNotLeader
	}
	identity, err := identifyMovedMember(r.Context(), s, to)
	if err != nil {
		return route.None{}, err
	}
	_, err = s.Change(r.Context(), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.MoveMember(st, v, to, identity)
	})
	return route.None{}, err
}

// identifyMovedMember returns the identity of the node at a member's new address. It refuses if the member still
// responds at the old address, so that a copy of the member's disk cannot take its place. A moved member that listens on all
// addresses of its host responds there too, but reports its new addresses.
func identifyMovedMember(ctx context.Context, s *server, to pgcluster.Member) (pgcluster.Identity, error) {
	identify := func(m pgcluster.Member) (pgcluster.Identity, error) {
		ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
		defer cancel()
		return s.Identify(ctx, m)
	}
	st, _ := s.State()
	old, known := st.Member(to.ID)
	if !known || old.SameAddresses(to) {
		return pgcluster.Identity{}, nil // failover.MoveMember needs no identity in these cases.
	}
	if old.HTTPAddr() != to.HTTPAddr() {
		if identity, err := identify(old); err == nil && identity.Node == to.ID && identity.Addresses != to.Addresses() {
			return identity, &failover.RefusedError{Reason: fmt.Sprintf("%s still responds at its old address %s", to.ID, old.HTTPAddr())}
		}
	}
	identity, err := identify(to)
	if err != nil {
		return identity, kindUnavailable.problem(fmt.Sprintf("%s cannot reach %s at the new address %s: %v", s.Self, to.ID, to.HTTPAddr(), rootCause(err)))
	}
	return identity, nil
}
