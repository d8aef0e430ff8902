package failover

import (
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Server is a node's entry in the Raft configuration.
type Server struct {
	ID    pgcluster.NodeID
	Addr  string // The Raft address.
	Voter bool
}

// GroupStep is a kind of single-server change to the Raft configuration.
type GroupStep string

// Steps that bring the Raft configuration in line with State.Members.
const (
	GroupAdd     GroupStep = "add"     // Add the server as a non-voter, which only replicates the log.
	GroupPromote GroupStep = "promote" // Make the server a voter.
	GroupDemote  GroupStep = "demote"  // Make the server a non-voter.
	GroupMove    GroupStep = "move"    // Change the server's address.
	GroupRemove  GroupStep = "remove"  // Remove the server.
	GroupLeave   GroupStep = "leave"   // Transfer leadership, because this node leads but is no longer a member or should not vote.
)

// GroupChange is one step applied to one server.
type GroupChange struct {
	Step   GroupStep
	Server Server
}

// NextGroupChange returns the next step that brings the Raft configuration closer to members, or false if no step is
// possible now. The argument self is the leader. Changing one server at a time keeps any two majorities overlapping.
//
// A new member becomes a voter once stable reports true, because an earlier vote would only endanger the majority.
// Former members are removed first, because a dead voter counts against the majority. A removal waits until notified
// reports that the server has had time to learn of its removal. A removal also waits while the voters for which
// reachable reports true would not form a majority afterwards, because that could not be reverted.
func NextGroupChange(
	servers []Server, members []pgcluster.Member, self pgcluster.NodeID, stable, notified, reachable func(pgcluster.NodeID) bool,
) (GroupChange, bool) {
	isMember := func(id pgcluster.NodeID) bool {
		return slices.ContainsFunc(members, func(m pgcluster.Member) bool { return m.ID == id })
	}
	for _, s := range servers {
		if isMember(s.ID) || !notified(s.ID) {
			continue
		}
		if s.ID == self {
			return GroupChange{Step: GroupLeave, Server: s}, true
		}
		if s.Voter && !hasMajorityWithout(servers, s.ID, reachable) {
			continue
		}
		return GroupChange{Step: GroupRemove, Server: s}, true
	}
	if c, found := nextMove(servers, members); found {
		return c, true
	}
	for _, m := range members {
		i := slices.IndexFunc(servers, func(s Server) bool { return s.ID == m.ID })
		switch {
		case i < 0:
			return GroupChange{Step: GroupAdd, Server: Server{ID: m.ID, Addr: m.RaftAddr()}}, true
		case !servers[i].Voter && stable(m.ID):
			return GroupChange{Step: GroupPromote, Server: Server{ID: m.ID, Addr: m.RaftAddr(), Voter: true}}, true
		}
	}
	return GroupChange{}, false
}

// NextGroupChange is like the function of the same name for the members of s, but also applies single-node mode, in which
// only the primary votes. The other voters are demoted once the primary votes and is reachable, and the leader goes last.
func (s State) NextGroupChange(servers []Server, self pgcluster.NodeID, stable, notified, reachable func(pgcluster.NodeID) bool) (GroupChange, bool) {
	mayPromote := func(id pgcluster.NodeID) bool { return s.shouldVote(id) && stable(id) }
	if c, found := NextGroupChange(servers, s.Members, self, mayPromote, notified, reachable); found || !s.SingleNode {
		return c, found
	}
	primaryVotes := slices.ContainsFunc(servers, func(srv Server) bool { return srv.ID == s.Upstream() && srv.Voter })
	// A former member can be switched off unnoticed, so its vote must not be needed after a demotion.
	formerMemberVotes := slices.ContainsFunc(servers, func(srv Server) bool { _, isMember := s.Member(srv.ID); return srv.Voter && !isMember })
	if s.Op != nil || !primaryVotes || formerMemberVotes || !reachable(s.Upstream()) {
		return GroupChange{}, false
	}
	var leave GroupChange
	for _, srv := range servers {
		switch {
		case !srv.Voter || s.shouldVote(srv.ID):
		case srv.ID == self:
			leave = GroupChange{Step: GroupLeave, Server: srv}
		case hasMajorityWithout(servers, srv.ID, reachable):
			return GroupChange{Step: GroupDemote, Server: Server{ID: srv.ID, Addr: srv.Addr}}, true
		}
	}
	return leave, leave.Step != ""
}

// nextMove returns the step that updates a server's address to its member's address, or false if no such step is needed
// or possible. Raft rejects two servers with the same address. If hosts have swapped addresses, one server therefore
// first gets an equivalent address, with a leading zero in the port.
func nextMove(servers []Server, members []pgcluster.Member) (GroupChange, bool) {
	taken := func(addr string) bool {
		return slices.ContainsFunc(servers, func(s Server) bool { return s.Addr == addr })
	}
	for _, m := range members {
		i := slices.IndexFunc(servers, func(s Server) bool { return s.ID == m.ID })
		if i < 0 || servers[i].Addr == m.RaftAddr() {
			continue
		}
		port := strings.LastIndex(m.RaftAddr(), ":") + 1
		for _, addr := range []string{m.RaftAddr(), m.RaftAddr()[:port] + "0" + m.RaftAddr()[port:]} {
			if !taken(addr) {
				return GroupChange{Step: GroupMove, Server: Server{ID: m.ID, Addr: addr, Voter: servers[i].Voter}}, true
			}
		}
	}
	return GroupChange{}, false
}

// hasMajorityWithout reports whether the reachable voters would form a majority after the removal of id.
func hasMajorityWithout(servers []Server, id pgcluster.NodeID, reachable func(pgcluster.NodeID) bool) bool {
	voters, up := 0, 0
	for _, s := range servers {
		if !s.Voter || s.ID == id {
			continue
		}
		voters++
		if reachable(s.ID) {
			up++
		}
	}
	return up > voters/2
}
