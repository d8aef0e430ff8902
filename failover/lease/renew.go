package lease

import (
	"context"
	"errors"
	"fmt"

	"github.com/xpd-platform/xpd/pgcluster"
)

// renew makes one renewal attempt. It asks the leader first. If the leader is unknown, fails or is slow, it asks all
// other nodes and, on the primary, also tries a quorum of standbys.
func (k *Keeper) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	leader := k.o.Leader()
	err := errors.New("no Raft leader is known")
	if leader != "" {
		if err = k.renewFromLeader(ctx, leader); err == nil {
			return nil
		}
	}
	peersErr := k.renewFromPeers(ctx, leader)
	if peersErr == nil {
		return nil
	}
	k.metrics.countFailure()
	return errors.Join(err, peersErr)
}

func (k *Keeper) renewFromLeader(ctx context.Context, leader pgcluster.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	requestedAt := k.o.Now()
	g, err := k.requestGrant(ctx, leader)
	if err == nil {
		k.applyGrant(requestedAt, g)
	}
	return err
}

func (k *Keeper) requestGrant(ctx context.Context, id pgcluster.NodeID) (pgcluster.Grant, error) {
	if id == k.o.Self {
		return k.Grant(ctx)
	}
	return k.o.Nodes.Lease(ctx, id)
}

// renewFromPeers requests a grant from every other member except skip, and confirmations from the standbys. It applies
// each grant as it arrives, and returns once a leader has granted or all nodes have responded. It returns an error if
// no grant extended the lease.
func (k *Keeper) renewFromPeers(ctx context.Context, skip pgcluster.NodeID) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type response struct {
		grant pgcluster.Grant
		err   error
	}
	requestedAt := k.o.Now()
	s, _ := k.o.State()
	responses := make(chan response, len(s.Members)+1) // Buffered for all senders, so that none blocks after an early return.
	pending := 0
	start := func(request func() (pgcluster.Grant, error)) {
		pending++
		go func() {
			g, err := request()
			responses <- response{g, err}
		}()
	}
	for _, m := range s.Members {
		if m.ID != skip && m.ID != k.o.Self { // A node cannot extend its lease by asking itself.
			start(func() (pgcluster.Grant, error) { return k.requestGrant(ctx, m.ID) })
		}
	}
	start(func() (pgcluster.Grant, error) { return k.grantByQuorum(ctx) })
	granted := false
	var errs []error
	for range pending {
		a := <-responses
		if a.err != nil {
			errs = append(errs, a.err)
			continue
		}
		granted = k.applyGrant(requestedAt, a.grant) || granted
		if a.grant.Source == pgcluster.GrantLeader {
			return nil // The deferred cancel ends the other requests.
		}
	}
	if granted {
		return nil
	}
	return errors.Join(append(errs, errors.New("no node extended the lease"))...)
}

// grantByQuorum returns a grant if this node is the primary, and as many synchronous standbys as a commit waits for
// confirm that they have accepted no higher epoch. The package comment explains why that is enough.
func (k *Keeper) grantByQuorum(ctx context.Context) (pgcluster.Grant, error) {
	r := k.o.Report()
	s, _ := k.o.State()
	if !isOpenPrimary(r) || s.Primary.Node != k.o.Self || s.Primary.Epoch != r.Led {
		return pgcluster.Grant{}, errNoGrant
	}
	rule, ok := pgcluster.ParseSyncSet(r.SyncNames)
	if !ok || rule.K == 0 {
		return pgcluster.Grant{}, errors.New("the primary has no synchronous standby that could confirm the lease")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responses := make(chan error, len(rule.Members))
	for _, id := range rule.Members {
		go func() { responses <- k.o.Nodes.Confirm(ctx, id, r.Led) }()
	}
	confirmed := 0
	var errs []error
	for range rule.Members {
		err := <-responses
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if confirmed++; confirmed == rule.K {
			return pgcluster.Grant{Epoch: r.Led, For: Length, Source: pgcluster.GrantQuorum}, nil
		}
	}
	return pgcluster.Grant{}, fmt.Errorf("only %d of the %d required standbys confirmed the lease: %w", confirmed, rule.K, errors.Join(errs...))
}
