package endpoints

import (
	"fmt"
	"hash/crc32"
	"net"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// maxPeerID is the largest peer ID that PgBouncer documents.
const maxPeerID = 16383

// peerList lets PgBouncer forward a cancel request to the node that has the session. A cancel request uses a new
// connection, which a load balancer can send to any node.
type peerList struct {
	ownID uint32
	lines string // the content of the section [peers]
}

// peerID derives the ID from the node's name, so that the cancel keys of open sessions survive a change of members.
func peerID(id pgcluster.NodeID) uint32 { return crc32.ChecksumIEEE([]byte(id))%maxPeerID + 1 }

// listPeers returns the ports of the same kind on the other nodes. Of two nodes with the same ID, only one is listed.
func listPeers(o Observation, kind pgcluster.EndpointKind, self pgcluster.NodeID) peerList {
	listed := map[uint32]bool{peerID(self): true}
	var lines strings.Builder
	for _, m := range o.State.Members {
		endpoint, _ := o.View.Reports[m.ID].Report.Endpoints.Port(kind)
		if _, port, err := net.SplitHostPort(endpoint.Address); err == nil && !listed[peerID(m.ID)] {
			listed[peerID(m.ID)] = true
			fmt.Fprintf(&lines, "%d = host=%s port=%s\n", peerID(m.ID), m.Host, port)
		}
	}
	return peerList{peerID(self), lines.String()}
}

// renderINI returns the last line of the section [pgbouncer], and the section [peers].
func (l peerList) renderINI() string {
	return fmt.Sprintf("peer_id = %d\n\n[peers]\n%s", l.ownID, l.lines)
}
