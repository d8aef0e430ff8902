package httpapi

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

func (s *server) cluster(*http.Request) (wire.ClusterStatus, error) {
	st, _ := s.State()
	v := s.View()
	if v.Reports[s.Self].Report.Process == pgcluster.ProcessForeign {
		// xpd is adopting a PostgreSQL server that it did not start. The first host of an adoption has no Raft majority,
		// and therefore no committed members.
		st.Members = s.members(st)
	}
	g := s.group(v)
	body := wire.ClusterStatus{
		Status: failover.Explain(st, v, s.Policy), Leader: g.Leader, SeenBy: s.Self, Confirmed: g.Confirmed, PostgresTLS: s.Secure,
		Findings: append([]failover.Finding{}, failover.Examine(st, v, s.Policy, g)...),
	}
	for _, m := range s.members(st) {
		body.Members = append(body.Members, describeMember(m, g.Servers))
	}
	for _, srv := range g.Servers {
		if srv.Voter {
			body.Voters++
		}
	}
	return body, nil
}

// members returns the committed members, or the initial members before the first commit.
func (s *server) members(st failover.State) []pgcluster.Member {
	if len(st.Members) > 0 {
		return st.Members
	}
	return s.Members
}

func describeMember(m pgcluster.Member, servers []failover.Server) wire.ClusterMember {
	out := wire.ClusterMember{
		ID: m.ID, HTTP: m.HTTPAddr(), Raft: m.RaftAddr(), Witness: m.Witness, Zone: m.Zone, Priority: m.Priority,
		NoFailover: m.NoFailover, NoSync: m.NoSync, Leaving: m.Leaving, Delay: m.Delay,
	}
	if m.Data() {
		out.Postgres = m.PGAddr()
	}
	out.Voter = slices.ContainsFunc(servers, func(v failover.Server) bool { return v.ID == m.ID && v.Voter })
	return out
}

// GroupOf returns the Raft leader and servers as this node knows them. v holds the node's latest reports from all nodes.
func GroupOf(o Options, v failover.View) failover.Group { return (&server{Options: o}).group(v) }

// group returns this node's view of the Raft group. The node's state counts as confirmed if the leader is reachable and
// no node reports that it accepts writes in a later epoch. The second check matters when a full disk keeps this node
// from storing new Raft entries.
func (s *server) group(v failover.View) failover.Group {
	g := failover.Group{Leader: s.Leader(), Servers: s.Servers()}
	st, _ := s.State()
	o, seen := v.Reports[g.Leader]
	g.Confirmed = seen && v.Now-o.At < s.Policy.Silence
	for _, o := range v.Reports {
		g.Confirmed = g.Confirmed && o.Report.Open <= st.Primary.Epoch
	}
	return g
}

// The default and the maximum number of entries in a history response.
const (
	defaultHistory = 50
	maxHistory     = 200
)

func (s *server) history(r *http.Request) (wire.ClusterHistory, error) {
	limit := defaultHistory
	if raw := r.URL.Query().Get("limit"); raw != "" {
		n, err := strconv.Atoi(raw)
		if err != nil || n < 1 || n > maxHistory {
			return wire.ClusterHistory{}, invalid("limit", fmt.Sprintf("must be a number from 1 to %d, but is %.40q", maxHistory, raw))
		}
		limit = n
	}
	st, _ := s.State()
	events := st.History[max(0, len(st.History)-limit):]
	if events == nil {
		events = []failover.Event{}
	}
	return wire.ClusterHistory{Events: events}, nil
}
