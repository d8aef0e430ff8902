package raftstore

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/xpd-platform/xpd/failover"
)

// Verify returns nil if a majority confirms this node's leadership after the call, and State reflects all earlier
// saves. It returns failover.ErrNotLeader on a follower or before the term's first Barrier, and failover.ErrUncertain
// if leadership or ctx ended first.
func (s *Store) Verify(ctx context.Context) error {
	term := s.raft.CurrentTerm()
	if s.raft.State() != raft.Leader || s.barrier.Load() != term {
		return fmt.Errorf("verify leadership: %w", failover.ErrNotLeader)
	}
	if err := awaitFuture(ctx, s.raft.VerifyLeader()); err != nil {
		return fmt.Errorf("verify leadership: %w", err)
	}
	if s.raft.CurrentTerm() != term {
		return fmt.Errorf("verify leadership: the term changed: %w", failover.ErrNotLeader)
	}
	return nil
}
