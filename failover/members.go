package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// canBeSync reports whether m's role and tags allow it to be a synchronous standby.
func canBeSync(m pgcluster.Member) bool { return m.Data() && !m.NoSync && !m.Leaving }

// K returns the desired number of standbys that must confirm a commit. It is the configured value or, by default, half
// of the nodes that can be synchronous, rounded down, so that each commit is on a majority of them. The result leaves
// one node for the primary, and is 0 only in ModeAvailable and in single-node mode. State.Sync holds the current k,
// which syncset.go moves toward this value.
func (s State) K() int {
	if s.SingleNode {
		return 0
	}
	n := 0
	for _, m := range s.Members {
		if canBeSync(m) {
			n++
		}
	}
	k := s.Settings.K
	if k == 0 {
		k = n / 2
	}
	return max(min(k, n-1), s.minK())
}

// minK returns the lowest number of confirming standbys that the cluster allows: 0 in ModeAvailable and in single-node
// mode, otherwise 1.
func (s State) minK() int {
	if s.Settings.Mode == ModeAvailable || s.SingleNode {
		return 0
	}
	return 1
}

// dataMembers returns the members that run PostgreSQL. Only these members receive orders and count toward the sync set.
func (s State) dataMembers() []pgcluster.Member {
	if !slices.ContainsFunc(s.Members, func(m pgcluster.Member) bool { return !m.Data() }) {
		return s.Members
	}
	return slices.DeleteFunc(slices.Clone(s.Members), func(m pgcluster.Member) bool { return m.Witness })
}

// mayJoinSyncSet reports whether node id can be a synchronous standby and is not in maintenance, fenced or being recloned.
func (s State) mayJoinSyncSet(id pgcluster.NodeID) bool {
	m, ok := s.Member(id)
	return ok && canBeSync(m) && !s.isAbsent(id)
}

// sameZone reports whether two nodes are tagged with the same failure zone.
func (s State) sameZone(a, b pgcluster.NodeID) bool {
	m, _ := s.Member(a)
	o, _ := s.Member(b)
	return m.Zone != "" && m.Zone == o.Zone
}

// withMembers returns s with a new member list. It raises the configuration version so that every node applies the
// list, and records an event of the given kind about node id.
func (s State) withMembers(v View, members []pgcluster.Member, kind string, id pgcluster.NodeID, reason string) State {
	d := newDraft(s.clone(), v)
	d.s.Gone = appendFormerMembers(s.Gone, s.Members, members)
	d.s.Members = members
	d.s.Settings.Version = d.highestConfigVersion() + 1
	d.record(Event{At: v.Wall, Epoch: s.Primary.Epoch, Kind: kind, Node: id, Reason: reason})
	return d.s
}

// dropLeavingMember completes the requested removal of one member on which no commit depends. The caller ensures that no
// operation is running, so no operation refers to the member.
func (d *draft) dropLeavingMember() {
	for _, m := range d.s.Members {
		sync := d.s.Sync
		waited := sync.Durable.Has(m.ID) || (sync.Pending != nil && sync.Pending.Has(m.ID)) // Commits may still wait for m.
		// Nodes refuse connections from a former member, so the primary must no longer need m's vote when m is dropped.
		votes := d.s.SingleNode && slices.Contains(d.v.Voters, m.ID)
		if m.Leaving && !waited && !votes && m.ID != d.s.Primary.Node {
			d.s = d.s.withMembers(d.v, slices.DeleteFunc(slices.Clone(d.s.Members), func(o pgcluster.Member) bool { return o.ID == m.ID }),
				"removed", m.ID, "no commit waits for the node any more")
			return
		}
	}
}

// reinstate cancels the removal or the absence of a node that had to become primary.
func (d *draft) reinstate(id pgcluster.NodeID) {
	if d.s.isAbsent(id) {
		d.endAbsence(id, "the node became the primary")
	}
	for i, m := range d.s.Members {
		if m.ID == id && m.Leaving {
			members := slices.Clone(d.s.Members)
			members[i].Leaving = false
			d.s = d.s.withMembers(d.v, members, "changed", id, "the node became the primary, so its removal was cancelled")
		}
	}
}
