package endpoints

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// action is what a port must do with its clients.
type action int

const (
	actionClose action = iota // Refuse connections, so that clients try another node.
	actionServe               // Connect clients to the target.
	actionDrain               // Queue new work, and let running transactions finish before a planned change of primary.
	actionHold                // Queue new work.
	actionAbort               // Queue new work, and drop the connections to the failed primary.
)

// target is a PostgreSQL server. A primary that was restarted in place is a new target, because its epoch differs.
type target struct {
	member pgcluster.Member
	epoch  uint64 // 0 for a standby, whose sessions survive a change of primary
}

func (t target) equal(other target) bool {
	return t.member.ID == other.member.ID && t.member.PGAddr() == other.member.PGAddr() && t.epoch == other.epoch
}

// route is a router's decision.
type route struct {
	action    action
	target    target // set for actionServe
	nextEpoch uint64 // set for actionDrain
	reason    string // set for actionClose
	isUnused  bool   // the port is closed because the cluster has no use for it

	// usable lists the standbys on which existing sessions may continue. It is set for the standby port.
	usable []pgcluster.NodeID
}

const (
	// leaseGrace is the time that a node gets to obtain a lease after a period without a primary.
	leaseGrace = 3 * time.Second
	// drainGrace is added to the longest possible drain. After that time, the operation has evidently lost its Raft
	// leader, and the port serves again.
	drainGrace = 3 * time.Second
	// rebalanceAfter is how long the local standby must be usable before new sessions return to it.
	rebalanceAfter = 10 * time.Second
)

// walSample is the primary's WAL position at one time.
type walSample struct {
	at  time.Duration
	lsn pgcluster.LSN
}

// router chooses the route of one port. It does no I/O, and all its times are on the clock of failover.View.
type router struct {
	kind   pgcluster.EndpointKind
	self   pgcluster.NodeID
	maxLag time.Duration

	trustUntil time.Duration // until when the node's cluster state counts as current

	epoch      uint64                             // the epoch of the samples
	samples    []walSample                        // oldest first
	freshUntil map[pgcluster.NodeID]time.Duration // until when each standby is known to be within maxLag
	standby    pgcluster.NodeID                   // the last chosen standby
	returnAt   time.Duration                      // when new sessions can return to the local standby
}

func newRouter(kind pgcluster.EndpointKind, self pgcluster.NodeID, maxLag time.Duration) *router {
	return &router{kind: kind, self: self, maxLag: maxLag, freshUntil: map[pgcluster.NodeID]time.Duration{}}
}

func (r *router) chooseRoute(o Observation) route {
	r.trustUntil = max(r.trustUntil, o.View.Now+o.LeaseLeft)
	if _, open := o.State.Writer(); o.HasLeader && !open {
		r.trustUntil = max(r.trustUntil, o.View.Now+leaseGrace)
	}
	switch {
	case o.State.ReleasedNode() != "":
		return route{reason: "the cluster was released to plain PostgreSQL"}
	case o.Removed:
		return route{reason: "the node was removed from the cluster"}
	case o.View.Now >= r.trustUntil:
		return route{reason: "the node has no lease, so its cluster state may be out of date"}
	case r.kind == pgcluster.EndpointStandby:
		return r.routeToStandby(o)
	}
	return routeToPrimary(o)
}

func routeToPrimary(o Observation) route {
	if o.State.IsStandbySite() {
		return routeToOtherSite(o)
	}
	primary, op := o.State.Primary, o.State.Op
	member, known := o.State.Member(primary.Node)
	open := known && primary.Access == failover.AccessOpen
	switch {
	case !open && op != nil && op.Kind == failover.KindFailover:
		return route{action: actionAbort}
	case open && op != nil && op.Draining && o.View.Now-o.View.PhaseSince < longestDrain(o.View)+drainGrace:
		return route{action: actionDrain, nextEpoch: op.Epoch}
	case !open || o.View.Reports[primary.Node].Report.Open != primary.Epoch:
		// Ordinary sessions are read-only until the primary's agent has carried out the order to open.
		return route{action: actionHold}
	}
	return route{action: actionServe, target: target{member, primary.Epoch}}
}

// routeToOtherSite connects the clients of a standby site to the primary of the active site.
func routeToOtherSite(o Observation) route {
	source := o.State.Site.Source
	member, known := o.State.MemberOfAnySite(source.Node)
	switch {
	case known && source.Open:
		return route{action: actionServe, target: target{member, source.Epoch}}
	case o.State.Site.Removed || o.View.Now-o.View.Site.At >= failover.SiteSilence:
		return route{reason: "this standby site has no contact with an active site"}
	}
	return route{action: actionHold}
}

func longestDrain(v failover.View) (longest time.Duration) {
	for _, seen := range v.Reports {
		if e := seen.Report.Endpoints; e != nil {
			longest = max(longest, e.DrainTimeout)
		}
	}
	return longest
}

// routeToStandby chooses among the usable standbys whose hosts lack the fewest libraries and locales. It prefers the local
// standby once that standby is stable, and otherwise keeps its choice.
func (r *router) routeToStandby(o Observation) route {
	r.measureLag(o)
	var usable []pgcluster.NodeID
	for _, m := range o.State.Members {
		if servesReads(o, m) && o.View.Now < r.freshUntil[m.ID] {
			usable = append(usable, m.ID)
		}
	}
	countMissing := func(id pgcluster.NodeID) int { return len(o.View.Reports[id].Report.Lacks) }
	best := slices.DeleteFunc(slices.Clone(usable), func(id pgcluster.NodeID) bool {
		return slices.ContainsFunc(usable, func(other pgcluster.NodeID) bool { return countMissing(other) < countMissing(id) })
	})
	hasLocal, hasCurrent := slices.Contains(best, r.self), slices.Contains(best, r.standby)
	if !hasLocal {
		r.returnAt = o.View.Now + rebalanceAfter
	}
	switch {
	case len(o.State.Members) == 1 && !o.State.IsStandbySite():
		return route{reason: "a single node has no standby", isUnused: true}
	case len(best) == 0:
		return route{reason: "no reachable standby lags by less than " + r.maxLag.String()}
	case hasLocal && (!hasCurrent || o.View.Now >= r.returnAt):
		r.standby = r.self
	case !hasCurrent:
		r.standby = best[0]
	}
	m, _ := o.State.Member(r.standby)
	return route{action: actionServe, target: target{member: m}, usable: usable}
}

// servesReads reports whether m is a responsive standby in regular service.
func servesReads(o Observation, m pgcluster.Member) bool {
	policy, seen := failover.DefaultPolicy(), o.View.Reports[m.ID]
	_, absent := o.State.Absent[m.ID]
	responsive := o.View.Now-seen.At < policy.Hung && seen.Report.AnsweredAgo < policy.Hung
	return responsive && !absent && !m.Leaving && m.Delay == 0 && seen.Report.Running() && seen.Report.Role == pgcluster.RoleStandby
}

// measureLag updates freshUntil. A standby that has replayed the primary's position of time T lags by at most now − T.
// Unlike pg_stat_replication, this bound remains valid while the standby is disconnected or the primary is down.
func (r *router) measureLag(o Observation) {
	primary := o.State.Primary
	if r.epoch != primary.Epoch {
		r.epoch, r.samples = primary.Epoch, nil
	}
	r.samples = slices.DeleteFunc(r.samples, func(s walSample) bool { return o.View.Now-s.at > r.maxLag })
	seen := o.View.Reports[primary.Node]
	sample := walSample{seen.At - seen.Report.AnsweredAgo, seen.Report.Position.LSN}
	isValid := seen.Report.Running() && seen.Report.Open == primary.Epoch
	if peer := o.View.Site.Report; o.State.IsStandbySite() && peer != nil {
		furthest, known := peer.Furthest()
		sample, isValid = walSample{o.View.Site.At, furthest.Position.LSN}, known && peer.Source == o.State.Site.Source
	} else if o.View.Now-seen.At > time.Second {
		sample, isValid = sampleSyncSet(o)
	}
	if isValid && (len(r.samples) == 0 || sample.at > r.samples[len(r.samples)-1].at) {
		r.samples = append(r.samples, sample)
	}
	for id, standby := range o.View.Reports {
		if standby.Report.Followed != primary.Epoch {
			continue // The standby's position may belong to another timeline.
		}
		for _, s := range slices.Backward(r.samples) {
			if s.lsn <= standby.Report.Replayed {
				r.freshUntil[id] = s.at + r.maxLag
				break
			}
		}
	}
}

// sampleSyncSet stands in for the primary's report while its xpd is down and its PostgreSQL still streams. Every acknowledged
// commit is on a member of the sync set, so the highest position of all members bounds these commits.
func sampleSyncSet(o Observation) (sample walSample, isValid bool) {
	sync := o.State.Sync.Durable
	sample.at = o.View.Now
	for _, id := range sync.Members {
		seen := o.View.Reports[id]
		if !seen.Report.Receiver.Streaming || seen.Report.Followed != o.State.Primary.Epoch {
			return sample, false
		}
		sample.at, sample.lsn = min(sample.at, seen.At-seen.Report.AnsweredAgo), max(sample.lsn, seen.Report.Position.LSN)
	}
	return sample, sync.K > 0 && len(sync.Members) > 0
}
