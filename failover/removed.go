package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// maxFormerMembers limits the names of former members in State.Gone. Once a name drops out of the list, the name can be
// reused, and only a new certificate authority keeps the former host out.
const maxFormerMembers = 200

// Removed reports whether id is a former member. It returns false for an unknown name, because a lagging node may be
// contacted by a new member before it learns of that member.
func (s State) Removed(id pgcluster.NodeID) bool {
	_, member := s.Member(id)
	return !member && slices.Contains(s.Gone, id)
}

// appendFormerMembers returns names plus the members that are in before but not in after.
func appendFormerMembers(names []pgcluster.NodeID, before, after []pgcluster.Member) []pgcluster.NodeID {
	named := func(id pgcluster.NodeID) func(pgcluster.Member) bool {
		return func(m pgcluster.Member) bool { return m.ID == id }
	}
	names = slices.Clone(names)
	for _, m := range before {
		if !slices.ContainsFunc(after, named(m.ID)) {
			names = append(names, m.ID)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return names[max(0, len(names)-maxFormerMembers):]
}
