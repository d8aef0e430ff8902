package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

var (
	errHeld      = errors.New("this node has not been admitted to the Raft group yet")
	errUntrusted = errors.New("this node cannot vote until it has caught up with the Raft log, because it may have lost an earlier vote")
)

// voteGuard wraps the store in which Raft records its votes. It refuses to record a vote while the node may have voted
// before and lost the record. That keeps the node from voting twice, because Raft casts no vote that it cannot store.
type voteGuard struct {
	raft.StableStore
	untrusted *atomic.Bool // True from Open with Options.Held until Trust is called.
}

// SetUint64 implements raft.StableStore.
func (b voteGuard) SetUint64(key []byte, value uint64) error {
	if b.untrusted.Load() && bytes.Equal(key, []byte("LastVoteTerm")) {
		return errUntrusted
	}
	return b.StableStore.SetUint64(key, value)
}

// Enter admits a node to the Raft group. A node that was opened with Options.Held does not communicate until then. If bootstrap
// is true and the node has no Raft state, Enter bootstraps the group. Every initial member bootstraps the same configuration.
func (s *Store) Enter(bootstrap bool) error {
	if bootstrap && s.fresh {
		if err := s.raft.BootstrapCluster(s.group).Error(); err != nil {
			return fmt.Errorf("bootstrap Raft: %w", err)
		}
	}
	s.stream.held.Store(false)
	return nil
}

// Trust allows a node that was opened with Options.Held to vote.
func (s *Store) Trust() { s.untrusted.Store(false) }
