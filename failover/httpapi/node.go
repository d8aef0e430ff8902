package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

// maxWait limits the duration of a long poll for a report.
const maxWait = time.Second

// report serves the node's status report. It waits up to wait_ms for a report whose sequence number exceeds the parameter after.
func (s *server) report(r *route.Request) (pgcluster.Report, error) {
	after, err := uintParam(r.Request, "after", 1<<63)
	if err != nil {
		return pgcluster.Report{}, err
	}
	wait, err := uintParam(r.Request, "wait_ms", uint64(maxWait/time.Millisecond))
	if err != nil {
		return pgcluster.Report{}, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Duration(wait)*time.Millisecond) //nolint:gosec // The value is at most maxWait.
	defer cancel()
	return s.Agent.Changed(ctx, after), nil
}

// identity serves this node's identity, including to a cluster that the node has not joined yet.
func (s *server) identity(r *route.Request) (pgcluster.Identity, error) {
	ctx, cancel := context.WithTimeout(r.Context(), maxWait)
	defer cancel()
	report := s.Agent.Changed(ctx, 0)
	for report.Role == "" && ctx.Err() == nil { // The agent has not inspected its data directory yet.
		report = s.Agent.Changed(ctx, report.Seq)
	}
	if report.Role == "" {
		return pgcluster.Identity{}, kindUnavailable.problem("this node has not inspected its data directory yet; try again")
	}
	st, index := s.State()
	identity := pgcluster.Identity{
		Node: s.Self, SystemID: report.SystemID, Role: report.Role, Cluster: st.Cluster(), Applied: index,
		Folders: st.Folders, // The IDs of the members' node directories (--dir).
		Roster:  true,       // This release supports the token registry.

		ManagesHBA: true, KnowsSingleNode: true, KnowsSites: true,
	}
	if st.IsStandbySite() && st.Site.Term == 0 {
		identity.NewSite, identity.SiteMembers = st.Site.Name, pgcluster.FormatMembers(st.Members)
	}
	if s.Folder != nil {
		identity.Folder = s.Folder()
	}
	if self, listed := (failover.State{Members: s.Members}).Member(s.Self); listed {
		identity.Addresses = self.Addresses()
	}
	for _, m := range st.Members {
		identity.Members = append(identity.Members, m.ID)
	}
	return identity, nil
}

// submitOrder passes an order, which is a command from the leader, to the agent. Decoding rejects unknown fields, so a node
// never runs an order that it only partly understands.
func (s *server) submitOrder(r *route.Request, o pgcluster.Order) (route.None, error) {
	if err := s.checkReceiver(o.Node); err != nil {
		return route.None{}, err
	}
	err := s.Agent.Submit(r.Context(), o)
	switch {
	case err == nil:
		return route.None{}, nil
	case errors.Is(err, pgcluster.ErrStaleOrder), errors.Is(err, pgcluster.ErrWrongSystem), r.Context().Err() != nil:
		return route.None{}, err
	}
	return route.None{}, kindOrderFailed.problem(err.Error()) // The error can be exposed, because only nodes call this route.
}

// checkReceiver rejects a request that is meant for another node.
func (s *server) checkReceiver(id pgcluster.NodeID) error {
	if id != s.Self {
		return invalid("node", fmt.Sprintf("the request is for node %.64q, but this node is %s", id, s.Self))
	}
	return nil
}

// uintParam parses a query parameter in the range from 0 to limit. A missing parameter is 0.
func uintParam(r *http.Request, name string, limit uint64) (uint64, error) {
	raw := r.URL.Query().Get(name)
	if raw == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(raw, 10, 64)
	if err != nil || n > limit {
		return 0, invalid(name, fmt.Sprintf("must be a number from 0 to %d, but is %.40q", limit, raw))
	}
	return n, nil
}
