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
	State() (failover.State, uint64)
	Changed(after uint64) <-chan struct{}
	// Enter connects the node to the Raft group, and bootstraps the group if first is true. The node does not vote
	// until Trust is called.
	Enter(first bool) error
	Trust()
}

// Options configures a Keeper. All fields except Join and Replaced are required.
type Options struct {
	Dir      string
	Self     pgcluster.Member
	Members  []pgcluster.Member // The cluster's initial members.
	Join     bool
	Replaced string // The ID of a directory that an operator has declared permanently lost.

	Ask    func(ctx context.Context, m pgcluster.Member) (pgcluster.Identity, error)
	Logger *slog.Logger
}

// Keeper admits a node to its cluster only if the node runs with the correct data directory.
type Keeper struct {
	o          Options
	name       string   // The directory's ID, which is immutable. It is "" if the disk was too full to store one.
	identity   identity // Only Run accesses this field.
	loggedWait bool     // True once the wait for other nodes has been logged.
	accepted   atomic.Bool
	known      atomic.Bool // True if the cluster has recorded this directory.
}

// Open reads or creates the directory's identity file. Call it before anything else writes to the directory. It fails
// if the directory belongs to another node.
func Open(o Options) (*Keeper, error) {
	m, err := readIdentity(o.Dir, o.Self.ID)
	if err != nil {
		return nil, err
	}
	k := &Keeper{o: o, name: m.ID, identity: m}
	k.known.Store(!m.New)
	return k, nil
}

// Taken reports whether the directory has been accepted. Until then, the node makes no pledges and sends no reports.
func (k *Keeper) Taken() bool { return k.accepted.Load() }

// Name returns the directory's ID once the directory is accepted, and "" before that.
func (k *Keeper) Name() string { return k.nameIf(&k.accepted) }

// Known returns the directory's ID if the directory has been part of a cluster, or "" if it is new.
func (k *Keeper) Known() string { return k.nameIf(&k.known) }

func (k *Keeper) nameIf(b *atomic.Bool) string {
	if !b.Load() {
		return ""
	}
	return k.name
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
		var again <-chan time.Time
		if !k.accepted.Load() {
			again = time.After(queryRetryDelay)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-again:
		}
	}
}

// checkDir runs one check. Until the directory is accepted, it queries the other nodes. Afterwards it compares the
// directory with the cluster state.
func (k *Keeper) checkDir(ctx context.Context, s failover.State, index uint64, r Raft) error {
	if k.accepted.Load() {
		return k.compareWithState(ctx, s, index, r)
	}
	v, err := k.newDirCheck().evaluate(k.queryPeers(ctx, k.peers(s)))
	if err != nil || v == verdictWait || ctx.Err() != nil {
		if err == nil && v == verdictWait && !k.loggedWait {
			k.loggedWait = true
			k.o.Logger.InfoContext(ctx, "the folder is new: the other nodes must say whether this one had another before", "folder", k.o.Dir)
		}
		return err
	}
	if v != verdictReplaces {
		r.Trust()
	}
	k.accepted.Store(true)
	return r.Enter(v == verdictFirst)
}

// compareWithState checks the directory against this node's copy of the cluster state. Once the state records the
// directory, it lets the node vote and updates the identity file.
func (k *Keeper) compareWithState(ctx context.Context, s failover.State, index uint64, r Raft) error {
	known := s.Folders[k.identity.Node]
	if known != k.name || known == "" {
		if q := k.newDirCheck(); !k.identity.New && q.isSuperseded(known, index) {
			return q.mismatchError(known)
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
		k.o.Logger.WarnContext(ctx, "not recorded that the cluster knows this folder", "error", err)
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
	var all []pgcluster.Member
	seen := map[string]bool{k.o.Self.HTTPAddr(): true}
	add := func(members []pgcluster.Member) {
		for _, m := range members {
			if !seen[m.HTTPAddr()] {
				seen[m.HTTPAddr()] = true
				all = append(all, m)
			}
		}
	}
	if m, known := s.Member(k.o.Self.ID); known && m.HTTPAddr() == k.o.Self.HTTPAddr() {
		add(s.Members)
	}
	add(k.o.Members)
	return all
}

// queryPeers returns the identities of the peers that respond in time. It stops early once a peer confirms this
// directory.
func (k *Keeper) queryPeers(ctx context.Context, others []pgcluster.Member) []pgcluster.Identity {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var asking sync.WaitGroup
	answers := make(chan pgcluster.Identity, len(others))
	for _, m := range others {
		asking.Go(func() {
			who, err := k.o.Ask(ctx, m)
			if err != nil {
				k.o.Logger.DebugContext(ctx, "does not say who it is", "node", m.ID, "error", err)
				return
			}
			answers <- who
			if who.Folders[k.identity.Node] == k.name {
				cancel()
			}
		})
	}
	asking.Wait()
	close(answers)
	var all []pgcluster.Identity
	for a := range answers {
		all = append(all, a)
	}
	return all
}
