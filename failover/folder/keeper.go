package folder

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	queryTimeout    = 700 * time.Millisecond
	queryRetryDelay = 300 * time.Millisecond
)

// Raft is this node's Raft instance, which does not communicate until Enter is called.
type Raft interface {
	State() (failover.State, uint64)      // Returns the applied cluster state and its Raft index.
	Changed(after uint64) <-chan struct{} // The channel is closed once a state with a higher index is applied.
	// Enter connects the node to the Raft group, and bootstraps the group if bootstrap is true. The node does not vote
	// until Trust is called.
	Enter(bootstrap bool) error
	// Trust allows the node to vote.
	Trust()
}

// Options configures a Keeper. All fields except Join and Replaced are required.
type Options struct {
	Dir      string
	Self     pgcluster.Member
	Members  []pgcluster.Member // The cluster's initial members.
	Join     bool               // True if the node is to be added to an existing cluster.
	Replaced string             // The ID of a directory that an operator has declared permanently lost.

	// Ask requests the identity of another node.
	Ask    func(ctx context.Context, m pgcluster.Member) (pgcluster.Identity, error)
	Logger *slog.Logger
}

// Keeper admits a node to its cluster only if the node runs with the correct node directory (--dir).
type Keeper struct {
	o          Options
	dirID      string      // The directory's ID, which is immutable. It is "" if the disk was too full to store one.
	identity   identity    // Only Run accesses this field.
	loggedWait bool        // True once the wait for other nodes has been logged.
	accepted   atomic.Bool // True once the directory has passed the check at startup.
	known      atomic.Bool // True if the cluster has recorded this directory.
}

// Open reads or creates the directory's identity file. Call it before anything else writes to the directory. It fails
// if the directory belongs to another node.
func Open(o Options) (*Keeper, error) {
	id, err := readIdentity(o.Dir, o.Self.ID)
	if err != nil {
		return nil, err
	}
	k := &Keeper{o: o, dirID: id.ID, identity: id}
	k.known.Store(!id.New)
	return k, nil
}

// Taken reports whether the directory has been accepted. Until then, the node sends no status reports and makes no
// pledges (promises to reject older epochs).
func (k *Keeper) Taken() bool { return k.accepted.Load() }

// Name returns the directory's ID once the directory is accepted, and "" before that.
func (k *Keeper) Name() string { return k.idIf(&k.accepted) }

// Known returns the directory's ID if the directory has been part of a cluster, or "" if it is new.
func (k *Keeper) Known() string { return k.idIf(&k.known) }

// idIf returns the directory's ID if condition is true, and otherwise "".
func (k *Keeper) idIf(condition *atomic.Bool) string {
	if !condition.Load() {
		return ""
	}
	return k.dirID
}

// Run admits the node and then keeps verifying that its directory is the one that the cluster has recorded. It returns
// an error on a mismatch, and nil when ctx ends.
func (k *Keeper) Run(ctx context.Context, r Raft) error {
	s, _ := r.State()
	if k.identity.Cluster == "" && !k.identity.New {
		k.identity.Cluster = s.Cluster()
	}
	if k.o.Join && k.identity.New { // A joining node learns the members from the leader that adds it.
		if err := r.Enter(false); err != nil {
			return err
		}
	}
	for {
		s, index := r.State()
		changed := r.Changed(index)
		if err := k.checkDir(ctx, s, index, r); err != nil {
			return err
		}
		var retry <-chan time.Time
		if !k.accepted.Load() {
			retry = time.After(queryRetryDelay)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-retry:
		}
	}
}

// checkDir runs one check. Until the directory is accepted, checkDir queries the other nodes, and connects this node to the
// Raft group once their responses allow that. Afterwards it compares the directory with the cluster state s, which has the
// given Raft index.
func (k *Keeper) checkDir(ctx context.Context, s failover.State, index uint64, r Raft) error {
	if k.accepted.Load() {
		return k.compareWithState(ctx, s, index, r)
	}
	v, err := k.newDirCheck().evaluate(k.queryPeers(ctx, k.peers(s)))
	if err != nil || v == verdictWait || ctx.Err() != nil {
		if err == nil && v == verdictWait && !k.loggedWait {
			k.loggedWait = true
			k.o.Logger.InfoContext(ctx, "node directory is new; waiting for other nodes to report whether this node had an earlier directory", "folder", k.o.Dir)
		}
		return err
	}
	if v != verdictReplaces {
		r.Trust()
	}
	k.accepted.Store(true)
	return r.Enter(v == verdictBootstrap)
}

// compareWithState checks the directory against this node's copy of the cluster state. Once the state records the
// directory, it lets the node vote and updates the identity file.
func (k *Keeper) compareWithState(ctx context.Context, s failover.State, index uint64, r Raft) error {
	recordedID := s.Folders[k.identity.Node]
	if recordedID != k.dirID || recordedID == "" {
		if q := k.newDirCheck(); !k.identity.New && q.isSuperseded(recordedID, index) {
			return q.mismatchError(recordedID)
		}
		return nil
	}
	r.Trust()
	if !k.identity.New && k.identity.Cluster == s.Cluster() && k.identity.Since > 0 {
		return nil
	}
	next := k.identity
	next.New, next.Cluster, next.Since = false, s.Cluster(), index
	if err := next.write(k.o.Dir); err != nil { // The next change of the state retries the write.
		k.o.Logger.WarnContext(ctx, "failed to record in the identity file that the cluster has registered the node directory", "error", err)
		return nil
	}
	k.identity = next
	k.known.Store(true)
	return nil
}

func (k *Keeper) newDirCheck() dirCheck {
	return dirCheck{identity: k.identity, dir: k.o.Dir, voters: len(k.o.Members), join: k.o.Join, replaced: k.o.Replaced}
}

// peers returns the nodes to query: the members from the command line, plus the members in s if s lists this node at
// its current address.
func (k *Keeper) peers(s failover.State) []pgcluster.Member {
	var peers []pgcluster.Member
	seen := map[string]bool{k.o.Self.HTTPAddr(): true}
	add := func(members []pgcluster.Member) {
		for _, m := range members {
			if !seen[m.HTTPAddr()] {
				seen[m.HTTPAddr()] = true
				peers = append(peers, m)
			}
		}
	}
	if m, known := s.Member(k.o.Self.ID); known && m.HTTPAddr() == k.o.Self.HTTPAddr() {
		add(s.Members)
	}
	add(k.o.Members)
	return peers
}

// queryPeers returns the identities of the peers that respond in time. It stops early once a peer confirms this
// directory.
func (k *Keeper) queryPeers(ctx context.Context, peers []pgcluster.Member) []pgcluster.Identity {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var wg sync.WaitGroup
	responses := make(chan pgcluster.Identity, len(peers))
	for _, m := range peers {
		wg.Go(func() {
			peer, err := k.o.Ask(ctx, m)
			if err != nil {
				k.o.Logger.DebugContext(ctx, "failed to query the identity of a node", "node", m.ID, "error", err)
				return
			}
			responses <- peer
			if peer.Folders[k.identity.Node] == k.dirID {
				cancel()
			}
		})
	}
	wg.Wait()
	close(responses)
	var identities []pgcluster.Identity
	for a := range responses {
		identities = append(identities, a)
	}
	return identities
}
