package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// MoveMember changes the addresses of member to.ID. The argument who is the identity of the node that responds at the
// new address. It returns a *RefusedError unless that node is the same member, with the data directory that holds its
// pledges and votes.
//
// Only the addresses change, so a move is also allowed during a pause and during a failover, which may be waiting for
// this very node. Another member may still be recorded with one of the addresses, because hosts can swap addresses.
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
