package failover

import (
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// NodeView is one node's view of its peers, derived from its regular traffic.
type NodeView = explain.NodeView

// Sight is the former name of NodeView.
type Sight = NodeView

// Peer is the reachability of another node, as seen from one node.
type Peer = explain.Peer

// Look builds the NodeView of node self, which holds the reachability of its peers and its findings. The map lost gives,
// for each node, how long connections to its PostgreSQL have been failing.
func Look(self pgcluster.NodeID, s State, v View, p Policy, g Group, lost map[pgcluster.NodeID]time.Duration) NodeView {
	out := NodeView{
		Node: self, Leader: g.Leader, Confirmed: g.Confirmed, Epoch: s.Primary.Epoch, Peers: Peers(self, s, v, lost),
		Findings: append([]Finding{}, Examine(s, v, p, g)...),
	}
	for _, m := range s.Members {
		if s.Absent[m.ID].Kind == AbsenceMaintenance {
			out.Maintenance = append(out.Maintenance, m.ID)
		}
	}
	return out
}

// Peers returns the reachability of the other members from self. Peer.Heard is the time since the member's last report, and
// Peer.Lost is the member's entry in lost, which [Look] describes. An unknown duration is -1.
func Peers(self pgcluster.NodeID, s State, v View, lost map[pgcluster.NodeID]time.Duration) []Peer {
	out := []Peer{}
	for _, m := range s.Members {
		if m.ID == self {
			continue
		}
		peer := Peer{Node: m.ID, Heard: -1, Lost: -1}
		if o, seen := v.Reports[m.ID]; seen {
			peer.Heard = v.Now - o.At
		}
		if d, known := lost[m.ID]; known && m.Data() {
			peer.Lost = d
		}
		out = append(out, peer)
	}
	return out
}

// Compare compares the members' views, and returns findings about nodes that cannot reach each other and nodes that did
// not respond.
func Compare(members []pgcluster.NodeID, views []NodeView) []Finding {
	return explain.Compare(members, views)
}
