package agent

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// health holds the results of the background health checks.
type health struct {
	connects   stallTimer     // new connections
	heartbeats flushTracker   // flushes of a primary's heartbeats
	streamed   flushTracker   // flushes of the WAL that a standby receives
	reads      diskReads      // reads from the data disk
	refusals   refusalTracker // rejected writes

	restriction refusalTracker // writes that diskGuard restricts
}

// publisher holds the node's report, and notifies waiters of each change.
type publisher struct {
	health        health
	metrics       *metrics
	probeRequests chan struct{} // requests an immediate probe
	isOnlyMember  func() bool   // whether the cluster has no other member; do not call with mu held

	mu           sync.Mutex // acquired before the postmaster's mutex
	report       pgcluster.Report
	lastResponse time.Time     // when the server last responded or, before its first response, was started or found
	lastProbe    time.Time     // when the last probe began
	lastActivity time.Time     // when the report last changed, or a change was last expected
	changed      chan struct{} // closed when report.Seq grows
}

func newPublisher(node pgcluster.NodeID, m *metrics) *publisher {
	return &publisher{
		metrics: m, probeRequests: make(chan struct{}, 1), changed: make(chan struct{}), lastResponse: time.Now(),
		report:       pgcluster.Report{Node: node, Process: pgcluster.ProcessStarting, Role: pgcluster.RoleNone, HoldsSubscriptions: true},
		isOnlyMember: func() bool { return false },
	}
}

// Report returns the latest snapshot. It never waits for PostgreSQL. The caller
// must not change what the report points to.
func (a *Agent) Report() pgcluster.Report {
	return a.joiner.precloner.describeCopy(a.publisher.Report())
}

func (p *publisher) Report() pgcluster.Report {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.snapshot()
}

// snapshot returns the report with its durations updated to the current time. The caller must hold p.mu.
func (p *publisher) snapshot() pgcluster.Report {
	r := p.report
	r.Wall = time.Now()
	if r.Receiver.Streaming {
		r.Receiver.HeardAgo += time.Since(p.lastResponse)
	}
	if !r.Down() {
		r.AnsweredAgo = time.Since(p.lastResponse)
		r.ConnectStalled = p.health.connects.stalledFor()
		r.WriteStalled = max(p.health.heartbeats.stalledFor(), p.health.streamed.stalledFor())
		r.DataStalled = p.health.reads.stalledFor()
	}
	r.WriteRefused = cmp.Or(p.health.refusals.current(), p.health.restriction.current())
	return r
}

// Changed waits for a report whose sequence number (Seq) is above after, and returns it. When ctx ends, it returns the latest
// report. Changed also triggers an immediate probe, unless a probe has just run, or the server is idle and the deadline of ctx
// leaves time for the next regular probe.
func (a *Agent) Changed(ctx context.Context, after uint64) pgcluster.Report {
	return a.joiner.precloner.describeCopy(a.publisher.Changed(ctx, after))
}

func (p *publisher) Changed(ctx context.Context, after uint64) pgcluster.Report {
	until, bounded := ctx.Deadline()
	canWait := bounded && time.Until(until) > idleProbeInterval
	for {
		p.mu.Lock()
		r, changed := p.snapshot(), p.changed
		if time.Since(p.lastProbe) >= minProbeInterval && (!canWait || !p.isIdle()) {
			p.probeNow()
		}
		p.mu.Unlock()
		if r.Seq > after {
			return r
		}
		select {
		case <-ctx.Done():
			return p.Report()
		case <-changed:
		}
	}
}

// await waits until check returns true or an error for the current report.
func (p *publisher) await(ctx context.Context, check func(pgcluster.Report) (bool, error)) error {
	r := p.Report()
	for {
		done, err := check(r)
		if done || err != nil {
			return err
		}
		p.mu.Lock()
		p.lastActivity = time.Now()
		p.mu.Unlock()
		r = p.Changed(ctx, r.Seq)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// publish modifies the report and wakes the callers that wait for a change.
func (p *publisher) publish(change func(*pgcluster.Report)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.publishLocked(change)
}

// publishLocked is like publish, but the caller must hold p.mu. A change of only volatile fields (see withoutVolatile)
// neither increases Seq nor wakes the waiting callers.
func (p *publisher) publishLocked(change func(*pgcluster.Report)) {
	next := p.report
	change(&next)
	if !reflect.DeepEqual(withoutVolatile(p.report), withoutVolatile(next)) {
		next.Seq++
		p.lastActivity = time.Now()
		close(p.changed)
		p.changed = make(chan struct{})
	}
	p.report = next
	p.metrics.observe(next)
}

// withoutVolatile returns r without the fields that change constantly, such as positions, lags and ages.
func withoutVolatile(r pgcluster.Report) pgcluster.Report {
	r.Position.LSN = 0
	r.Replayed, r.Snapshot = 0, pgcluster.Snapshot{}
	r.Receiver.HeardAgo = 0
	r.Site.LastCommit, r.Site.Sender = time.Time{}, nil
	r.Disks, r.Slots, r.Archive, r.Locks, r.DataBytes = scarceDisks(r.Disks), nil, nil, nil, 0
	r.Senders = slices.Clone(r.Senders)
	for i := range r.Senders {
		s := &r.Senders[i]
		s.Flushed, s.Replayed, s.ReplayLag, s.Slow = 0, 0, 0, 0
	}
	return r
}

// setStep publishes, for operators, the agent's current step in executing the controller's command (the order). The text
// completes "node X is ...".
func (p *publisher) setStep(step string) {
	p.publish(func(r *pgcluster.Report) {
		r.Order.Step = step
		r.Order.Done = false
	})
}

// probeNow requests an immediate probe of the server, and does not wait for it.
func (p *publisher) probeNow() {
	select {
	case p.probeRequests <- struct{}{}:
	default:
	}
}

// fillReport copies the saved state into r. Pledged identifies the newest accepted order. The next fields hold the last epoch in which
// the node became primary (Led), was a standby (Followed), was detached for a failover (Recruited), got its barrier commit
// acknowledged (Barrier) and accepted client writes (Open). Barrier and Open are meaningful only while the server runs.
func (s savedState) fillReport(r *pgcluster.Report) {
	r.Pledged = s.Pledged
	r.Led = s.Led
	r.Followed = s.Followed
	r.Recruited = s.Recruited
	r.Barrier, r.BarrierAt = s.Barrier, s.BarrierAt
	r.Open = s.Open
	r.Release = s.Release
	r.Restarted, r.Cloned = s.Restarted, s.Cloned
	r.Upgrade.Last = max(s.Generation.ID, s.Prepared)
	r.Receiver.Upstream = s.Settings.Upstream
	if r.Site.Relays = 0; s.Settings.IsRelay() && s.Settings.Serving {
		r.Site.Relays = s.Settings.Stream
	}
	r.CopiedSlots = slices.Concat(s.validCopies(), s.logicalSlotState().Synced)
	r.FailoverSlots, r.OwnSlots = s.logicalSlotState().Failover, s.logicalSlotState().Own
	if s.Settings.Upstream == "" {
		r.CopiedSlots, r.UncopiedSlots = nil, nil
	}
}
