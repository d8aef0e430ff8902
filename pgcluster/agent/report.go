package agent

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// vitals are what the loops of monitor have found out.
type vitals struct {
	connects stall     // of new connections
	beats    flushes   // of a primary's heartbeats to its disk
	streamed flushes   // of what a standby receives to its disk
	reads    diskReads // of the disk of the data
	refusals refusals  // of writes
}

// publisher keeps the node's report, and tells of each change.
type publisher struct {
	vitals  vitals
	metrics *metrics
	kick    chan struct{} // probe now

	mu      sync.Mutex // before that of postmaster
	report  pgcluster.Report
	probed  time.Time     // when the server last answered; before that, when it came
	tried   time.Time     // when probe last asked it
	stirred time.Time     // when there last was news, or a reason to expect some
	changed chan struct{} // closed when report.Seq grows
}

func newPublisher(node pgcluster.NodeID, m *metrics) *publisher {
	return &publisher{
		metrics: m, kick: make(chan struct{}, 1), changed: make(chan struct{}), probed: time.Now(),
		report: pgcluster.Report{Node: node, Process: pgcluster.ProcessStarting, Role: pgcluster.RoleNone},
	}
}

// Report returns the latest snapshot. It never waits for PostgreSQL. The caller
// must not change what the report points to.
func (a *Agent) Report() pgcluster.Report { return a.publisher.Report() }

func (p *publisher) Report() pgcluster.Report {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.snapshot()
}

// snapshot returns the report with its ages brought up to now. p.mu is held.
func (p *publisher) snapshot() pgcluster.Report {
	r := p.report
	r.Wall = time.Now()
	if r.Receiver.Streaming {
		r.Receiver.HeardAgo += time.Since(p.probed)
	}
	if !r.Down() {
		r.AnsweredAgo = time.Since(p.probed)
		r.ConnectStalled = p.vitals.connects.lasts()
		r.WriteStalled = max(p.vitals.beats.lasts(), p.vitals.streamed.lasts())
		r.DataStalled = p.vitals.reads.deadFor()
	}
	r.WriteRefused = p.vitals.refusals.now()
	return r
}

// Changed returns a report whose Seq is above after, as soon as there is one, or
// the latest report when ctx ends. The caller waits for news: the server is looked
// at at once unless that was done a moment ago, or it rests and the caller has time.
func (a *Agent) Changed(ctx context.Context, after uint64) pgcluster.Report {
	return a.publisher.Changed(ctx, after)
}

func (p *publisher) Changed(ctx context.Context, after uint64) pgcluster.Report {
	until, bounded := ctx.Deadline()
	patient := bounded && time.Until(until) > restingInterval
	for {
		p.mu.Lock()
		r, changed := p.snapshot(), p.changed
		if time.Since(p.tried) >= askedInterval && (!patient || !p.resting()) {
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

// await waits for a report that check accepts or fails.
func (p *publisher) await(ctx context.Context, check func(pgcluster.Report) (bool, error)) error {
	r := p.Report()
	for {
		done, err := check(r)
		if done || err != nil {
			return err
		}
		p.mu.Lock()
		p.stirred = time.Now()
		p.mu.Unlock()
		r = p.Changed(ctx, r.Seq)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// publish changes the report and wakes those that wait for a change.
func (p *publisher) publish(change func(*pgcluster.Report)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.publishLocked(change)
}

func (p *publisher) publishLocked(change func(*pgcluster.Report)) {
	next := p.report
	change(&next)
	if !reflect.DeepEqual(steady(p.report), steady(next)) {
		next.Seq++
		p.stirred = time.Now()
		close(p.changed)
		p.changed = make(chan struct{})
	}
	p.report = next
	p.metrics.observe(next)
}

// steady returns r without what changes all the time: positions, lags and ages.
func steady(r pgcluster.Report) pgcluster.Report {
	r.Position.LSN = 0
	r.Replayed = 0
	r.Receiver.HeardAgo = 0
	r.Disks, r.Slots, r.Archive, r.Locks, r.DataBytes = nil, nil, nil, nil, 0
	r.Senders = slices.Clone(r.Senders)
	for i := range r.Senders {
		s := &r.Senders[i]
		s.Flushed, s.Replayed, s.ReplayLag, s.Slow = 0, 0, 0, 0
	}
	return r
}

// step tells people what the agent is doing.
func (p *publisher) step(what string) {
	p.publish(func(r *pgcluster.Report) {
		r.Order.Step = what
		r.Order.Done = false
	})
}

func (p *publisher) probeNow() {
	select {
	case p.kick <- struct{}{}:
	default:
	}
}

// report copies what the state says into r. Barrier and Open are claims about a
// living server.
func (s saved) report(r *pgcluster.Report) {
	r.Pledged = s.Pledged
	r.Led = s.Led
	r.Followed = s.Followed
	r.Recruited = s.Recruited
	r.Barrier, r.BarrierAt = s.Barrier, s.BarrierAt
	r.Open = s.Open
	r.Restarted, r.Cloned = s.Restarted, s.Cloned
	r.Upgrade.Last = max(s.Generation.ID, s.Prepared)
	r.Receiver.Upstream = s.Settings.Upstream
	r.CopiedSlots = slices.Concat(s.good(), s.feeds().Synced)
	r.FailoverSlots, r.OwnSlots = s.feeds().Failover, s.feeds().Own
	if s.Settings.Upstream == "" {
		r.CopiedSlots, r.UncopiedSlots = nil, nil
	}
}
