package raftstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/bbolt"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Options configures a node's Raft instance. All fields except Join, Held and TLS are required.
type Options struct {
	Node       pgcluster.NodeID
	Members    []pgcluster.Member // The initial voters, identical on each of them. Only the first start uses them to bootstrap.
	Join       bool               // Do not bootstrap, but wait to be added to an existing group.
	Held       bool               // Do not communicate before Store.Enter is called, and do not vote before Store.Trust is called.
	Dir        string             // Created if it does not exist.
	ListenAddr string             // The bind address. Other nodes connect to the member's RaftAddr.
	TLS        *TLS               // If nil, every client of ListenAddr is trusted as a node.
	Logger     *slog.Logger
	Registry   prometheus.Registerer
}

// Raft's timeouts and limits. A follower starts an election after one to two heartbeat periods without contact. A
// leader steps down after leaderLease without a majority.
const (
	heartbeat      = time.Second
	leaderLease    = 500 * time.Millisecond
	commitInterval = 10 * time.Millisecond
	rpcTimeout     = time.Second
	enqueueTimeout = time.Second

	// Each entry rewrites the state, so a short log is enough.
	snapshotEvery     = 256              // The number of entries between snapshots.
	snapshotTrail     = 128              // The number of entries that stay in the log after a snapshot.
	snapshotCheck     = 30 * time.Second // How often Raft checks whether a snapshot is due.
	retainedSnapshots = 2
	cachedEntries     = 256
	connsPerPeer      = 3
	fileLockTimeout   = 2 * time.Second
)

// Store is this node's member of the Raft group. It is safe for concurrent use.
type Store struct {
	raft  *raft.Raft
	fsm   *fsm
	gates *gates
	fresh bool               // True if the node had no Raft state at Open.
	group raft.Configuration // The initial voters.
	close func() error       // Closes the transport and the log.

	overrides  *addrOverrides
	remembered []pgcluster.Member      // The members according to the last log entry at Open.
	logged     atomic.Pointer[Remains] // The log's content at Open, kept until the FSM has caught up with it.

	stream    *streamLayer
	untrusted *atomic.Bool // While true, this node does not vote.

	barrier atomic.Uint64 // The term of the last successful Barrier.
	contact leaderContact // The periods with and without a known leader; see Touch.
}

// Open starts this node's Raft instance in a directory that no other process has open. The node takes part in elections
// immediately, unless Options.Held is set. The caller must call Run, which also releases the resources.
func Open(o Options) (_ *Store, err error) {
	var opened closers
	defer func() {
		if err != nil {
			_ = opened.close() // The original error is the more useful one.
		}
	}()
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create Raft directory: %w", err)
	}
	conf, self, err := o.configuration()
	if err != nil {
		return nil, err
	}
	logger := raftLogger(o.Logger)
	db, err := raftboltdb.New(raftboltdb.Options{
		Path: filepath.Join(o.Dir, "raft.db"), BoltOptions: &bbolt.Options{Timeout: fileLockTimeout},
	})
	if err != nil {
		return nil, fmt.Errorf("cannot open Raft log (is another xpd running on %s?): %w", o.Dir, err)
	}
	opened.add(db.Close)
	logs := monitoredLog{db, newDiskMonitor()}
	cache, err := raft.NewLogCache(cachedEntries, logs)
	if err != nil {
		return nil, fmt.Errorf("cache Raft log: %w", err)
	}
	snaps, err := raft.NewFileSnapshotStoreWithLogger(o.Dir, retainedSnapshots, logger)
	if err != nil {
		return nil, fmt.Errorf("open Raft snapshots: %w", err)
	}
	overrides, err := readOverrides(o.Dir)
	if err != nil {
		return nil, err
	}
	onDisk, _ := replay(db, snaps) // Ignore errors: Raft either tolerates the problem or reports it itself.
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", o.ListenAddr)
	if err != nil {
		return nil, fmt.Errorf("listen for Raft: %w", err)
	}
	layer := newStreamLayer(l, string(self), o.TLS, o.Logger)
	layer.held.Store(o.Held)
	votes := voteGuard{db, new(atomic.Bool)}
	votes.untrusted.Store(o.Held)
	trans := gatedTransport{gates: newGates(), disk: logs.disk, NetworkTransport: newTransport(layer, logger)}
	opened.add(trans.Close)
	opened.add(func() error { trans.CloseStreams(); return nil }) // Close leaves idle connections open.

	rc := raftConfig(o.Node, logger)
	fresh, err := o.bootstrap(rc, conf, cache, db, snaps, trans)
	if err != nil {
		return nil, err
	}
	f := newFSM()
	r, err := raft.NewRaft(rc, f, cache, votes, snaps, addressedTransport{trans, overrides})
	if err != nil {
		return nil, fmt.Errorf("start Raft: %w", err)
	}
	registerMetrics(o.Registry, r)
	s := &Store{
		raft: r, fsm: f, gates: trans.gates, fresh: fresh, group: conf, close: opened.close,
		stream: layer, untrusted: votes.untrusted, overrides: overrides, remembered: onDisk.State.Members,
	}
	s.logged.Store(&onDisk)
	return s, nil
}

// configuration returns the voters and the address of this node.
func (o Options) configuration() (raft.Configuration, raft.ServerAddress, error) {
	var conf raft.Configuration
	var self raft.ServerAddress
	for _, m := range o.Members {
		s := raft.Server{ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.RaftAddr())}
		conf.Servers = append(conf.Servers, s)
		if m.ID == o.Node {
			self = s.Address
		}
	}
	if self == "" {
		return conf, "", fmt.Errorf("the list of cluster members does not include this node, %s", o.Node)
	}
	return conf, self, nil
}

// bootstrap writes the initial configuration into an empty log, and reports whether the log was empty. All initial
// voters write the same configuration, so their start order does not matter. A joining node writes none and receives
// the leader's configuration. With Options.Held, the decision is left to Store.Enter.
func (o Options) bootstrap(rc *raft.Config, conf raft.Configuration, logs raft.LogStore, stable raft.StableStore, snaps raft.SnapshotStore, trans raft.Transport) (fresh bool, err error) {
	exists, err := raft.HasExistingState(logs, stable, snaps)
	if err != nil {
		return false, fmt.Errorf("read Raft directory: %w", err)
	}
	if exists || o.Join || o.Held {
		return !exists, nil
	}
	if err := raft.BootstrapCluster(rc, logs, stable, snaps, trans, conf); err != nil {
		return false, fmt.Errorf("bootstrap Raft: %w", err)
	}
	return true, nil
}

// closers is a list of cleanup functions that run in reverse order.
type closers []func() error

func (c *closers) add(f func() error) { *c = append(*c, f) }

func (c *closers) close() error {
	var errs []error
	for _, f := range slices.Backward(*c) {
		errs = append(errs, f())
	}
	return errors.Join(errs...)
}

// Snapshot saves the applied state, so that it is available immediately after the next Open. Entries in the log are
// applied only after a leader confirms that they are committed.
func (s *Store) Snapshot() error {
	if err := s.raft.Snapshot().Error(); err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	return nil
}

// Run blocks until ctx ends and then shuts Raft down. A leader first transfers leadership, so that the other nodes need
// not wait for an election timeout.
func (s *Store) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-poll.Tick(contactCheckInterval):
			s.contact.observe(time.Now(), s.Leader() != "")
			s.overrides.prune(s.fsm.current().State, s.Servers)
		}
	}
	if s.raft.State() == raft.Leader {
		_ = s.raft.LeadershipTransfer().Error() // The transfer has a timeout, and fails harmlessly in a single-node group.
	}
	s.gates.release()
	err := s.raft.Shutdown().Error()
	if err := errors.Join(err, s.close()); err != nil {
		return fmt.Errorf("stop Raft: %w", err)
	}
	return nil
}

// State returns the last state that this node applied, and its index for use as the base in Save. The state is shared
// and must not be modified.
func (s *Store) State() (failover.State, uint64) {
	v := s.fsm.current()
	return v.State, v.Index
}

// Changed returns a channel that is closed once this node has applied a state newer than after, which is an index from
// State.
func (s *Store) Changed(after uint64) <-chan struct{} { return s.fsm.changedAfter(after) }

// Save replaces the state with st if the current state still has index base, and returns the new index. The state is
// applied on this node when Save returns.
//
// Save returns failover.ErrStale if the index has changed, failover.ErrNotLeader on a follower, and
// failover.ErrUncertain if leadership or ctx ended first. In the last case, another Save with the same base reveals the
// outcome.
func (s *Store) Save(ctx context.Context, base uint64, st failover.State) (uint64, error) {
	current := s.fsm.current()
	if current.Index != base {
		return 0, fmt.Errorf("save state: %w", failover.ErrStale)
	}
	entry, err := json.Marshal(newCommand(current, st))
	if err != nil {
		return 0, fmt.Errorf("encode state: %w", err)
	}
	f := s.raft.Apply(entry, enqueueTimeout)
	if err := awaitFuture(ctx, f); err != nil {
		return 0, fmt.Errorf("save state: %w", err)
	}
	if err, refused := f.Response().(error); refused {
		return 0, fmt.Errorf("save state: %w", err)
	}
	return f.Index(), nil
}

// Barrier waits until this node has applied all committed entries, and returns the term in which it leads. It returns
// failover.ErrNotLeader on a follower.
func (s *Store) Barrier(ctx context.Context) (uint64, error) {
	term := s.raft.CurrentTerm()
	if err := awaitFuture(ctx, s.raft.Barrier(enqueueTimeout)); err != nil {
		return 0, fmt.Errorf("raft barrier: %w", err)
	}
	if s.raft.CurrentTerm() != term {
		// It is unknown in which term the barrier succeeded.
		return 0, fmt.Errorf("raft barrier: the term changed: %w", failover.ErrNotLeader)
	}
	s.barrier.Store(term)
	return term, nil
}

// awaitFuture waits for f and translates Raft's errors into those of package failover.
func awaitFuture(ctx context.Context, f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }() // The goroutine ends with f, at the latest when Raft shuts down.
	select {
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", failover.ErrUncertain, ctx.Err())
	case err := <-done:
		switch {
		case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
			return failover.ErrNotLeader
		case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown),
			errors.Is(err, errLogWrite): // The entry may be on disk anyway, and be committed after the next election.
			return fmt.Errorf("%w: %w", failover.ErrUncertain, err)
		}
		return err
	}
}

// LeaderCh delivers true when this node becomes leader and false when it loses leadership. Only the latest change is
// buffered, so true can follow true. The channel supports one reader.
func (s *Store) LeaderCh() <-chan bool { return s.raft.LeaderCh() }

// Leader returns the current leader as far as this node knows, or "".
func (s *Store) Leader() pgcluster.NodeID {
	_, id := s.raft.LeaderWithID()
	return pgcluster.NodeID(id)
}

// Term returns this node's current Raft term.
func (s *Store) Term() uint64 { return s.raft.CurrentTerm() }

func raftConfig(node pgcluster.NodeID, logger hclog.Logger) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(node)
	c.HeartbeatTimeout = heartbeat
	c.ElectionTimeout = heartbeat
	c.LeaderLeaseTimeout = leaderLease
	c.CommitTimeout = commitInterval
	c.SnapshotThreshold = snapshotEvery
	c.SnapshotInterval = snapshotCheck
	c.TrailingLogs = snapshotTrail
	// A removed node keeps running. The layers above Raft report the removal and stop serving.
	c.ShutdownOnRemove = false
	c.Logger = logger
	return c
}
