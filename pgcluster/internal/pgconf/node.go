package pgconf

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// The roles and the database that the agent manages.
const (
	AdminRole       = "xpd_admin"
	ReplicationRole = "xpd_replication"
	ServiceRole     = "xpd"
	Database        = "xpd"
)

// Nobody is the value of synchronous_standby_names on a server that is not a primary. No commit can satisfy it, because
// no node can have this name. A newly promoted server therefore acknowledges nothing until it gets its real sync set.
const Nobody = "ANY 1 (_nobody)"

// Ordered is the part of the configuration that the failover controller changes through its commands to a node (orders).
type Ordered struct {
	Sync     string           `json:"sync"`     // synchronous_standby_names
	Upstream pgcluster.NodeID `json:"upstream"` // the node to stream from; empty if detached
	Stream   uint64           `json:"stream"`   // the epoch in the name of this node's replication slot on the upstream
	Serving  bool             `json:"serving"`  // standbys may log in, because only the current epoch's slots exist
	Writable bool             `json:"writable"` // sessions are read-write by default
	Locked   bool             `json:"locked"`   // neither the service role nor applications can log in over TCP
	Arming   bool             `json:"arming"`   // synchronous replication was just enabled, and some sessions may not wait yet

	HoldSubscriptions bool `json:"hold_subscriptions,omitempty"` // the workers of subscriptions cannot connect to their publishers

	Source      pgcluster.NodeID `json:"source,omitempty"`       // in a standby site, the primary of the active site
	SourceEpoch uint64           `json:"source_epoch,omitempty"` // the active site's epoch of that primary
}

// IsRelay reports whether the node streams from the other site. Stream is then the epoch of the slots that the node serves.
func (s Ordered) IsRelay() bool { return s.Upstream != "" && s.Upstream == s.Source }

// UpstreamSlot returns the replication slot through which node streams, or "" if the node is detached.
func (s Ordered) UpstreamSlot(node pgcluster.NodeID) string {
	switch {
	case s.Upstream == "":
		return ""
	case s.IsRelay():
		return pgcluster.SlotName(s.SourceEpoch, pgcluster.OtherSite)
	}
	return pgcluster.SlotName(s.Stream, node)
}

// Detached returns the configuration of a standby without an upstream.
func Detached() Ordered { return Ordered{Sync: Nobody} }

// Node is the part of a node's configuration that does not come from orders.
type Node struct {
	ID               pgcluster.NodeID
	Version          pgcluster.Version
	Members          []pgcluster.Member
	Remote           []pgcluster.Member      // the nodes of the other site
	Listen           pgcluster.Member        // this node's address at startup, which Members may not have yet; if zero, Members applies
	Hosts            map[string][]netip.Addr // resolved addresses of the members' host names
	Settings         map[string]string       // user-chosen settings
	Defaults         map[string]string       // this node's defaults, which Settings override
	HBA              *pgcluster.HBA          // the managed rules for applications, or nil
	LogicalSlots     LogicalSlotState        // the state of the logical replication slots
	LastPrimaryEpoch uint64                  // the last epoch in which this node was primary
	TLS              bool                    // the agent's roles must connect over TLS
	Dir              ConfigDir               // directory of the configuration files
	SocketDir        string                  // directory of the Unix socket
}

// Member returns the member called id, in either site.
func (n Node) Member(id pgcluster.NodeID) (pgcluster.Member, bool) {
	members := slices.Concat(n.Members, n.Remote)
	i := slices.IndexFunc(members, func(m pgcluster.Member) bool { return m.ID == id })
	if i < 0 {
		return pgcluster.Member{}, false
	}
	return members[i], true
}

// maxConninfo is the maximum length of primary_conninfo. The walreceiver silently truncates a longer value and connects
// without the remaining parameters.
const maxConninfo = 1023

// Check returns an error if the path of Dir contains a comma, which PostgreSQL would read as a list, or makes
// primary_conninfo too long.
func (n Node) Check() error {
	if strings.Contains(string(n.Dir), ",") {
		return fmt.Errorf("the directory path %s contains a comma, which PostgreSQL would read as a list separator: choose another --dir", n.Dir)
	}
	for _, m := range n.Members {
		if over := len(n.primaryConninfo(Ordered{Upstream: m.ID})) - maxConninfo; over > 0 {
			return fmt.Errorf("the directory path %s makes PostgreSQL's primary_conninfo too long by %d characters, "+
				"because the path appears there several times: choose a shorter --dir", n.Dir, over)
		}
	}
	return nil
}
