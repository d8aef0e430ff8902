package failover

import (
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// NodeView is what one node sees of the others, by what it does anyway.
type NodeView = explain.NodeView

// Sight is what NodeView was called first.
type Sight = NodeView

// Peer is another node, as one sees it.
type Peer = explain.Peer

// Look returns what node self sees: by v, and of PostgreSQL by lost, which says for how
// long each could not be connected to.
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

// Peers returns the other members as self sees them, see [Look].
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

// Compare finds, in what members say that they see, which nodes do not reach each other, and
// which did not answer.
func Compare(members []pgcluster.NodeID, views []NodeView) []Finding {
	return explain.Compare(members, views)
}
