package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// primaryLoss is the evidence for replacing a primary.
type primaryLoss struct {
	reason string
	// certain is true if the primary's own agent reports that it no longer runs a primary. Any other evidence may be
	// transient, so the standbys must confirm it and repeated failovers are delayed; see cooldown.
	certain  bool
	evidence []string // Each node's observations, for the history.
	// since is how long the primary is known to have been unhealthy, and so how long writes may have been blocked. It
	// is 0 if the failure was detected immediately.
	since time.Duration
}

// primaryLost reports whether the primary must be replaced, and why. If the primary's own agent reports that PostgreSQL
// is down, that is enough. Any other evidence needs confirmation by a failover quorum of standbys, which must either
// not reach the primary or be healthy while the primary is not. Without that confirmation, the cause may be this node's
// link, the primary's xpd alone, or load on all hosts.
//
// A failover can start while the backends of a dead postmaster are still being terminated, because no commit can be
// acknowledged once a quorum has stopped streaming. If commits wait for no standby (k = 0), only the primary itself may
// be promoted, so the standbys never confirm a loss.
func (d *evaluator) primaryLost() (primaryLoss, bool) {
	id := d.s.Primary.Node
	r, ok := d.v.report(id, d.p)
	var reason string
	var since time.Duration
	switch sinceReport := d.v.timeSinceReport(id); {
	case !ok && sinceReport >= d.p.Silence && d.quorumLostPrimary():
		reason = fmt.Sprintf("%s has been unreachable for %s, and no standby receives from its PostgreSQL", id, explain.Tenths(sinceReport))
		since = sinceReport + d.v.Reports[id].Report.AnsweredAgo // The time since PostgreSQL last responded.
	case !ok:
	case r.Down(), r.Ending && d.standbysRunning() >= d.s.Sync.Durable.Quorum():
		return primaryLoss{reason: fmt.Sprintf("PostgreSQL on %s %s", id, describeExit(r)), certain: true, evidence: d.collectEvidence()}, true
	case r.AnsweredAgo >= d.p.Hung && d.quorumLostPrimary():
		// This includes a server that has never responded, because it already hung when xpd restarted.
		reason = fmt.Sprintf("PostgreSQL on %s is not responding, and no standby receives from it", id)
		since = r.AnsweredAgo
	case !r.Running():
	case r.Role == pgcluster.RoleStandby:
		return primaryLoss{reason: explain.RunsAsStandby{Node: id}.String(), certain: true, evidence: d.collectEvidence()}, true
	case r.ConnectStalled >= d.p.Refused && d.hasHealthyQuorum():
		reason = explain.NoConnections{Node: id, For: r.ConnectStalled}.String()
		since = r.ConnectStalled
	case r.WriteStalled >= d.p.Hung && d.hasHealthyQuorum() && !d.isStandbyAhead(r):
		reason = explain.StalledWAL{Node: id, For: r.WriteStalled}.String()
		since = r.WriteStalled
	case r.DataStalled >= d.p.Hung && d.hasHealthyQuorum():
		reason = explain.StalledData{Node: id, For: r.DataStalled}.String()
		since = r.DataStalled
	case d.isPrimaryIsolated(r):
		reason = fmt.Sprintf("PostgreSQL on %s reaches too few standbys to acknowledge commits, and enough standbys are healthy for a failover", id)
		since = d.unacknowledgedFor()
	}
	if reason == "" {
		return primaryLoss{}, false
	}
	return primaryLoss{reason: reason, evidence: d.collectEvidence(), since: since}, true
}

// describeExit describes how the PostgreSQL in report r stopped.
func describeExit(r pgcluster.Report) string {
	if r.ByOthers {
		return "was shut down by something other than xpd"
	}
	return string(r.Process)
}

// hasQuorum reports whether a failover quorum (n-k+1 of the n members of the sync set) satisfies match and includes a
// promotable node. A failover without a candidate could never finish.
func (d *evaluator) hasQuorum(match func(pgcluster.Report) bool) bool {
	count, candidate := 0, false
	for _, id := range d.s.Sync.Durable.Members {
		if r, ok := d.v.report(id, d.p); ok && match(r) {
			count++
			candidate = candidate || !d.s.notPromotable(id)
		}
	}
	return candidate && count >= d.s.Sync.Durable.Quorum()
}

// quorumLostPrimary reports whether enough standbys are reachable to replace the primary, and no standby receives from
// the primary.
func (d *evaluator) quorumLostPrimary() bool {
	return !d.anyStandbyReachesPrimary() && d.hasQuorum(func(r pgcluster.Report) bool { return r.Role == pgcluster.RoleStandby })
}

// anyStandbyReachesPrimary reports whether some standby has recently received a message from the primary's PostgreSQL.
func (d *evaluator) anyStandbyReachesPrimary() bool {
	return slices.ContainsFunc(d.s.Members, func(m pgcluster.Member) bool {
		r, ok := d.v.standby(m.ID, d.p)
		return ok && d.reachesPrimary(r)
	})
}

// reachesPrimary reports whether the standby in r has recently received a message from the primary's PostgreSQL.
func (d *evaluator) reachesPrimary(r pgcluster.Report) bool {
	return r.Receiver.Streaming && r.Receiver.Upstream == d.s.Primary.Node && r.Receiver.HeardAgo < d.p.Heard
}

// hasHealthyQuorum reports whether a failover quorum of standbys is responsive, with no stall of connections or disks. If the
// standbys are stalled too, the cause is shared, most likely CPU starvation, and another primary would be no better.
func (d *evaluator) hasHealthyQuorum() bool {
	return d.hasQuorum(func(r pgcluster.Report) bool {
		return r.Running() && r.Role == pgcluster.RoleStandby &&
			max(r.AnsweredAgo, r.ConnectStalled, r.WriteStalled, r.DataStalled) < d.p.Heard
	})
}

// isStandbyAhead reports whether a standby has flushed more WAL than the primary's report r shows. PostgreSQL sends
// only flushed WAL, so the primary's disk is then making progress and its agent's observation is stale.
func (d *evaluator) isStandbyAhead(r pgcluster.Report) bool {
	return slices.ContainsFunc(d.s.Members, func(m pgcluster.Member) bool {
		f, ok := d.v.standby(m.ID, d.p)
		return ok && d.reachesPrimary(f) && f.PositionKnown && f.Position.LSN > r.Position.LSN
	})
}

// isPrimaryIsolated reports whether the primary, whose report is r, streams to too few standbys to acknowledge commits,
// while enough standbys are ready to replace it.
func (d *evaluator) isPrimaryIsolated(r pgcluster.Report) bool {
	sync := d.s.Sync.target()
	return r.Role == pgcluster.RolePrimary && r.Open == d.s.Primary.Epoch && countStreaming(r, sync) < sync.K && d.hasQuorum(d.isStandbyCutOff)
}

// unacknowledgedFor returns how long the primary has streamed to too few standbys to acknowledge commits.
func (d *evaluator) unacknowledgedFor() time.Duration {
	sync := d.s.Sync.target()
	var sinceStreamed []time.Duration
	for _, id := range sync.Members {
		sinceStreamed = append(sinceStreamed, d.v.Now-max(d.v.Streamed[id], d.v.Since))
	}
	slices.Sort(sinceStreamed)
	if sync.K < 1 || len(sinceStreamed) < sync.K {
		return 0
	}
	return sinceStreamed[sync.K-1]
}

// isStandbyCutOff reports whether a standby that correctly follows this epoch's primary has received nothing for
// Policy.CutOff. A standby that is being repointed, rewound or cloned, or that has just received its order, does not
// count, because it will reconnect by itself.
func (d *evaluator) isStandbyCutOff(r pgcluster.Report) bool {
	epoch := d.s.Primary.Epoch
	ordered := r.Order.Kind == pgcluster.OrderFollow && r.Order.Stamp.Epoch == epoch
	following := ordered && r.Followed == epoch && r.Receiver.Upstream == d.s.Primary.Node
	candidate := following && isPositionedStandby(r) && reachesFloor(r, d.s.Floor)
	return candidate && !d.reachesPrimary(r) && d.v.Now-max(d.v.Streamed[r.Node], d.v.Since) >= d.p.CutOff
}

// collectEvidence returns one line per data node with that node's observations of the primary.
func (d *evaluator) collectEvidence() []string {
	id := d.s.Primary.Node
	var out []string
	for _, m := range d.s.dataMembers() {
		r, ok := d.v.report(m.ID, d.p)
		switch {
		case !ok:
			out = append(out, fmt.Sprintf("%s: no report for %s", m.ID, explain.Tenths(d.v.timeSinceReport(m.ID))))
		case m.ID == id:
			out = append(out, fmt.Sprintf("%s: %s as %s, last response %s ago, connections stalled %s, WAL stalled %s, %d of %s streaming",
				id, r.Process, r.Role, explain.Tenths(r.AnsweredAgo), explain.Tenths(r.ConnectStalled), explain.Tenths(r.WriteStalled),
				countStreaming(r, d.s.Sync.target()), d.s.Sync.target()))
		case !r.Receiver.Streaming || r.Receiver.Upstream != id:
			out = append(out, fmt.Sprintf("%s: %s as %s, not streaming from %s", m.ID, r.Process, r.Role, id))
		default:
			out = append(out, fmt.Sprintf("%s: last message from %s %s ago", m.ID, id, explain.Tenths(r.Receiver.HeardAgo)))
		}
	}
	return out
}
