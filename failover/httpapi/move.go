package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

// identifyWithin bounds a question to an address at which nobody may be.
const identifyWithin = 1500 * time.Millisecond

// move takes the addresses at which a member says that it is. It is not passed on: the node asks
// one after the other, for the way from here to the leader may be out of date as well.
func move(s *server, w http.ResponseWriter, r *http.Request) error {
	var in struct {
		Member string `json:"member"`
	}
	if err := problem.Decode(w, r, maxBody, &in); err != nil {
		return err
	}
	to, err := pgcluster.ParseMember(in.Member)
	if err != nil {
		return invalid("member", err.Error())
	}
	if caller, _ := certs.NodeOf(r.TLS); r.TLS != nil && caller != to.ID {
		return &failover.RefusedError{Reason: fmt.Sprintf("only %s itself says where it is", to.ID)}
	}
	if s.Leader() != s.Self {
		return failover.ErrNotLeader
	}
	who, err := whoMoved(r.Context(), s, to)
	if err != nil {
		return err
	}
	_, err = s.Change(r.Context(), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.MoveMember(st, v, to, who)
	})
	if err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// whoMoved returns who answers at the new address of a member, if the member is not at its old
// one any more: a copy of its disk must not take its place.
func whoMoved(ctx context.Context, s *server, to pgcluster.Member) (pgcluster.Identity, error) {
	identify := func(m pgcluster.Member) (pgcluster.Identity, error) {
		ctx, cancel := context.WithTimeout(ctx, identifyWithin)
		defer cancel()
		return s.Identify(ctx, m)
	}
	st, _ := s.State()
	old, known := st.Member(to.ID)
	if !known || old.SameAddresses(to) {
		return pgcluster.Identity{}, nil // the rules need nobody's word for that
	}
	if old.HTTPAddr() != to.HTTPAddr() {
		if who, err := identify(old); err == nil && who.Node == to.ID {
			return who, &failover.RefusedError{Reason: fmt.Sprintf("%s still answers at %s", to.ID, old.HTTPAddr())}
		}
	}
	who, err := identify(to)
	if err != nil {
		return who, kindUnavailable.problem(fmt.Sprintf("%s does not reach %s at %s: %v", s.Self, to.ID, to.HTTPAddr(), shortly(err)))
	}
	return who, nil
}
