package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// MoveMember changes the addresses of member to.ID. The argument responder is the identity of the node that responds at
// the new address. It returns a *RefusedError unless that node is the same member, with the node directory that holds
// its Raft votes and its promises to reject older epochs.
//
// Only the addresses change, so a move is also allowed during a pause and during a failover, which may be waiting for
// this very node. Another member may still be recorded with one of the addresses, because hosts can swap addresses.
func MoveMember(s State, v View, to pgcluster.Member, responder pgcluster.Identity) (State, error) {
	i := slices.IndexFunc(s.Members, func(m pgcluster.Member) bool { return m.ID == to.ID })
	if i < 0 {
		return s, &RefusedError{fmt.Sprintf("the cluster has no node %q", to.ID)}
	}
	old, nodeDir := s.Members[i], s.Folders[to.ID]
	switch {
	case old.SameAddresses(to):
		return s, nil
	case responder.Node != to.ID:
		return s, &RefusedError{fmt.Sprintf("%s responds at %s, not %s", responder.Node, to.HTTPAddr(), to.ID)}
	case responder.SystemID != "" && s.SystemID != "" && responder.SystemID != s.SystemID:
		return s, &RefusedError{fmt.Sprintf("the data at %s belongs to another PostgreSQL cluster: its system identifier is %s, and this cluster's is %s",
			to.Host, responder.SystemID, s.SystemID)}
	case nodeDir != "" && responder.Folder != nodeDir:
		return s, &RefusedError{fmt.Sprintf("%s is registered with node directory %s, which the node at %s does not have: "+
			"a new host with a new disk needs a new name (pgctl node replace)", to.ID, nodeDir, to.Host)}
	}
	members := slices.Clone(s.Members)
	members[i] = old.At(to)
	return s.withMembers(v, members, "moved", to.ID, fmt.Sprintf("from %s to %s", old.Addresses(), to.Addresses())), nil
}
