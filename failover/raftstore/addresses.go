package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/pgcluster"
)

const addressesFile = "addresses.json"

// addrOverride is a member's new address, supplied by an operator before Raft could commit the change.
type addrOverride struct {
	From string           `json:"from"` // The member's Raft address in the cluster state.
	To   pgcluster.Member `json:"to"`
}

// Readdress makes a stopped node contact members at the given addresses until Raft has committed new addresses. It
// changes neither the log nor the Raft configuration, so a normal election follows and no committed entry can be lost.
func Readdress(dir string, members []pgcluster.Member, logger *slog.Logger) error {
	return withRaftDir(dir, logger, func(db *raftboltdb.BoltStore, snaps raft.SnapshotStore, _ hclog.Logger) error {
		r, err := replay(db, snaps)
		if err != nil {
			return err
		}
		var overrides []addrOverride
		for _, m := range members {
			if old, known := r.State.Member(m.ID); known && old.RaftAddr() != m.RaftAddr() {
				overrides = append(overrides, addrOverride{From: old.RaftAddr(), To: m})
			}
		}
		return writeOverrides(dir, overrides)
	})
}

// writeOverrides replaces the file of address overrides in dir, or deletes the file if overrides is empty.
func writeOverrides(dir string, overrides []addrOverride) error {
	path := filepath.Join(dir, addressesFile)
	if len(overrides) == 0 {
		if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	b, err := json.Marshal(overrides)
	if err != nil {
		return fmt.Errorf("encode addresses: %w", err)
	}
	return atomicfile.Replace(path, b, 0o644)
}

// addrOverrides holds the address overrides of a running node.
type addrOverrides struct {
	dir string

	mu      sync.Mutex
	entries []addrOverride
}

func readOverrides(dir string) (*addrOverrides, error) {
	d := &addrOverrides{dir: dir}
	path := filepath.Join(dir, addressesFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return d, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &d.entries)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s, which xpd recover writes: %w", path, err)
	}
	return d, nil
}

// resolve returns the overridden address of server id, or target if there is no override.
func (d *addrOverrides) resolve(id raft.ServerID, target raft.ServerAddress) raft.ServerAddress {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range d.entries {
		if e.To.ID == pgcluster.NodeID(id) {
			return raft.ServerAddress(e.To.RaftAddr())
		}
	}
	return target
}

// prune drops the overrides of removed members, and of members whose new address is in both the state s and the Raft
// configuration, which group returns. It also updates the file of overrides.
func (d *addrOverrides) prune(s failover.State, group func() []failover.Server) {
	d.mu.Lock()
	defer d.mu.Unlock()
	remaining := slices.DeleteFunc(slices.Clone(d.entries), func(e addrOverride) bool {
		m, member := s.Member(e.To.ID)
		matches := func(v failover.Server) bool { return v.ID == m.ID && v.Addr == m.RaftAddr() }
		return s.Removed(e.To.ID) || member && m.RaftAddr() != e.From && slices.ContainsFunc(group(), matches)
	})
	if len(remaining) < len(d.entries) && writeOverrides(d.dir, remaining) == nil { // If the write fails, the next call retries it.
		d.entries = remaining
	}
}

// Readdressed returns the members that still have an address override from Readdress.
func (s *Store) Readdressed() []pgcluster.Member {
	s.overrides.mu.Lock()
	defer s.overrides.mu.Unlock()
	var members []pgcluster.Member
	for _, e := range s.overrides.entries {
		members = append(members, e.To)
	}
	return members
}

// Remembered returns the members according to the last log entry at the time of Open. State does not reflect that entry
// until a leader confirms that it is committed.
func (s *Store) Remembered() []pgcluster.Member { return s.remembered }

// addressedTransport applies address overrides and rejects responses from the wrong node. A node that has taken over
// another member's address would otherwise be counted twice.
type addressedTransport struct {
	gatedTransport
	overrides *addrOverrides
}

// checkResponder returns err, the result of an RPC to server id, or a new error if the response header h names another server.
func checkResponder(id raft.ServerID, h raft.RPCHeader, err error) error {
	if err == nil && len(h.ID) > 0 && raft.ServerID(h.ID) != id {
		return fmt.Errorf("node %s responded at the Raft address of node %s", h.ID, id)
	}
	return err
}

// AppendEntries implements raft.Transport.
func (a addressedTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := a.gatedTransport.AppendEntries(id, a.overrides.resolve(id, target), args, resp)
	return checkResponder(id, resp.RPCHeader, err)
}

// RequestVote implements raft.Transport.
func (a addressedTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	err := a.gatedTransport.RequestVote(id, a.overrides.resolve(id, target), args, resp)
	return checkResponder(id, resp.RPCHeader, err)
}

// RequestPreVote implements raft.WithPreVote.
func (a addressedTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	err := a.gatedTransport.RequestPreVote(id, a.overrides.resolve(id, target), args, resp)
	return checkResponder(id, resp.RPCHeader, err)
}

// InstallSnapshot implements raft.Transport. The response has no server ID to check, but Raft sends a snapshot only to
// a peer that has responded to AppendEntries.
func (a addressedTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return a.gatedTransport.InstallSnapshot(id, a.overrides.resolve(id, target), args, resp, data)
}

// TimeoutNow implements raft.Transport.
func (a addressedTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return a.gatedTransport.TimeoutNow(id, a.overrides.resolve(id, target), args, resp)
}
