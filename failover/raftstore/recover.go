package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Remains is the Raft state on the disk of a stopped node.
type Remains struct {
	State failover.State // The state after applying every local entry, whether committed or not.
	Index uint64         // The index of the last entry. The survivor with the highest (Term, Index) is the most up to date.
	Term  uint64         // The term of the last entry.

	stateIndex uint64 // The index of the entry that wrote State.
}

// Inspect reads the Raft directory of a stopped node, without changing its log or snapshots.
func Inspect(dir string, logger *slog.Logger) (Remains, error) {
	var r Remains
	err := withRaftDir(dir, logger, func(db *raftboltdb.BoltStore, snaps raft.SnapshotStore, _ hclog.Logger) error {
		var err error
		r, err = replay(db, snaps)
		return err
	})
	return r, err
}

// Recover replaces the Raft configuration of a stopped node with voters, which must include the node. Use it when the
// majority of the old group is permanently lost. Entries that only the lost nodes had are lost too, so the caller must
// get an operator's confirmation. Every remaining node must be given the same voters before any of them starts.
func Recover(node pgcluster.NodeID, dir string, voters []pgcluster.Member, logger *slog.Logger) error {
	conf, _, err := Options{Node: node, Members: voters}.configuration()
	if err != nil {
		return err
	}
	return withRaftDir(dir, logger, func(db *raftboltdb.BoltStore, snaps raft.SnapshotStore, hl hclog.Logger) error {
		_, trans := raft.NewInmemTransport("") // The transport only encodes addresses and sends nothing.
		if err := raft.RecoverCluster(raftConfig(node, hl), newFSM(), db, db, snaps, trans, conf); err != nil {
			return fmt.Errorf("recover Raft: %w", err)
		}
		return nil
	})
}

// withRaftDir opens the log and the snapshots in dir and calls do. No other process may have the directory open.
func withRaftDir(dir string, logger *slog.Logger, do func(*raftboltdb.BoltStore, raft.SnapshotStore, hclog.Logger) error) (err error) {
	hl := raftLogger(logger)
	path := filepath.Join(dir, "raft.db")
	if _, err := os.Stat(path); err != nil {
		return fmt.Errorf("no Raft log: %w", err)
	}
	db, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{Timeout: fileLockTimeout}})
	if err != nil {
		return fmt.Errorf("cannot open Raft log (is xpd still running on %s?): %w", dir, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	snaps, err := raft.NewFileSnapshotStoreWithLogger(dir, retainedSnapshots, hl)
	if err != nil {
		return fmt.Errorf("open Raft snapshots: %w", err)
	}
	return do(db, snaps, hl)
}

// replay applies the newest snapshot and all later log entries, and returns the result.
func replay(db *raftboltdb.BoltStore, snaps raft.SnapshotStore) (Remains, error) {
	f := newFSM()
	var r Remains
	list, err := snaps.List() // newest first
	if err != nil {
		return r, fmt.Errorf("list Raft snapshots: %w", err)
	}
	if len(list) > 0 {
		meta, body, err := snaps.Open(list[0].ID)
		if err != nil {
			return r, fmt.Errorf("open Raft snapshot: %w", err)
		}
		if err := f.Restore(body); err != nil {
			return r, err
		}
		r.Index, r.Term = meta.Index, meta.Term
	}
	last, err := db.LastIndex()
	if err != nil {
		return r, fmt.Errorf("read Raft log: %w", err)
	}
	for i := r.Index + 1; i <= last; i++ {
		var entry raft.Log
		if err := db.GetLog(i, &entry); err != nil {
			return r, fmt.Errorf("read Raft log: entry %d: %w", i, err)
		}
		if entry.Type == raft.LogCommand {
			_ = f.Apply(&entry) // An entry that is based on a stale state changes nothing.
		}
		r.Index, r.Term = entry.Index, entry.Term
	}
	r.State, r.stateIndex = f.current().State, f.current().Index
	return r, nil
}
