package raftstore

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Fresh reports whether this node had no Raft state when it was opened, in which case Options.Members applied.
func (s *Store) Fresh() bool { return s.fresh }

// Servers returns the latest Raft configuration that this node knows, including non-voters.
func (s *Store) Servers() []failover.Server {
	conf := s.raft.GetConfiguration() // This reads from memory and never fails.
	if conf.Error() != nil {
		return nil
	}
	var out []failover.Server
	for _, v := range conf.Configuration().Servers {
		out = append(out, failover.Server{ID: pgcluster.NodeID(v.ID), Addr: string(v.Address), Voter: v.Suffrage == raft.Voter})
	}
	return out
}

// ChangeGroup adds, promotes, demotes, moves or removes one server, and is idempotent. It returns failover.ErrNotLeader on a
// follower, and failover.ErrUncertain if leadership or ctx ended first.
func (s *Store) ChangeGroup(ctx context.Context, c failover.GroupChange) error {
	id, addr := raft.ServerID(c.Server.ID), raft.ServerAddress(c.Server.Addr)
	var f raft.IndexFuture
	switch c.Step {
	case failover.GroupAdd, failover.GroupMove: // AddNonvoter does not demote an existing voter.
		f = s.raft.AddNonvoter(id, addr, 0, enqueueTimeout)
	case failover.GroupPromote:
		f = s.raft.AddVoter(id, addr, 0, enqueueTimeout)
	case failover.GroupDemote:
		f = s.raft.DemoteVoter(id, 0, enqueueTimeout)
	case failover.GroupRemove:
		f = s.raft.RemoveServer(id, 0, enqueueTimeout)
	case failover.GroupLeave:
		fallthrough // The caller must transfer leadership instead.
	default:
		return fmt.Errorf("change Raft group: invalid step %q", c.Step)
	}
	if err := awaitFuture(ctx, f); err != nil {
		return fmt.Errorf("change Raft group: %s %s: %w", c.Step, c.Server.ID, err)
	}
	if c.Step == failover.GroupRemove {
		s.gates.forget(id)
	}
	if c.Step == failover.GroupRemove || c.Step == failover.GroupMove || c.Step == failover.GroupDemote {
		// A configuration change does not advance the FSM's index, and Raft refuses a snapshot that is older than the
		// configuration. A barrier advances the index.
		_ = awaitFuture(ctx, s.raft.Barrier(enqueueTimeout))
	}
	return nil
}

// TransferLeadership makes node to the leader, or fails within the election timeout.
func (s *Store) TransferLeadership(ctx context.Context, to pgcluster.NodeID) error {
	for _, v := range s.Servers() {
		if v.ID != to {
			continue
		}
		if !v.Voter {
			return fmt.Errorf("transfer leadership: node %s is not a Raft voter yet", to)
		}
		if err := awaitFuture(ctx, s.raft.LeadershipTransferToServer(raft.ServerID(to), raft.ServerAddress(v.Addr))); err != nil {
			return fmt.Errorf("transfer leadership to %s: %w", to, err)
		}
		return nil
	}
	return fmt.Errorf("transfer leadership: the Raft group has no node %q", to)
}
