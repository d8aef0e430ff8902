package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/pool"
)

const (
	removalCheckInterval = time.Second // between checks of whether this node is still a member
	removalQueryTimeout  = 700 * time.Millisecond
	stopOrderTimeout     = 10 * time.Second
	stopRetryInterval    = time.Second // between attempts to stop PostgreSQL

	snapshotRetryInterval = 10 * time.Second
	defaultMaxBlocked     = 15 * time.Second // applies if Options.Timeout is not set
)

// errRemoved is the reason why a removed node serves no requests.
var errRemoved = errors.New("this node was removed from the cluster; its data can be deleted")

// membership shares the latest Raft state and this node's removal status with the node's components.
type membership struct {
	removed atomic.Bool
	state   atomic.Pointer[failover.State] // nil until the stored state has been read
	compare sync.Once                      // compares --cluster with the Raft state
}

// isBanned reports whether id was removed from the cluster. It bans every node until the stored state has been read,
// which happens milliseconds after the node starts listening.
func (m *membership) isBanned(id pgcluster.NodeID) bool {
	s := m.state.Load()
	return s == nil || s.Removed(id)
}

// persistRemovals takes a Raft snapshot whenever the list of removed members changes, so that this node knows the list
// immediately after a restart. Entries that are only in the log take effect only after other nodes confirm that they
// are committed. persisted is the list that the node knew at startup.
func (d *daemon) persistRemovals(ctx context.Context, persisted []pgcluster.NodeID) error {
	for {
		state, index := d.raft.State()
		changed := d.raft.Changed(index)
		// Gone lists the removed members.
		if !slices.Equal(state.Gone, persisted) {
			if err := d.raft.Snapshot(); err == nil {
				persisted = state.Gone
			} else {
				d.Logger.InfoContext(ctx, "could not take a Raft snapshot to persist the list of removed members, will retry", "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-time.After(snapshotRetryInterval):
		}
	}
}

// plannedPause returns the extra time that a request may wait during a major upgrade, so that the planned pause causes
// no errors. The cap keeps responses within writeTimeout.
func (m *membership) plannedPause() time.Duration {
	if s := m.state.Load(); s != nil {
		return min(s.PlannedPause(), 45*time.Second)
	}
	return 0
}

// maxBlocked returns the length of an outage after which requests fail immediately. A major upgrade may pause writes for
// --max-pause, and then needs time to reopen the old version.
func (d *daemon) maxBlocked() time.Duration {
	limit := cmp.Or(d.Timeout, defaultMaxBlocked)
	if s := d.membership.state.Load(); s != nil {
		limit += s.PlannedPause()
	}
	return limit
}

// followState passes each new Raft state to the node's components: the members and the primary to the pools, the
// members to the node client, and the configuration to the agent. It returns a RestoredError if a restore has replaced
// data that this process may have cached. If this node was removed from the cluster, it stops PostgreSQL and all serving.
func (d *daemon) followState(ctx context.Context) error {
	// restored is the epoch of the last known restore, and served is true once this process may have cached data.
	restored, served := d.Restored, false
	for !d.membership.removed.Load() {
		state, index := d.raft.State()
		changed := d.raft.Changed(index)
		if state.Restored > restored && served {
			d.pools.Retarget(pool.Target{Node: state.Primary.Node, Epoch: state.Primary.Epoch})
			_ = d.raft.Snapshot() // Without a snapshot, the next start would replay the restore and end here again.
			return &RestoredError{state.Restored}
		}
		restored = max(restored, state.Restored)
		writer, open := state.Writer()
		open = open && state.Restored == restored
		served = served || open
		d.membership.state.Store(&state)
		if len(state.Members) > 0 {
			d.membership.compare.Do(func() { d.compareMembers(ctx, state) })
			d.nodes.SetMembers(slices.Concat(state.Members, state.PeerMembers()))
			d.pools.SetMembers(slices.Concat(state.Members, state.PeerMembers()))
			d.agent.Configure(state.ConfigOf(d.Node))
			d.agent.Upgrading(state.UpgradeGoal())
		}
		if primary := state.ReleasedNode(); primary != "" {
			d.agent.Release(primary)
			d.pools.Retarget(pool.Target{Node: primary, Epoch: state.Primary.Epoch})
			d.pools.SetMembers(nil)
			break
		}
		d.pools.Retarget(pool.Target{
			Node: writer, Epoch: state.Primary.Epoch, Open: open,
			Timeline: state.Lineage.Current(),
		})
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-poll.Tick(removalCheckInterval):
			if d.mayBeRemoved(state) && d.wasRemoved(ctx, state, index, changed) {
				return d.leaveCluster(ctx, state)
			}
		}
	}
	<-ctx.Done()
	return nil
}

// compareMembers logs a message if --cluster differs from the members in the Raft state.
func (d *daemon) compareMembers(ctx context.Context, s failover.State) {
	// A fresh node had no Raft state at startup, so --cluster did apply.
	if d.raft.Fresh() {
		return
	}
	if configured, stored := pgcluster.FormatMembers(d.Members), pgcluster.FormatMembers(s.Members); !d.Join && configured != stored {
		d.Logger.InfoContext(ctx, "--cluster differs from the members in the cluster state; the cluster state takes precedence",
			"here", configured, "agreed", stored)
	}
}

// mayBeRemoved reports whether this node should ask its peers if it is still a member: it is missing from the state, or
// it has no Raft leader that would send a removal.
func (d *daemon) mayBeRemoved(s failover.State) bool {
	_, member := s.Member(d.Node)
	return len(s.Members) > 0 && (!member || d.raft.Leader() == "")
}

// wasRemoved reports whether a peer confirms, within removalQueryTimeout, that this node is no longer a member. s is the Raft
// state, index is its position in the Raft log, and changed is closed when a newer state arrives.
func (d *daemon) wasRemoved(ctx context.Context, s failover.State, index uint64, changed <-chan struct{}) bool {
	ctx, cancel := context.WithTimeout(ctx, removalQueryTimeout)
	defer cancel()
	return d.queryPeersForRemoval(ctx, s, index, changed)
}

// queryPeersForRemoval reports whether a peer that has applied at least index no longer lists this node as a member.
// Because states are ordered, that proves the removal even if its log entry never reached this node.
//
// It queries all peers concurrently, and gives up when changed is closed, because applying a new state must not wait
// for unreachable nodes.
func (d *daemon) queryPeersForRemoval(ctx context.Context, s failover.State, index uint64, changed <-chan struct{}) bool {
	results := make(chan bool, len(s.Members)) // Buffered so that no goroutine blocks after an early return.
	queried := 0
	for _, m := range s.Members {
		if m.ID == d.Node {
			continue
		}
		queried++
		go func() {
			peer, err := d.nodes.IdentityAt(ctx, m)
			results <- err == nil && knowsRemoval(d.Node, s.Cluster(), index, peer)
		}()
	}
	for range queried {
		select {
		case <-changed:
			return false
		case removed := <-results:
			if removed {
				return true
			}
		}
	}
	return false
}

// knowsRemoval reports whether a peer's identity shows that self is no longer a member of the given cluster. The peer
// must have applied the Raft log up to at least index.
func knowsRemoval(self pgcluster.NodeID, clusterID string, index uint64, peer pgcluster.Identity) bool {
	if peer.Cluster != clusterID || peer.Applied < index || len(peer.Members) == 0 {
		return false
	}
	return !slices.Contains(peer.Members, self)
}

// leaveCluster stops PostgreSQL and all serving after this node was removed. It returns when ctx ends.
func (d *daemon) leaveCluster(ctx context.Context, s failover.State) error {
	d.membership.removed.Store(true)
	d.Logger.ErrorContext(ctx, "this node was removed from the cluster, so it stops PostgreSQL and serves no requests; "+
		"stop xpd, and delete the node's directory when its data is no longer needed", "folder", d.Dir)
	t := d.pools.Target()
	t.Open = false
	d.pools.Retarget(t)
	d.pools.SetMembers(nil)
	d.stopPostgresWithRetry(ctx, cmp.Or(d.agent.Report().SystemID, s.SystemID)) // This node may have missed an upgrade that changed the system ID.
	<-ctx.Done()
	return nil
}

// stopPostgresWithRetry repeats the stop order (a command to the local agent) until the agent accepts the order or ctx ends. The
// order can fail if the disk is full or another order has just superseded it. system is PostgreSQL's system identifier.
func (d *daemon) stopPostgresWithRetry(ctx context.Context, system string) {
	for ctx.Err() == nil {
		err := d.stopPostgres(ctx, system)
		if err == nil {
			return
		}
		d.Logger.ErrorContext(ctx, "could not stop PostgreSQL, will retry", "error", err)
		select {
		case <-ctx.Done():
		case <-time.After(stopRetryInterval):
		}
	}
}

// stopPostgres sends the local agent a stop order. The order's stamp (epoch and index) is newer than that of all
// earlier orders, so that the agent does not reject the order as stale.
func (d *daemon) stopPostgres(ctx context.Context, system string) error {
	ctx, cancel := context.WithTimeout(ctx, stopOrderTimeout)
	defer cancel()
	canceled, cancelNow := context.WithCancel(ctx) // A canceled context makes Changed return the current report immediately.
	cancelNow()
	r := d.agent.Changed(canceled, 0)
	if r.Role == pgcluster.RoleNone {
		return nil
	}
	stamp := r.Pledged
	stamp.Index++
	if err := d.agent.Submit(ctx, pgcluster.Order{Node: d.Node, Kind: pgcluster.OrderStop, Stamp: stamp, SystemID: system}); err != nil {
		return fmt.Errorf("submit the stop order: %w", err)
	}
	return nil
}

// rejectIfRemoved is middleware that makes a removed node reject API requests immediately, so that clients try the next
// node. The routes that describe the node itself stay available.
func (d *daemon) rejectIfRemoved(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !d.membership.removed.Load() || !strings.HasPrefix(r.URL.Path, "/v1/") || strings.HasPrefix(r.URL.Path, "/v1/node/") {
			next.ServeHTTP(w, r)
			return
		}
		p := problem.Problem{
			Kind:   problem.Kind{Slug: "removed", Title: "The node was removed from the cluster", Status: http.StatusServiceUnavailable},
			Detail: errRemoved.Error(),
		}
		_ = p.Write(w) // A write error means that the client has disconnected.
	})
}
