package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// MoveLeadership returns the nodes to which the Raft leader self should transfer leadership, best first, and the
// reason. It returns no nodes if self should stay leader.
//
// Leadership is kept off the primary's host, so that one host failure never takes both roles. After a change of primary, that transfer
// is delayed by Policy.Settled, so that it does not coincide with the blocked clients reconnecting to the new primary.
//
// Leadership also moves if self is in maintenance, or if the primary is unreachable from self while a standby still receives from
// the primary. In the second case, self's link may be at fault. The cause may equally be a dead xpd on the primary, so a node
// transfers leadership only once per loss of contact (View.Moved).
func MoveLeadership(s State, v View, p Policy, self pgcluster.NodeID) (to []pgcluster.NodeID, reason string) {
	d := newDecision(s, v, p)
	primary := s.Primary.Node
	isCutOff := d.isAloneCutOffFromSite()
	switch sinceReport := v.timeSinceReport(primary); {
	case s.Op != nil || (primary == "" && !s.IsStandbySite()) || s.SingleNode: // In single-node mode, only the primary votes.
		return nil, ""
	case primary == self && v.Now-v.PhaseSince >= p.Settled:
		reason = fmt.Sprintf("the Raft leader %s is on the primary's host", self)
	case s.Absent[self].Kind == AbsenceMaintenance:
		reason = fmt.Sprintf("%s is in maintenance", self)
	case isCutOff:
		reason = fmt.Sprintf("%s cannot reach the other site, but other nodes can", self)
	case primary != "" && sinceReport >= p.LinkBad && d.anyStandbyReachesPrimary() && v.Moved <= v.Now-sinceReport:
		reason = fmt.Sprintf("the primary %s has been unreachable from %s for %s, but its standbys still reach it", primary, self, explain.Tenths(sinceReport))
	default:
		return nil, ""
	}
	var others []pgcluster.Member
	for _, m := range s.Members {
		// Only a node that has just reported can be expected to take over immediately.
		seen, ok := v.Reports[m.ID]
		eligible := m.ID != self && m.ID != primary && !m.Leaving && s.Absent[m.ID].Kind != AbsenceMaintenance
		eligible = eligible && (!isCutOff || seen.Report.Site.Connected)
		if ok && eligible && !seen.Report.Stopping && v.Now-seen.At < p.Silence/2 {
			others = append(others, m)
		}
	}
	slices.SortStableFunc(others, func(a, b pgcluster.Member) int {
		return compareBools(s.sameZone(a.ID, primary), s.sameZone(b.ID, primary))
	})
	for _, m := range others {
		to = append(to, m.ID)
	}
	return to, reason
}

// isAloneCutOffFromSite reports whether this node has lost contact with the other site, while another member has contact.
func (d *snapshot) isAloneCutOffFromSite() bool {
	return d.v.Now-max(d.v.Site.At, d.v.Since) >= d.p.LinkBad && slices.ContainsFunc(d.s.Members, func(m pgcluster.Member) bool {
		r, ok := d.v.report(m.ID, d.p)
		return ok && r.Site.Connected
	})
}
