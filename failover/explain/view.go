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
		Code: CodeNoAnswer, Severity: finding.SeverityCritical, Problem: "no node responds at its address in the cluster's member list",
		Do: "run pgctl doctor on a host that can reach those addresses; if the addresses have changed, see docs/operations/maintenance.md",
	}
}

// Compare compares the members' views, and returns findings about nodes that cannot reach each other and nodes that did
// not respond.
func Compare(members []pgcluster.NodeID, views []NodeView) []finding.Finding {
	var out []finding.Finding
	add := func(c finding.Code, id pgcluster.NodeID, problem, remedy string) {
		out = append(out, finding.Finding{Code: c, Severity: finding.SeverityWarning, Node: id, Problem: problem, Do: remedy})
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
			add(CodeOldState, id, fmt.Sprintf("the node is on epoch %d, but other nodes are on epoch %d", views[i].Epoch, epoch),
				"fix the node's connection to the Raft leader; the node then catches up automatically")
		}
		noXPD, fromAll := nodesNotReaching(views, id, Peer.Hears)
		switch {
		case fromAll:
			add(CodeUnheard, id, "the node's xpd is unreachable from every node that responds to pgctl", "start the host and its xpd, or fix the host's network")
		case i < 0:
			add(CodeNoAnswer, id, "the node's xpd does not respond to pgctl", "start xpd on the node, or run pgctl on a host that can reach every node")
		}
		if !fromAll && len(noXPD) > 0 {
			out = append(out, xpdUnreachableFinding(id, noXPD))
		}
		noPostgres, fromAll := nodesNotReaching(views, id, Peer.Reaches)
		switch {
		case paused: // xpd has stopped PostgreSQL on purpose.
		case fromAll:
			add(CodeUnreached, id, "the node's PostgreSQL is unreachable from every node that responds to pgctl",
				"check the node's state in pgctl status, and read PostgreSQL's log on the node")
		case len(noPostgres) > 0:
			out = append(out, postgresUnreachableFinding(id, noPostgres))
		}
	}
	return out
}

func xpdUnreachableFinding(id pgcluster.NodeID, from []pgcluster.NodeID) finding.Finding {
	return finding.Finding{
		Code: CodeUnheard, Severity: finding.SeverityWarning, Node: id, Problem: "the node's xpd is unreachable from " + List(from),
		Do: "fix the network between these nodes (HTTP port); other nodes can reach the node",
	}
}

func postgresUnreachableFinding(id pgcluster.NodeID, from []pgcluster.NodeID) finding.Finding {
	return finding.Finding{
		Code: CodeUnreached, Severity: finding.SeverityWarning, Node: id, Problem: "the node's PostgreSQL is unreachable from " + List(from),
		Do: "fix the network between these nodes (PostgreSQL's port); if the network works, PostgreSQL's log on the node shows the cause",
	}
}

// checkLinks reports healthy nodes that other nodes cannot reach. It is like [Compare], but uses the nodes' regular status
// reports. In a report, Unheard lists the peers whose xpd is unreachable, and Unreached those whose PostgreSQL is unreachable.
func (ck *checker) checkLinks() {
	for _, n := range ck.Nodes {
		var noXPD, noPostgres []pgcluster.NodeID
		targetIsHealthy := n.Seen() && n.Well && !n.inMaintenance()
		for _, from := range ck.Nodes {
			if !targetIsHealthy || !from.Seen() || from.inMaintenance() {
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
			ck.findings = append(ck.findings, xpdUnreachableFinding(n.ID, noXPD))
		}
		if len(noPostgres) > 0 && len(n.Report.Crowd) == 0 { // If all connections are in use, CodeCrowd reports the cause.
			ck.findings = append(ck.findings, postgresUnreachableFinding(n.ID, noPostgres))
		}
	}
}

// justStarted reports whether PostgreSQL started so recently that other nodes may not have reconnected yet.
func justStarted(r pgcluster.Report) bool {
	return !r.RunsSince.IsZero() && r.Wall.Sub(r.RunsSince) < 2*postgresUnreachableAfter
}

// nodesNotReaching returns the nodes that cannot reach the peer id, according to the predicate reached. fromAll is true if at
// least one view includes the peer, and none of these nodes reaches the peer.
func nodesNotReaching(views []NodeView, id pgcluster.NodeID, reached func(Peer) bool) (ids []pgcluster.NodeID, fromAll bool) {
	observers := 0
	for _, v := range views {
		i := slices.IndexFunc(v.Peers, func(p Peer) bool { return p.Node == id })
		if i < 0 {
			continue
		}
		observers++
		if !reached(v.Peers[i]) {
			ids = append(ids, v.Node)
		}
	}
	return ids, observers > 0 && len(ids) == observers
}
