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
	pollGrace      = 750 * time.Millisecond // A poll request times out this long after its duration or longPoll, whichever is longer.
	pollRetryDelay = 50 * time.Millisecond  // The wait after a failed poll.
	heartbeat      = 250 * time.Millisecond // The observer's own tick, which detects process stalls.
	maxFailovers   = 30                     // The number of failovers to remember.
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
	isLeader       atomic.Bool   // True while this node makes decisions.

	mu           sync.Mutex
	lastTick     time.Duration // When this process was last seen running.
	since        time.Duration // The start of uninterrupted observation.
	reports      map[pgcluster.NodeID]failover.Observation
	streamed     map[pgcluster.NodeID]time.Duration // When the primary last reported streaming to each node.
	epoch        uint64                             // The epoch to which streamed refers.
	phase        phaseKey
	phaseAt      time.Duration             // When this node first saw the current phase.
	members      map[pgcluster.NodeID]bool // The current members.
	newestEpoch  uint64                    // The highest epoch seen.
	failoverEnds []time.Duration           // When recent failovers ended, oldest first.
	movedAt      time.Duration             // When this node last transferred leadership.
}

// phaseKey identifies one phase of one operation.
type phaseKey struct {
	op, epoch uint64
	phase     failover.Phase
	to        pgcluster.NodeID // Distinguishes the nodes of a rolling restart.
	draining  bool             // Gives the drain of the endpoints its own timer.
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
		members:  known,
	}
}

// run polls the current members until ctx ends.
func (o *observer) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	pollers := map[pgcluster.NodeID]context.CancelFunc{}
	for {
		s, index := o.log.State()
		members := s.Members
		if len(members) == 0 {
			members = o.initialMembers
		}
		o.setMembers(members)
		for _, m := range members {
			if pollers[m.ID] == nil {
				pollCtx, stop := context.WithCancel(ctx)
				pollers[m.ID] = stop
				wg.Go(func() { o.pollNode(pollCtx, m.ID) })
			}
		}
		for id, stop := range pollers {
			if !slices.ContainsFunc(members, func(m pgcluster.Member) bool { return m.ID == id }) {
				stop()
				delete(pollers, id)
			}
		}
		select {
		case <-ctx.Done():
			for _, stop := range pollers {
				stop()
			}
			return
		case <-o.log.Changed(index):
		case <-poll.Tick(heartbeat):
		}
		s, _ = o.log.State()
		o.mu.Lock()
		o.advanceTimers(s)
		o.mu.Unlock()
	}
}

// setMembers drops the observations of former members. A new member counts as having just streamed, because it has had
// no time to connect to the primary.
func (o *observer) setMembers(members []pgcluster.Member) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Since(o.start)
	old := o.members
	o.members = make(map[pgcluster.NodeID]bool, len(members))
	for _, m := range members {
		o.members[m.ID] = true
		if !old[m.ID] {
			o.streamed[m.ID] = now
		}
	}
	for id := range old {
		if !o.members[id] {
			delete(o.reports, id)
			delete(o.streamed, id)
		}
	}
}

// pollDuration returns how long a node may hold a report request open.
func (o *observer) pollDuration(s failover.State) time.Duration {
	switch {
	case s.Op != nil && o.isLeader.Load():
		return shortPoll
	case o.isIdle(s):
		return idlePoll
	case o.isLeader.Load() && o.isNewlyOverdue(s.Primary.Node):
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
		requestCtx, cancel := context.WithTimeout(ctx, max(wait, longPoll)+pollGrace)
		r, err := o.nodes.Report(requestCtx, id, seq, wait)
		cancel()
		if err != nil {
			if reachable && ctx.Err() == nil {
				o.logger.WarnContext(ctx, "failed to get a status report from a node", "node", id, "error", err)
			}
			reachable, seq = false, 0 // A restarted agent resets its sequence number.
			sleep(ctx, pollRetryDelay)
			continue
		}
		if !reachable {
			o.logger.InfoContext(ctx, "node is reachable again", "node", id)
		}
		important := !reachable || r.Seq != seq || s.Op != nil
		reachable, seq = true, r.Seq
		o.storeReport(id, r)
		if important {
			o.wakeUp()
		}
	}
}

func (o *observer) wakeUp() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// storeReport stores the report of node id. From the primary's report, it also records which standbys stream.
func (o *observer) storeReport(id pgcluster.NodeID, r pgcluster.Report) {
	s, _ := o.log.State()
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.advanceTimers(s)
	if !o.members[id] {
		return // The node was removed during the request.
	}
	if s.IsStandbySite() && (!s.Site.Source.Open || !r.Running() && !r.Order.Stuck || r.Position != o.reports[id].Report.Position) {
		o.streamed[id] = now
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

// advanceTimers updates the observer's timers for the current time and state s, and returns the current time. The
// caller holds o.mu.
func (o *observer) advanceTimers(s failover.State) time.Duration {
	now := time.Since(o.start)
	if now-o.lastTick > stallThreshold {
		// This process was stalled, so missing reports do not prove that other nodes have failed. Restart the timers.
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
		for id := range o.members {
			o.streamed[id] = now
		}
	}
	return now
}

// recordFailovers records when failovers ended, for the cooldown that delays frequent failovers. A newly started
// process sees all past failovers at once, so their ages come from the timestamps in the history. The age is clamped,
// so a wrong clock can make a failover seem older but never puts it in the future.
func (o *observer) recordFailovers(s failover.State, now time.Duration) {
	if s.Primary.Epoch <= o.newestEpoch {
		return
	}
	for _, e := range s.History {
		if e.Epoch <= o.newestEpoch || e.Kind != string(failover.KindFailover) {
			continue
		}
		at := now - min(max(0, time.Since(e.At)), maxFailoverAge)
		if n := len(o.failoverEnds); n > 0 {
			at = max(at, o.failoverEnds[n-1])
		}
		o.failoverEnds = append(o.failoverEnds, at)
	}
	o.newestEpoch = s.Primary.Epoch
	if excess := len(o.failoverEnds) - maxFailovers; excess > 0 {
		o.failoverEnds = slices.Delete(o.failoverEnds, 0, excess)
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
	return phaseKey{op: s.Op.ID, epoch: s.Op.Epoch, phase: s.Op.Phase, to: s.Op.To, draining: s.Op.Draining}
}

// view returns a copy of the current observations.
func (o *observer) view() failover.View {
	s, _ := o.log.State()
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.advanceTimers(s)
	return failover.View{
		Now:        now,
		Wall:       time.Now().UTC().Round(0), // Normalized so that it is unchanged when read back from the Raft log.
		Since:      o.since,
		Reports:    maps.Clone(o.reports),
		PhaseSince: o.phaseAt,
		Streamed:   maps.Clone(o.streamed),
		Opened:     slices.Clone(o.failoverEnds),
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
