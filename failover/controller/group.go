package controller

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Timing of changes to the Raft configuration.
const (
	groupInterval       = 500 * time.Millisecond
	groupTimeout        = 2 * time.Second
	nonvoterPollTimeout = time.Second
	stableFor           = 2 * time.Second // How long a node must report and keep up with the log before it votes.
	removalDelay        = 2 * time.Second // How long a removed member stays in Raft, so that it learns of its removal from the log.
)

// groupReconciler changes the Raft configuration to match the members, one server at a time. The leader creates one per
// term and calls it from one goroutine.
type groupReconciler struct {
	o         Options
	checkedAt time.Time                      // The time of the last check.
	busy      *atomic.Bool                   // True while a background poll or change is running.
	removed   map[pgcluster.NodeID]time.Time // When each server was first seen to be a non-member.
	reachable map[pgcluster.NodeID]bool      // Whether each node was reachable at its last check as a member.

	mu        *sync.Mutex
	nonvoters map[pgcluster.NodeID]catchUp // Guarded by mu, because the background polls update it.
}

// catchUp is a non-voter's progress in replicating the log.
type catchUp struct {
	since   time.Time // The start of the period in which the server has kept up.
	target  uint64    // The log index that the server must apply.
	applied uint64    // The log index that the server has applied.
}

func newGroupReconciler(o Options) groupReconciler {
	return groupReconciler{
		o: o, busy: new(atomic.Bool), mu: new(sync.Mutex),
		removed: map[pgcluster.NodeID]time.Time{}, reachable: map[pgcluster.NodeID]bool{}, nonvoters: map[pgcluster.NodeID]catchUp{},
	}
}

// reconcile compares the Raft configuration with the members of s, at most once per groupInterval, and starts one
// change if they differ. The argument index is the log index of s. The change runs in wg.
func (g *groupReconciler) reconcile(ctx context.Context, s failover.State, index uint64, v failover.View, wg *sync.WaitGroup) {
	now := time.Now()
	if len(s.Members) == 0 || now.Sub(g.checkedAt) < groupInterval || !g.busy.CompareAndSwap(false, true) {
		return
	}
	g.checkedAt = now
	servers := g.o.Group.Servers()
	g.trackRemoved(servers, s, now)
	for _, m := range s.Members {
		o, reported := v.Reports[m.ID]
		g.reachable[m.ID] = reported && v.Now-o.At < g.o.Policy.Silence
	}
	isReachable := func(id pgcluster.NodeID) bool { up, checked := g.reachable[id]; return up || !checked }
	knowsOfRemoval := func(id pgcluster.NodeID) bool { return now.Sub(g.removed[id]) >= removalDelay }
	change, found := s.NextGroupChange(servers, g.o.Self, g.stablePredicate(now, v), knowsOfRemoval, isReachable)
	wg.Go(func() {
		defer g.busy.Store(false)
		g.pollNonvoters(ctx, servers, index)
		if found {
			stepCtx, cancel := context.WithTimeout(ctx, groupTimeout)
			defer cancel()
			g.applyChange(stepCtx, change, servers, s)
		}
	})
}

// trackRemoved records when each server was first seen to be a non-member.
func (g *groupReconciler) trackRemoved(servers []failover.Server, s failover.State, now time.Time) {
	for _, srv := range servers {
		if _, member := s.Member(srv.ID); member {
			delete(g.removed, srv.ID)
		} else if _, tracked := g.removed[srv.ID]; !tracked {
			g.removed[srv.ID] = now
		}
	}
}

// stablePredicate returns a function that reports whether a node has reported and kept up with the log for long enough
// to vote.
func (g *groupReconciler) stablePredicate(now time.Time, v failover.View) func(pgcluster.NodeID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	stable := map[pgcluster.NodeID]bool{}
	for id, f := range g.nonvoters {
		o, reported := v.Reports[id]
		reachable := reported && v.Now-o.At < g.o.Policy.Silence
		stable[id] = reachable && f.applied >= f.target && now.Sub(f.since) >= stableFor
	}
	return func(id pgcluster.NodeID) bool { return stable[id] }
}

// pollNonvoters requests the applied index of every non-voter. The requests run concurrently, so that a hung server
// does not delay the promotion of another.
func (g *groupReconciler) pollNonvoters(ctx context.Context, servers []failover.Server, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, nonvoterPollTimeout)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, srv := range servers {
		if srv.Voter {
			continue
		}
		wg.Go(func() {
			identity, err := g.o.Nodes.Identity(ctx, srv.ID)
			g.recordCatchUp(srv.ID, index, identity.Applied, err == nil && identity.Node == srv.ID)
		})
	}
}

// recordCatchUp records a non-voter's applied index; index is the leader's current log index. The stability period
// restarts if the server has not responded, or has not reached the index that the log had at its first response.
func (g *groupReconciler) recordCatchUp(id pgcluster.NodeID, index, applied uint64, responded bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f, known := g.nonvoters[id]
	switch {
	case !responded:
		delete(g.nonvoters, id)
		return
	case !known:
		f.target, f.since = index, time.Now()
	case f.applied < f.target:
		f.since = time.Now()
	}
	f.applied = applied
	g.nonvoters[id] = f
}

// applyChange applies and logs one change. A leader that must give up its vote transfers its leadership instead.
func (g *groupReconciler) applyChange(ctx context.Context, c failover.GroupChange, servers []failover.Server, s failover.State) {
	var err error
	if c.Step == failover.GroupLeave {
		err = g.handOverLeadership(ctx, servers, s)
	} else {
		err = g.o.Group.ChangeGroup(ctx, c)
	}
	if ctx.Err() != nil && err != nil {
		return // The term has ended or the step timed out. The next check shows the result.
	}
	level := slog.LevelInfo
	if err != nil {
		level = slog.LevelWarn
	}
	g.o.Logger.Log(ctx, level, "Raft group changed", "step", c.Step, "node", c.Server.ID, "error", err)
}

// handOverLeadership transfers leadership to the first other voting member that accepts it.
func (g *groupReconciler) handOverLeadership(ctx context.Context, servers []failover.Server, s failover.State) error {
	err := failover.ErrNotLeader
	for _, srv := range servers {
		if _, member := s.Member(srv.ID); !member || !srv.Voter || srv.ID == g.o.Self {
			continue
		}
		if err = g.o.Leadership.TransferLeadership(ctx, srv.ID); err == nil {
			return nil
		}
	}
	return err
}
