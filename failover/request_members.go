package failover

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// maxDataMembers limits the number of data nodes. With more nodes, each commit would wait for too many standbys, and
// the primary would stream to too many.
const maxDataMembers = 7

// AddMember adds m to the cluster. A data node becomes a standby, and can join the sync set once it streams. It returns
// a *RefusedError if the name is or was in use, if an address is in use, during an operation, and while the cluster is
// paused.
func AddMember(s State, v View, p Policy, m pgcluster.Member) (State, error) {
	if err := s.requireActive(); err != nil {
		return s, err
	}
	if _, err := pgcluster.ParseNodeID(string(m.ID)); err != nil {
		return s, &RefusedError{err.Error()}
	}
	if slices.ContainsFunc(s.Gone, m.ID.Like) {
		return s, &RefusedError{fmt.Sprintf("%s is the name of a removed node, whose votes in failovers and Raft elections are lost but may still be "+
			"relied on: choose a new name", m.ID)}
	}
	dataNodes := 0
	for _, o := range s.Members {
		if o.ID.Like(m.ID) {
			return s, &RefusedError{fmt.Sprintf("the cluster already has a node %s", o.ID)}
		}
		// As primary, an older xpd could not create the new node's replication slot and would never accept clients.
		if r, ok := v.report(o.ID, p); ok && !r.AnyName && !m.ID.Plain() {
			return s, &RefusedError{fmt.Sprintf("xpd on %s does not support node names with capitals or hyphens: upgrade xpd first, or choose another name", o.ID)}
		}
		if addr, taken := sharedAddr(o, m); taken {
			return s, &RefusedError{fmt.Sprintf("%s already uses address %s", o.ID, addr)}
		}
		if o.Data() {
			dataNodes++
		}
	}
	if m.Data() && dataNodes >= maxDataMembers {
		return s, &RefusedError{fmt.Sprintf("the cluster already has %d nodes that run PostgreSQL, which is the maximum", dataNodes)}
	}
	m.Leaving = false
	members := append(slices.Clone(s.Members), m)
	slices.SortFunc(members, func(a, b pgcluster.Member) int { return cmp.Compare(a.ID, b.ID) })
	return s.withMembers(v, members, "added", m.ID, defaultReason), nil
}

// RemoveMember marks node id as leaving. The node leaves the sync set, whether or not it is reachable, and Decide then
// drops it. It returns a *RefusedError for the primary, while the cluster is paused, and if too few nodes would remain,
// stream or vote in Raft.
func RemoveMember(s State, v View, p Policy, id pgcluster.NodeID) (State, error) {
	if err := s.requireActive(); err != nil {
		return s, err
	}
	m, known := s.Member(id)
	switch {
	case !known:
		return s, &RefusedError{fmt.Sprintf("the cluster has no node %q", id)}
	case m.Leaving:
		return s, &RefusedError{fmt.Sprintf("%s is already being removed", id)}
	case s.SingleNode && s.IsStandbySite() && id == s.Site.Relay:
		return s, &RefusedError{fmt.Sprintf("%s is the relay, which must remain in single-node mode: remove the other node instead, "+
			"or move the relay with pgctl fence %[1]s before the site enters that mode", id)}
	case id == s.Primary.Node:
		return s, &RefusedError{fmt.Sprintf("%s is the primary: switch over to another node first", id)}
	}
	m.Leaving = true
	next, err := s.changeMember(v, p, m, "leaving")
	if err != nil {
		return s, err
	}
	if refusal := next.refuseQuorumLoss(v, p, id); refusal != "" {
		return s, &RefusedError{refusal}
	}
	return next, nil
}

// refuseQuorumLoss returns a refusal if Raft would lose its majority once id and the other leaving members are gone, and
// otherwise "". Without a majority, the removal could not be reverted. Removing an unreachable node costs no vote, so it is
// allowed even if most members are unreachable. That matters after xpd recover, which leaves the lost nodes in the member list
// although they are no longer Raft voters.
func (s State) refuseQuorumLoss(v View, p Policy, id pgcluster.NodeID) string {
	if _, ok := v.report(id, p); !ok {
		return ""
	}
	remaining, unreachable := 0, []pgcluster.NodeID(nil)
	for _, m := range s.Members {
		if m.Leaving || !s.shouldVote(m.ID) {
			continue
		}
		remaining++
		if _, ok := v.report(m.ID, p); !ok {
			unreachable = append(unreachable, m.ID)
		}
	}
	if majority := remaining/2 + 1; remaining-len(unreachable) < majority {
		return fmt.Sprintf("Raft would need %d of the %d nodes that remain without %s, and only %d would respond (unreachable: %s): "+
			"bring an unreachable node back or remove it first, or add a node or a witness (pgctl node add)",
			majority, remaining, id, remaining-len(unreachable), explain.List(unreachable))
	}
	return ""
}

// ChangeMember updates the tags of member m.ID. It returns a *RefusedError if any other field would change, or if too
// few synchronous standbys would remain or currently stream.
func ChangeMember(s State, v View, p Policy, m pgcluster.Member) (State, error) {
	if err := s.requireStable(); err != nil {
		return s, err
	}
	old, known := s.Member(m.ID)
	if !known {
		return s, &RefusedError{fmt.Sprintf("the cluster has no node %q", m.ID)}
	}
	tags := old
	tags.Zone, tags.Priority, tags.NoFailover, tags.NoSync = m.Zone, m.Priority, m.NoFailover, m.NoSync
	tags.Delay = m.Delay
	switch {
	case m.Delay > 0 && m.ID == s.Primary.Node:
		return s, &RefusedError{fmt.Sprintf("%s is the primary, and only a standby can have a delay: run pgctl switchover first", m.ID)}
	case tags != m:
		return s, &RefusedError{fmt.Sprintf("only the tags of %s can be changed: to change its addresses, start the node with the new addresses", m.ID)}
	case m == old:
		return s, nil
	}
	return s.changeMember(v, p, m, "changed")
}

// changeMember replaces member m.ID with m and records an event of the given kind, if enough nodes remain for commits
// and failovers.
func (s State) changeMember(v View, p Policy, m pgcluster.Member, kind string) (State, error) {
	members := slices.Clone(s.Members)
	syncCapable, promotable := 0, 0
	for i, o := range members {
		if o.ID == m.ID {
			members[i], o = m, m
		}
		if canBeSync(o) {
			syncCapable++
		}
		if canBeSync(o) && !o.NoFailover {
			promotable++
		}
	}
	if least := s.minK() + 1; syncCapable < least && m.Data() {
		refusal := fmt.Sprintf("each commit must be stored on %d nodes, and only %d would remain eligible", least, syncCapable)
		if m.Leaving && syncCapable == 1 {
			refusal += ": add a node first, or give up redundancy with pgctl node remove --single-node"
		}
		return s, &RefusedError{refusal}
	}
	if promotable == 0 && m.Data() {
		return s, &RefusedError{"no remaining node could be promoted"}
	}
	next := s.withMembers(v, members, kind, m.ID, defaultReason)
	if refusal := next.refuseSyncRemoval(v, p, m.ID); refusal != "" {
		return s, &RefusedError{refusal}
	}
	return next, nil
}

// refuseSyncRemoval returns a refusal if node id has to leave the sync set but too few other standbys stream to replace
// it, and otherwise "".
func (s State) refuseSyncRemoval(v View, p Policy, id pgcluster.NodeID) string {
	k := min(s.Sync.Durable.K, s.K())
	if s.mayJoinSyncSet(id) || !s.Sync.Durable.Has(id) || k == 0 {
		return ""
	}
	r, ok := v.report(s.Primary.Node, p)
	if !ok {
		return fmt.Sprintf("commits wait for %s, and the primary %s is unreachable, so it is unknown which other standbys are streaming", id, s.Primary.Node)
	}
	var others pgcluster.SyncSet
	for _, m := range s.Members {
		if s.mayJoinSyncSet(m.ID) && m.ID != r.Node {
			others = others.With(m.ID)
		}
	}
	if len(others.Members) == 0 && k > 0 {
		return fmt.Sprintf("commits wait for %s, and no other standby can be synchronous: first bring a standby back, end its maintenance or add a standby", id)
	}
	if n := countStreaming(r, others); n < k {
		return fmt.Sprintf("commits wait for %s, and too few other standbys (%s) are streaming (%d of %d required): first bring a standby back or add a standby",
			id, explain.List(others.Members), n, k)
	}
	return ""
}

// noOpenPrimary is the refusal for requests that need a primary that accepts clients.
const noOpenPrimary = "the cluster has no primary that accepts writes"

// requireStable returns a *RefusedError during an operation or while no primary accepts clients. A standby site needs no primary.
func (s State) requireStable() error {
	if s.Op != nil {
		return &RefusedError{s.Op.busyReason()}
	}
	if s.Primary.Access != AccessOpen && !s.IsStandbySite() {
		return &RefusedError{noOpenPrimary}
	}
	return nil
}

// requireActive is like requireStable, but also refuses during a pause, when members can neither join nor leave.
func (s State) requireActive() error {
	if err := s.requireStable(); err != nil {
		return err
	}
	if s.Paused != nil {
		return &RefusedError{"the cluster is paused, so no node can be added or removed: run pgctl resume first"}
	}
	return nil
}

// listenAddrs returns the addresses on which m listens.
func listenAddrs(m pgcluster.Member) []string {
	if m.Witness {
		return []string{m.HTTPAddr(), m.RaftAddr()}
	}
	return []string{m.HTTPAddr(), m.RaftAddr(), m.PGAddr()}
}

// sharedAddr returns an address that both members use, if there is one.
func sharedAddr(a, b pgcluster.Member) (string, bool) {
	used := listenAddrs(a)
	for _, addr := range listenAddrs(b) {
		if slices.Contains(used, addr) {
			return addr, true
		}
	}
	return "", false
}
