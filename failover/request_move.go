package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// MoveMember returns the state in which the member of to's name has to's addresses. who is what
// answers there; it returns a *RefusedError unless that is the member, with the folder in which it
// has pledged and voted. Then nothing changes but the way to it, so this is done in a pause and
// during a failover too, which may be waiting for just this node. Another member may still have
// one of the addresses on record: hosts can swap them.
func MoveMember(s State, v View, to pgcluster.Member, who pgcluster.Identity) (State, error) {
	i := slices.IndexFunc(s.Members, func(m pgcluster.Member) bool { return m.ID == to.ID })
	if i < 0 {
		return s, &RefusedError{fmt.Sprintf("there is no node %q", to.ID)}
	}
	old, folder := s.Members[i], s.Folders[to.ID]
	switch {
	case old.SameAddresses(to):
		return s, nil
	case who.Node != to.ID:
		return s, &RefusedError{fmt.Sprintf("%s answers at %s, not %s", who.Node, to.HTTPAddr(), to.ID)}
	case who.SystemID != "" && s.SystemID != "" && who.SystemID != s.SystemID:
		return s, &RefusedError{fmt.Sprintf("the data at %s are of another PostgreSQL system: %s, and this cluster is %s",
			to.Host, who.SystemID, s.SystemID)}
	case folder != "" && who.Folder != folder:
		return s, &RefusedError{fmt.Sprintf("the cluster knows %s with folder %s, and the node at %s has not got it: "+
			"a new host with a new disk takes a new name (pgctl node replace)", to.ID, folder, to.Host)}
	}
	members := slices.Clone(s.Members)
	members[i] = old.At(to)
	return s.withMembers(v, members, "moved", to.ID, fmt.Sprintf("from %s to %s", old.Addresses(), to.Addresses())), nil
}
