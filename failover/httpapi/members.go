package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// maxMembers limits the size of the Raft group, because every decision is replicated to every voter.
const maxMembers = 9

func (s *server) addMember(a changeRequest[wire.AddMemberRequest]) (wire.MemberAnswer, error) {
	m, err := pgcluster.ParseMember(a.in.Member)
	if err != nil {
		return wire.MemberAnswer{}, invalid("member", err.Error())
	}
	if err := checkReason(a.in.Reason); err != nil {
		return wire.MemberAnswer{}, err
	}
	// Only the leader contacts a non-member, and only after a dry run of the state transition has accepted the request,
	// so that this route cannot be used to scan a network.
	rules := withEventReason(a.replaceReason(a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		if len(st.Members) >= maxMembers {
			return st, &failover.RefusedError{Reason: fmt.Sprintf("the cluster already has the maximum of %d nodes", maxMembers)}
		}
		return failover.AddMember(st, v, s.Policy, m)
	})
	entry := a.auditEntry("add "+m.String(), a.in.Reason)
	if err := s.checkNewMember(a.Context(), m, rules); err != nil {
		if refused, ok := errors.AsType[*failover.RefusedError](err); ok {
			s.recordRefusal(a.Context(), entry, refused.Reason)
		}
		return wire.MemberAnswer{}, err
	}
	st, err := s.commitChange(a.Context(), entry, rules)
	return s.memberStatus(st, m.ID, err)
}

// checkNewMember runs rules, the state transition that adds m, as a dry run. It then verifies the identity of the node at the
// new member's address.
func (s *server) checkNewMember(ctx context.Context, m pgcluster.Member, rules rule) error {
	st, _ := s.State()
	if _, err := rules(st, s.View()); err != nil {
		return err
	}
	if s.Leader() != s.Self {
		return failover.ErrNotLeader
	}
	// The new node has no log yet, and must not inherit a former member's vote.
	if slices.ContainsFunc(s.Servers(), func(v failover.Server) bool { return v.ID == m.ID }) {
		return &failover.RefusedError{Reason: fmt.Sprintf("a node named %s is already in the Raft group: choose another name", m.ID)}
	}
	if self, _ := st.Member(s.Self); st.SingleNode && self.IsLoopback() && !m.IsLoopback() {
		return &failover.RefusedError{Reason: fmt.Sprintf("%s could not reach %s at the loopback address %s: "+
			"first restart xpd on %[2]s with the host's network address in --cluster", m.ID, self.ID, self.Host)}
	}
	identity, err := s.Identify(ctx, m)
	if err != nil {
		return &failover.RefusedError{Reason: fmt.Sprintf("no xpd with this cluster's secret responds at %s: "+
			"start xpd on that host with --join first (%v)", m.HTTPAddr(), rootCause(err))}
	}
	return checkJoinIdentity(st, m, identity)
}

// checkJoinIdentity refuses a node that has the wrong name, belongs to another cluster, or is too old for the token
// registry, the managed pg_hba.conf rules or single-node mode.
func checkJoinIdentity(st failover.State, m pgcluster.Member, identity pgcluster.Identity) error {
	switch {
	case identity.Node != m.ID:
		return &failover.RefusedError{Reason: fmt.Sprintf("the node at %s is %s, not %s", m.HTTPAddr(), identity.Node, m.ID)}
	case len(identity.Members) > 0 || identity.Cluster != "":
		return &failover.RefusedError{Reason: fmt.Sprintf("%s is or was a member of a cluster (PostgreSQL system %s, nodes %v): "+
			"a node must join with an empty directory and a new name", m.ID, orNone(identity.Cluster), identity.Members)}
	case identity.SystemID != "" && identity.SystemID != st.SystemID:
		return &failover.RefusedError{Reason: fmt.Sprintf("the data on %s belongs to another PostgreSQL system: its system identifier is %s, and this cluster's is %s",
			m.ID, identity.SystemID, st.SystemID)}
	case st.Roster != nil && !identity.Roster: // The cluster has a token registry, and the node does not support it.
		return &failover.RefusedError{Reason: fmt.Sprintf("xpd on %s is too old to store this cluster's tokens and console users: upgrade that xpd first", m.ID)}
	case st.HBA != nil && !identity.ManagesHBA:
		return &failover.RefusedError{Reason: fmt.Sprintf("xpd on %s is too old to apply this cluster's pg_hba.conf rules: upgrade that xpd first", m.ID)}
	case st.Site != nil && !identity.KnowsSites:
		return &failover.RefusedError{Reason: fmt.Sprintf("xpd on %s is too old for a cluster with a second site: upgrade that xpd first", m.ID)}
	case st.SingleNode && !identity.KnowsSingleNode:
		return refuseOldRelease(m.ID)
	}
	return nil
}

func (s *server) changeMember(a changeRequest[wire.ChangeMemberRequest]) (wire.MemberAnswer, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.MemberAnswer{}, err
	}
	if _, err := (pgcluster.Member{}).WithTags(a.in.Tags...); err != nil {
		return wire.MemberAnswer{}, invalid("tags", err.Error())
	}
	id := memberID(a.Request)
	entry := a.auditEntry(fmt.Sprintf("tags of %s: %s", id, strings.Join(a.in.Tags, " ")), a.in.Reason)
	st, err := s.commitChange(a.Context(), entry, withEventReason(a.replaceReason(a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		m, _ := st.Member(id)
		m.ID = id // failover.ChangeMember refuses an unknown ID.
		m, err := m.WithTags(a.in.Tags...)
		if err != nil {
			return st, err
		}
		return failover.ChangeMember(st, v, s.Policy, m)
	}))
	return s.memberStatus(st, id, err)
}

func (s *server) removeMember(a changeRequest[wire.RemoveMemberRequest]) (wire.MemberAnswer, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.MemberAnswer{}, err
	}
	id := memberID(a.Request)
	action, remove := fmt.Sprintf("remove %s", id), failover.RemoveMember
	var unsupported error
	if a.in.SingleNode {
		action, remove = action+" and enter single-node mode", failover.ShrinkToSingleNode
		unsupported = s.checkSingleNodeSupport(a.Context(), id)
	}
	entry := a.auditEntry(action, a.in.Reason)
	st, err := s.commitChange(a.Context(), entry, withEventReason(a.replaceReason(a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		if m, known := st.Member(id); known && m.Leaving && (st.SingleNode || !a.in.SingleNode) {
			return st, nil // The removal was already requested.
		}
		if unsupported != nil {
			return st, unsupported
		}
		return remove(st, v, s.Policy, id)
	}))
	return s.memberStatus(st, id, err)
}

// checkSingleNodeSupport refuses single-node mode unless every member's xpd is known to support the mode. Only the member
// that is being removed may be unreachable.
func (s *server) checkSingleNodeSupport(ctx context.Context, removed pgcluster.NodeID) error {
	st, _ := s.State()
	if s.Leader() != s.Self {
		return failover.ErrNotLeader
	}
	for _, m := range st.Members {
		bounded, cancel := context.WithTimeout(ctx, s.Policy.Silence)
		identity, err := s.Identify(bounded, m)
		cancel()
		switch {
		case err == nil && !identity.KnowsSingleNode:
			return refuseOldRelease(m.ID)
		case err != nil && m.ID != removed:
			return &failover.RefusedError{Reason: fmt.Sprintf("%s is unreachable: bring that node back, or remove it first", m.ID)}
		}
	}
	return nil
}

func refuseOldRelease(id pgcluster.NodeID) error {
	return &failover.RefusedError{Reason: fmt.Sprintf("xpd on %s is too old for single-node mode: upgrade that xpd first", id)}
}

func memberID(r *http.Request) pgcluster.NodeID { return pgcluster.NodeID(chi.URLParam(r, "id")) }

// memberStatus builds the response that describes member id in st. It passes err, the result of the preceding change, through.
func (s *server) memberStatus(st failover.State, id pgcluster.NodeID, err error) (wire.MemberAnswer, error) {
	m, _ := st.Member(id)
	return wire.MemberAnswer{Member: describeMember(m, s.Servers())}, err
}

// rootCause returns the innermost error that err wraps.
func rootCause(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

func orNone(text string) string {
	if text == "" {
		return "none yet"
	}
	return text
}
