package controller

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Timing and limits of the observer.
const (
	longPoll       = 250 * time.Millisecond // The normal duration of a long poll.
	shortPoll      = 25 * time.Millisecond  // The leader's poll during an operation, when WAL positions matter too.
	pollGrace      = 750 * time.Millisecond // Added to the poll duration, or at least to longPoll, to give the request's timeout.
	pollRetryDelay = 50 * time.Millisecond  // The wait after a failed poll.
	heartbeat      = 250 * time.Millisecond // The observer's own tick, which detects process stalls.
	maxOpened      = 30                     // The number of failovers to remember.
	maxFailoverAge = time.Hour              // Caps a failover's age, far beyond any cooldown.
	stallThreshold = 700 * time.Millisecond // A gap this long between ticks means that this process was not running.
)

// observer polls all members and holds their latest reports.
type observer struct {
	initialMembers []pgcluster.Member // The members to observe until the state has members.
	nodes          Nodes
	log            Log
	logger         *slog.Logger
	start          time.Time     // The origin of all durations, with a monotonic clock reading.
	wake           chan struct{} // Wakes the decision loop. Holds at most one signal.
	leads          atomic.Bool   // True while this node makes decisions.

	mu          sync.Mutex
	lastTick    time.Duration // When this process was last seen running.
	since       time.Duration
	reports     map[pgcluster.NodeID]failover.Observation
	streamed    map[pgcluster.NodeID]time.Duration
	epoch       uint64 // The epoch to which streamed refers.
	phase       phaseKey
	phaseAt     time.Duration
	known       map[pgcluster.NodeID]bool // The current members.
	newestEpoch uint64                    // The highest epoch seen.
	opened      []time.Duration           // When recent failovers opened their epochs, oldest first.
	movedAt     time.Duration             // When this node last transferred leadership.
}

// phaseKey identifies one phase of one operation.
type phaseKey struct {
	op, epoch uint64
	phase     failover.Phase
	to        pgcluster.NodeID // Distinguishes the nodes of a rolling restart.
}

func newObserver(o Options) *observer {
	known := map[pgcluster.NodeID]bool{}
	for _, m := range o.Members {
		known[m.ID] = true
	}
	return &observer{
		initialMembers: o.Members, nodes: o.Nodes, log: o.Log, logger: o.Logger,
		start: time.Now(), wake: make(chan struct{}, 1),
		reports:  map[pgcluster.NodeID]failover.Observation{},
		streamed: map[pgcluster.NodeID]time.Duration{},
		known:    known,
	}
}

// run polls the current members until ctx ends.
func (o *observer) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	following := map[pgcluster.NodeID]context.CancelFunc{}
	for {
		s, index := o.log.State()
		members := s.Members
		if len(members) == 0 {
			members = o.initialMembers
		}
		o.setMembers(members)
		for _, m := range members {
			if following[m.ID] == nil {
				followCtx, stop := context.WithCancel(ctx)
				following[m.ID] = stop
				wg.Go(func() { o.pollNode(followCtx, m.ID) })
			}
		}
		for id, stop := range following {
			if !slices.ContainsFunc(members, func(m pgcluster.Member) bool { return m.ID == id }) {
				stop()
				delete(following, id)
			}
		}
		select {
		case <-ctx.Done():
			for _, stop := range following {
				stop()
			}
			return
		case <-o.log.Changed(index):
		case <-poll.Tick(heartbeat):
		}
		s, _ = o.log.State()
		o.mu.Lock()
		o.advance(s)
		o.mu.Unlock()
	}
}

// setMembers drops the observations of former members. A new member counts as having just streamed, because it has had
// no time to connect to the primary.
func (o *observer) setMembers(members []pgcluster.Member) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Since(o.start)
	old := o.known
	o.known = make(map[pgcluster.NodeID]bool, len(members))
	for _, m := range members {
		o.known[m.ID] = true
		if !old[m.ID] {
			o.streamed[m.ID] = now
		}
	}
	for id := range old {
		if !o.known[id] {
			delete(o.reports, id)
			delete(o.streamed, id)
		}
	}
}

// pollDuration returns how long a node may hold a report request open.
func (o *observer) pollDuration(s failover.State) time.Duration {
	switch {
	case s.Op != nil && o.leads.Load():
		return shortPoll
	case o.isIdle(s):
		return idlePoll
	case o.leads.Load() && o.isNewlyOverdue(s.Primary.Node):
		return alertPoll
	}
	return longPoll
}

// pollNode keeps the report of one node up to date until ctx ends.
func (o *observer) pollNode(ctx context.Context, id pgcluster.NodeID) {
	var seq uint64
	reachable := true
	for ctx.Err() == nil {
		s, _ := o.log.State()
		wait := o.pollDuration(s)
		askCtx, cancel := context.WithTimeout(ctx, max(wait, longPoll)+pollGrace)
		r, err := o.nodes.Report(askCtx, id, seq, wait)
		cancel()
		if err != nil {
			if reachable && ctx.Err() == nil {
				o.logger.WarnContext(ctx, "node does not report", "node", id, "error", err)
			}
			reachable, seq = false, 0 // A restarted agent resets its sequence number.
			sleep(ctx, pollRetryDelay)
			continue
		}
		if !reachable {
			o.logger.InfoContext(ctx, "node reports again", "node", id)
		}
		important := !reachable || r.Seq != seq || s.Op != nil
		reachable, seq = true, r.Seq
		o.storeReport(id, r)
		if important {
			select {
			case o.wake <- struct{}{}:
			default:
			}
		}
	}
}

func (o *observer) storeReport(id pgcluster.NodeID, r pgcluster.Report) {
	s, _ := o.log.State()
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.advance(s)
	if !o.known[id] {
		return // The node was removed during the request.
	}
	o.reports[id] = failover.Observation{Report: r, At: now}
	if id != s.Primary.Node || r.Role != pgcluster.RolePrimary {
		return
	}
	for _, sender := range r.Senders {
		if sender.Streaming {
			o.streamed[sender.Node] = now
		}
	}
}

// advance updates the observer's timers for the current time and state s, and returns the current time. The caller
// holds o.mu.
func (o *observer) advance(s failover.State) time.Duration {
	now := time.Since(o.start)
	if now-o.lastTick > stallThreshold {
		// This process was stalled, so the silence of other nodes proves nothing. Restart the timers.
		o.since, o.phaseAt = now, now
	}
	o.lastTick = now
	if key := phaseOf(s); key != o.phase {
		o.phase, o.phaseAt = key, now
	}
	o.recordFailovers(s, now)
	if s.Primary.Epoch != o.epoch {
		// No standby has had time to stream from the new primary yet.
		o.epoch = s.Primary.Epoch
		for id := range o.known {
			o.streamed[id] = now
		}
	}
	return now
}

// recordFailovers records when failovers ended, for the cooldown. A newly started process sees all past failovers at
// once, so their ages come from the timestamps in the history. The age is clamped, so a wrong clock can make a failover
// seem older but never puts it in the future.
func (o *observer) recordFailovers(s failover.State, now time.Duration) {
	if s.Primary.Epoch <= o.newestEpoch {
		return
	}
	for _, e := range s.History {
		if e.Epoch <= o.newestEpoch || e.Kind != string(failover.KindFailover) {
			continue
		}
		at := now - min(max(0, time.Since(e.At)), maxFailoverAge)
		if n := len(o.opened); n > 0 {
			at = max(at, o.opened[n-1])
		}
		o.opened = append(o.opened, at)
	}
	o.newestEpoch = s.Primary.Epoch
	if over := len(o.opened) - maxOpened; over > 0 {
		o.opened = slices.Delete(o.opened, 0, over)
	}
}

// recordLeadershipMove records that this node has transferred leadership.
func (o *observer) recordLeadershipMove() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.movedAt = time.Since(o.start)
}

func phaseOf(s failover.State) phaseKey {
	if s.Op == nil {
		return phaseKey{}
	}
	return phaseKey{op: s.Op.ID, epoch: s.Op.Epoch, phase: s.Op.Phase, to: s.Op.To}
}

// view returns a copy of the current observations.
func (o *observer) view() failover.View {
	s, _ := o.log.State()
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.advance(s)
	return failover.View{
		Now:        now,
		Wall:       time.Now().UTC().Round(0), // Normalized so that it is unchanged when read back from the Raft log.
		Since:      o.since,
		Reports:    maps.Clone(o.reports),
		PhaseSince: o.phaseAt,
		Streamed:   maps.Clone(o.streamed),
		Opened:     slices.Clone(o.opened),
		Moved:      o.movedAt,
	}
}

// sleep waits for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}
