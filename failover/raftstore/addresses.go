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

// detour is where people say that a member is now, before the group could agree on it.
type detour struct {
	From string           `json:"from"` // the Raft address that was agreed on
	To   pgcluster.Member `json:"to"`
}

// Readdress has a node that is not running look for members at their addresses, until the group
// has agreed on new ones. Neither log nor group is touched, so that an ordinary election follows,
// and nothing that was agreed on can be lost.
func Readdress(dir string, members []pgcluster.Member, logger *slog.Logger) error {
	return withFolder(dir, logger, func(db *raftboltdb.BoltStore, snaps raft.SnapshotStore, _ hclog.Logger) error {
		r, err := replay(db, snaps)
		if err != nil {
			return err
		}
		var all []detour
		for _, m := range members {
			if old, known := r.State.Member(m.ID); known && old.RaftAddr() != m.RaftAddr() {
				all = append(all, detour{From: old.RaftAddr(), To: m})
			}
		}
		return writeDetours(dir, all)
	})
}

func writeDetours(dir string, all []detour) error {
	path := filepath.Join(dir, addressesFile)
	if len(all) == 0 {
		if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	b, err := json.Marshal(all)
	if err != nil {
		return fmt.Errorf("encode addresses: %w", err)
	}
	return atomicfile.Replace(path, b, 0o644)
}

// detours are those of a node that runs.
type detours struct {
	dir string

	mu  sync.Mutex
	all []detour
}

func readDetours(dir string) (*detours, error) {
	d := &detours{dir: dir}
	path := filepath.Join(dir, addressesFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return d, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &d.all)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s, which xpd recover writes: %w", path, err)
	}
	return d, nil
}

// to returns where id is, whom the group knows at target.
func (d *detours) to(id raft.ServerID, target raft.ServerAddress) raft.ServerAddress {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range d.all {
		if e.To.ID == pgcluster.NodeID(id) {
			return raft.ServerAddress(e.To.RaftAddr())
		}
	}
	return target
}

// settle forgets the detours to those who are gone, or whose new address both state and group have.
func (d *detours) settle(s failover.State, group func() []failover.Server) {
	d.mu.Lock()
	defer d.mu.Unlock()
	left := slices.DeleteFunc(slices.Clone(d.all), func(e detour) bool {
		m, member := s.Member(e.To.ID)
		there := func(v failover.Server) bool { return v.ID == m.ID && v.Addr == m.RaftAddr() }
		return s.Removed(e.To.ID) || member && m.RaftAddr() != e.From && slices.ContainsFunc(group(), there)
	})
	if len(left) < len(d.all) && writeDetours(d.dir, left) == nil { // else at the next look
		d.all = left
	}
}

// Readdressed returns the members that are looked for where Readdress has said.
func (s *Store) Readdressed() []pgcluster.Member {
	s.detours.mu.Lock()
	defer s.detours.mu.Unlock()
	var members []pgcluster.Member
	for _, e := range s.detours.all {
		members = append(members, e.To)
	}
	return members
}

// Remembered returns the members by the last entry that this node had when it was opened. State
// knows nothing of that before a leader has said that it counts.
func (s *Store) Remembered() []pgcluster.Member { return s.remembered }

// addressed is a transport that takes detours, and takes no node's answer for another's: one that
// has got the address of a member would be counted twice.
type addressed struct {
	patient
	detours *detours
}

func answeredBy(id raft.ServerID, h raft.RPCHeader, err error) error {
	if err == nil && len(h.ID) > 0 && raft.ServerID(h.ID) != id {
		return fmt.Errorf("%s answers at the address of %s", h.ID, id)
	}
	return err
}

// AppendEntries implements raft.Transport.
func (a addressed) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := a.patient.AppendEntries(id, a.detours.to(id, target), args, resp)
	return answeredBy(id, resp.RPCHeader, err)
}

// RequestVote implements raft.Transport.
func (a addressed) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	err := a.patient.RequestVote(id, a.detours.to(id, target), args, resp)
	return answeredBy(id, resp.RPCHeader, err)
}

// RequestPreVote implements raft.WithPreVote.
func (a addressed) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	err := a.patient.RequestPreVote(id, a.detours.to(id, target), args, resp)
	return answeredBy(id, resp.RPCHeader, err)
}

// InstallSnapshot implements raft.Transport. The answer names nobody, but a snapshot is only sent
// to one that has answered AppendEntries.
func (a addressed) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return a.patient.InstallSnapshot(id, a.detours.to(id, target), args, resp, data)
}

// TimeoutNow implements raft.Transport.
func (a addressed) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return a.patient.TimeoutNow(id, a.detours.to(id, target), args, resp)
}
