package explain

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// NodeView is one node's view of the other nodes. It is built from the node's regular traffic, without extra probes.
type NodeView struct {
	Node        pgcluster.NodeID   `json:"node"`                  // The responding node.
	Leader      pgcluster.NodeID   `json:"leader,omitempty"`      // The Raft leader, if it is known.
	Confirmed   bool               `json:"confirmed"`             // True if the node is in contact with the leader.
	Epoch       uint64             `json:"epoch"`                 // The latest committed epoch that the node knows.
	Peers       []Peer             `json:"peers"`                 // All other members.
	Maintenance []pgcluster.NodeID `json:"maintenance,omitempty"` // The nodes in maintenance. Their absence triggers no notifications.
	Findings    []finding.Finding  `json:"findings"`              // The node's findings, the most severe first.
}

// Peer is the reachability of another node, as seen from the responding node.
//
//openapi:inline
type Peer struct {
	Node  pgcluster.NodeID `json:"node"`
	Heard time.Duration    `json:"heard_ago_ns"` // The time since the peer's xpd last responded, or -1 if it never has.
	// How long connections to the peer's PostgreSQL have failed. It is 0 while connections work, and -1 if unknown, as for a
	// witness.
	Lost time.Duration `json:"postgres_lost_ns"`
}

// Thresholds after which a peer's xpd or PostgreSQL counts as unreachable.
const (
	xpdUnreachableAfter      = 3 * time.Second
	postgresUnreachableAfter = 5 * time.Second // Connections to PostgreSQL are retried every second.
)

// Hears reports whether the peer's xpd has responded recently.
func (p Peer) Hears() bool { return p.Heard >= 0 && p.Heard < xpdUnreachableAfter }

// Reaches reports whether the peer's PostgreSQL accepts connections, or is not known to be unreachable.
func (p Peer) Reaches() bool { return p.Lost < postgresUnreachableAfter }

// NoAnswer returns the finding for the case that no node returns its view.
func NoAnswer() finding.Finding {
	return finding.Finding{
		Code: CodeNoAnswer, Severity: finding.SeverityCritical, Problem: "no node answers at the address that the cluster knows it by",
		Do: "run pgctl doctor where the nodes can be reached; pgctl node set changes tags, not addresses",
	}
}

// Compare compares the members' views, and returns findings about nodes that cannot reach each other and nodes that did
// not respond.
func Compare(members []pgcluster.NodeID, views []NodeView) []finding.Finding {
	var out []finding.Finding
	add := func(c finding.Code, id pgcluster.NodeID, problem, do string) {
		out = append(out, finding.Finding{Code: c, Severity: finding.SeverityWarning, Node: id, Problem: problem, Do: do})
	}
	epoch, paused := uint64(0), false
	for _, v := range views {
		_, planned := FindPlannedPause(v.Findings)
		epoch, paused = max(epoch, v.Epoch), paused || planned
	}
	for _, id := range members {
		if slices.ContainsFunc(views, func(v NodeView) bool { return slices.Contains(v.Maintenance, id) }) {
			continue
		}
		i := slices.IndexFunc(views, func(v NodeView) bool { return v.Node == id })
		if i >= 0 && views[i].Epoch < epoch {
			add(CodeOldState, id, fmt.Sprintf("knows of epoch %d, others of %d", views[i].Epoch, epoch), "mend its link to the Raft leader; it catches up by itself")
		}
		noXPD, nobody := nodesNotReaching(views, id, Peer.Hears)
		switch {
		case nobody:
			add(CodeUnheard, id, "its xpd is heard by no node that answers pgctl", "start its host and xpd, or mend its network")
		case i < 0:
			add(CodeNoAnswer, id, "its xpd does not answer pgctl", "start xpd there, or run pgctl where every node can be reached")
		}
		if !nobody && len(noXPD) > 0 {
			out = append(out, xpdUnreachableFinding(id, noXPD))
		}
		noPostgres, nobody := nodesNotReaching(views, id, Peer.Reaches)
		switch {
		case paused: // xpd has stopped PostgreSQL on purpose.
		case nobody:
			add(CodeUnreached, id, "no node that answers pgctl can connect to its PostgreSQL", "see pgctl status for its state, and PostgreSQL's log there")
		case len(noPostgres) > 0:
			out = append(out, postgresUnreachableFinding(id, noPostgres))
		}
	}
	return out
}

func xpdUnreachableFinding(id pgcluster.NodeID, from []pgcluster.NodeID) finding.Finding {
	return finding.Finding{
		Code: CodeUnheard, Severity: finding.SeverityWarning, Node: id, Problem: "its xpd is not heard by " + List(from),
		Do: "fix the network between them (HTTP port); other nodes hear it",
	}
}

func postgresUnreachableFinding(id pgcluster.NodeID, from []pgcluster.NodeID) finding.Finding {
	return finding.Finding{
		Code: CodeUnreached, Severity: finding.SeverityWarning, Node: id, Problem: "its PostgreSQL cannot be connected to from " + List(from),
		Do: "fix the network between them (PostgreSQL's port); if that is well, PostgreSQL's log there says why",
	}
}

// checkLinks reports healthy nodes that other nodes cannot reach. It is like [Compare], but uses the nodes' regular
// reports.
func (ck *checker) checkLinks() {
	for _, n := range ck.Nodes {
		var noXPD, noPostgres []pgcluster.NodeID
		for _, from := range ck.Nodes {
			if !n.Seen() || !n.Well || n.inMaintenance() || !from.Seen() || from.inMaintenance() {
				continue
			}
			if slices.Contains(from.Report.Unheard, n.ID) {
				noXPD = append(noXPD, from.ID)
			}
			if slices.Contains(from.Report.Unreached, n.ID) && !justStarted(n.Report) {
				noPostgres = append(noPostgres, from.ID)
			}
		}
		if len(noXPD) > 0 {
			ck.found = append(ck.found, xpdUnreachableFinding(n.ID, noXPD))
		}
		if len(noPostgres) > 0 {
			ck.found = append(ck.found, postgresUnreachableFinding(n.ID, noPostgres))
		}
	}
}

// justStarted reports whether PostgreSQL started so recently that other nodes may not have reconnected yet.
func justStarted(r pgcluster.Report) bool {
	return !r.RunsSince.IsZero() && r.Wall.Sub(r.RunsSince) < 2*postgresUnreachableAfter
}

// nodesNotReaching returns the nodes whose views show peer id as not reached, and whether that applies to every view of
// the peer.
func nodesNotReaching(views []NodeView, id pgcluster.NodeID, reached func(Peer) bool) (ids []pgcluster.NodeID, nobody bool) {
	asked := 0
	for _, v := range views {
		i := slices.IndexFunc(v.Peers, func(p Peer) bool { return p.Node == id })
		if i < 0 {
			continue
		}
		asked++
		if !reached(v.Peers[i]) {
			ids = append(ids, v.Node)
		}
	}
	return ids, asked > 0 && len(ids) == asked
}
